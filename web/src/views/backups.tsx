import { api, type Container, ok, onContainer, type Schema } from "../api";
import { title } from "../format";
import { useMay, usePoll } from "../hooks";
import { finished, lockOf } from "../orders";
import { timeColumn } from "../ui/columns";
import { Dialog } from "../ui/dialog";
import type { Values } from "../ui/form";
import { Card, Heading } from "../ui/layout";
import { later } from "../ui/notices";
import { Warnings } from "../ui/prose";
import { Table } from "../ui/table";
import { RestoreFileDialog } from "./archives";
import { RepositorySelect } from "./choices";
import { RestoreDialog } from "./restore";
import { Policies, Schedule } from "./schedules";

type Backup = Schema["StoredBackup"];

export const BackupsView = () => (
  <>
    <Heading title="Backups">
      <RestoreFileDialog />
    </Heading>
    <Policies />
    {useMay() && (
      <Card title="In repositories">
        <Stored />
      </Card>
    )}
  </>
);

/** Each listing has a node run restic, so it is repeated only for a new backup, or after a minute. */
function Stored({ c }: { c?: Container }) {
  const { data, error } = usePoll(
    () => ok(api.GET("/v1/backups", { params: { query: { name: c?.ctid } } })),
    c?.last_backup?.id,
    60000,
    false,
  );
  return (
    <>
      <Warnings of={data?.warnings} />
      <Table<Backup>
        rows={data && (data.items ?? [])}
        error={error}
        id={(b) => `${b.repository} ${b.id}`}
        filter={c ? undefined : "Filter backups"}
        empty="No backup was found."
        actions={(b) => <RestoreDialog b={b} ctid={c?.ctid} />}
        columns={{
          Taken: timeColumn((b) => b.taken),
          Container: title,
          CTID: (b) => b.ctid,
          Repository: (b) => b.repository,
          ID: (b) => b.id.slice(0, 8),
        }}
      />
    </>
  );
}

/** The file is handed over only when it is whole. */
async function download(c: Container) {
  const answer = api.POST("/v1/containers/{container}/export", { ...onContainer(c.ctid), body: {}, parseAs: "blob" });
  const link = document.createElement("a");
  link.href = URL.createObjectURL(await ok(answer));
  link.download = `${title(c)}-${new Date().toISOString().slice(0, 19).replaceAll(":", "-")}.tar.zst`;
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60000);
}

export function ContainerBackups({ c }: { c: Container }) {
  const backUp = async (v: Values) => {
    const ordered = await ok(
      api.POST("/v1/containers/{container}/backup", { ...onContainer(c.ctid), body: { repository: v("repository") } }),
    );
    later(finished(ordered, `${title(c)} was backed up to ${v("repository")}.`));
  };
  const actions = (
    <>
      <Dialog label="Download" title={`Download a new backup of ${title(c)}`} locked={lockOf(c)} run={() => download(c)}>
        <p>
          The file is not encrypted. The browser holds it until it is complete, so keep this tab open. For more than a few GiB, use a
          repository.
        </p>
      </Dialog>
      <Dialog label="Back up now" title={`Back up ${title(c)}`} kind="primary" submit="Back up" locked={lockOf(c)} run={backUp}>
        <RepositorySelect value={c.backups?.repository} />
        <p>A running container is frozen for a moment. It takes no other order until the backup has ended.</p>
      </Dialog>
    </>
  );
  return (
    <>
      <Schedule c={c} />
      {useMay() && (
        <Card title="In repositories" actions={actions}>
          <Stored c={c} />
        </Card>
      )}
    </>
  );
}
