// Orders for the selected containers. The masters carry them out as one job.
import { api, type Container, ok, onID, type Schema } from "../api";
import { count, title } from "../format";
import { usePoll } from "../hooks";
import type { paths } from "../schema";
import { containerColumn, nodeColumn } from "../ui/columns";
import { Dialog } from "../ui/dialog";
import { Check } from "../ui/fields";
import type { Values } from "../ui/form";
import { JobBadge } from "../ui/layout";
import { Alert, Note, Warnings } from "../ui/prose";
import { Suggestion } from "../ui/suggestion";
import { Table } from "../ui/table";
import { NodeSelect, RepositorySelect } from "./choices";

type Options = NonNullable<paths["/v1/batches/{action}"]["post"]["requestBody"]>["content"]["application/json"];

/** Follows a job for many containers. */
export function BatchReport({ begun }: { begun: Schema["Batch"] }) {
  const { data: batch = begun, error } = usePoll(() => ok(api.GET("/v1/jobs/batch/{id}/items", onID(begun.id))), begun.id, 1000);
  return (
    <>
      <Alert error={error} />
      {["queued", "running"].includes(batch.state) && (
        <p>
          The cluster carries on if you close this: see <a href="#/jobs">Jobs</a>.
        </p>
      )}
      <Warnings of={batch.warnings} />
      <Table<Schema["BatchItem"]>
        rows={batch.items ?? []}
        id={(it) => `${it.ctid} ${it.name}`}
        empty=""
        columns={{
          Container: containerColumn((it) => it),
          Result: {
            by: (it) => it.state,
            cell: (it) => (
              <>
                <JobBadge state={it.state} />
                <Note text={it.error ?? it.warning} />
                <Suggestion of={it.diagnostic} />
              </>
            ),
          },
          Node: nodeColumn((it) => it.node),
        }}
      />
    </>
  );
}

const listed = (names: string[]) => names.slice(0, 20).join(", ") + (names.length > 20 ? ` and ${names.length - 20} more` : "");

export function Bulk({ all }: { all: Container[] }) {
  const common = (label: string, action: "start" | "stop" | "restart" | "migrate" | "backup", options?: (v: Values) => Options) => ({
    label,
    title: `${label} ${count(all.length, "container")}`,
    locked: all.length === 0 && "Select containers first.",
    run: async (v: Values) => {
      const body = { ...options?.(v), names: all.map((c) => c.ctid), selected: true };
      return <BatchReport begun={await ok(api.POST("/v1/batches/{action}", { params: { path: { action } }, body }))} />;
    },
  });
  const names = <p>{listed(all.map(title))}</p>;
  const stop = (v: Values) => ({ stop: { force: !!v("force") } });
  const kill = <Check label="Kill them without a shutdown" name="force" />;
  return (
    <>
      <Dialog {...common("Start", "start")}>{names}</Dialog>
      <Dialog {...common("Stop", "stop", stop)}>
        {names}
        {kill}
      </Dialog>
      <Dialog {...common("Restart", "restart", stop)}>
        {names}
        {kill}
      </Dialog>
      <Dialog {...common("Migrate", "migrate", (v) => ({ at_once: true, migrate: { to: v("node") } }))}>
        {names}
        <NodeSelect label="To node" />
        <p>Those that run move live. One that has a blocker stays where it is.</p>
      </Dialog>
      <Dialog {...common("Back up", "backup", (v) => ({ at_once: true, backup: { repository: v("repository") } }))}>
        {names}
        <RepositorySelect />
      </Dialog>
    </>
  );
}
