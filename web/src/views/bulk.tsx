// Orders for the selected containers.
import { api, type Container, ok, onContainer } from "../api";
import { count, title } from "../format";
import { toError } from "../hooks";
import { start, stop } from "../orders";
import { containerColumn, stateColumn } from "../ui/columns";
import { Dialog } from "../ui/dialog";
import { Check } from "../ui/fields";
import type { Run, Values } from "../ui/form";
import { notify } from "../ui/notices";
import { Table } from "../ui/table";
import { NodeSelect, RepositorySelect } from "./choices";

const atOnce = 4;

/** An order returns what has become of the container. */
type Order = (c: Container, v: Values) => Promise<string>;
type Result = { c: Container; state: string; why?: string };

const forEach =
  (all: Container[], order: Order): Run =>
  async (v, progress) => {
    const results: Result[] = [];
    const queue = all.values();
    const work = async () => {
      for (const c of queue) {
        results.push(
          await order(c, v).then(
            (state) => ({ c, state }),
            (e) => ({ c, state: "failed", why: toError(e).message }),
          ),
        );
        progress(`${results.length} of ${all.length}…`);
      }
    };
    await Promise.all(Array.from({ length: atOnce }, work));
    const failed = results.filter((r) => r.why).map((r) => title(r.c));
    if (failed.length) notify(`It failed for ${failed.length} of ${count(all.length, "container")}: ${listed(failed)}.`, "bad");
    return (
      <>
        {results.some((r) => r.state === "ordered") && (
          <p>
            The cluster carries on by itself: see <a href="#/jobs">Jobs</a>.
          </p>
        )}
        <Table<Result>
          rows={results}
          id={(r) => r.c.ctid}
          empty=""
          order={{ title: "Container" }}
          columns={{
            Container: containerColumn((r) => r.c),
            Result: stateColumn(
              (r) => r.state,
              (r) => r.why,
            ),
          }}
        />
      </>
    );
  };

const listed = (names: string[]) => names.slice(0, 20).join(", ") + (names.length > 20 ? ` and ${names.length - 20} more` : "");

export function Bulk({ all }: { all: Container[] }) {
  const common = (label: string, order: Order) => ({
    label,
    title: `${label} ${count(all.length, "container")}`,
    locked: all.length === 0 && "Select containers first.",
    run: forEach(all, order),
  });
  const names = <p>{listed(all.map(title))}</p>;
  const migrate: Order = async (c, v) => {
    if (c.node === v("node")) return "there already";
    const others = all.filter((o) => o !== c && o.spec.rules?.affinity?.length).map((o) => o.ctid);
    const body = { to: v("node"), with: others };
    await ok(
      api.POST("/v1/containers/{container}/migrate", {
        ...onContainer(c.ctid),
        body: { ...body, mode: c.state === "running" ? "auto" : "cold" },
      }),
    );
    return "ordered";
  };
  const backUp: Order = async (c, v) => {
    await ok(api.POST("/v1/containers/{container}/backup", { ...onContainer(c.ctid), body: { repository: v("repository") } }));
    return "ordered";
  };
  return (
    <>
      <Dialog {...common("Start", async (c) => (await start(c)).state)}>{names}</Dialog>
      <Dialog {...common("Stop", async (c, v) => (await stop(c, !!v("force"))).state)}>
        {names}
        <Check label="Kill them without a shutdown" name="force" />
      </Dialog>
      <Dialog {...common("Migrate", migrate)}>
        {names}
        <NodeSelect label="To node" />
        <p>Those that run move live. One that has a blocker stays where it is, and its job fails.</p>
      </Dialog>
      <Dialog {...common("Back up", backUp)}>
        {names}
        <RepositorySelect />
      </Dialog>
    </>
  );
}
