import { api, type Container, ok, onContainer, type Schema } from "../api";
import { time, title } from "../format";
import { useMay } from "../hooks";
import { finished, lockOf } from "../orders";
import { bytesColumn, timeColumn } from "../ui/columns";
import { Dialog } from "../ui/dialog";
import { Check, Field } from "../ui/fields";
import { Card } from "../ui/layout";
import { later } from "../ui/notices";
import { Table } from "../ui/table";

export function Snapshots({ c }: { c: Container }) {
  const create = (
    <Dialog
      label="New snapshot"
      title="New snapshot"
      kind="primary"
      submit="Create"
      locked={lockOf(c)}
      run={async (v) => {
        const body = { snapshot: v("name"), description: v("description"), memory: !!v("memory") };
        const ordered = await ok(api.POST("/v1/containers/{container}/snapshots", { ...onContainer(c.ctid), body }));
        later(finished(ordered, `The snapshot ${body.snapshot} is made.`));
      }}
    >
      <Field label="Name" name="name" required />
      <Field label="Description" name="description" />
      {c.state === "running" && <Check label="Include its memory and processes" name="memory" />}
    </Dialog>
  );
  return (
    <Card title="Snapshots" actions={create}>
      <Table<Schema["Snapshot"]>
        rows={c.snapshots ?? []}
        actions={useMay() && ((s) => <Orders c={c} snapshot={s} />)}
        id={(s) => String(s.id)}
        empty="This container has no snapshots."
        columns={{
          Name: {
            by: (s) => s.name,
            cell: (s) => [
              s.name,
              <small key="about" class="note">
                {s.description}
              </small>,
            ],
          },
          Created: timeColumn((s) => s.created),
          Contains: (s) => (s.memory ? "files and memory" : s.root_only ? "the root" : "files"),
          Size: bytesColumn((s) => s.bytes),
        }}
      />
    </Card>
  );
}

function Orders({ c, snapshot }: { c: Container; snapshot: Schema["Snapshot"] }) {
  const params = { path: { container: c.ctid, snapshot: snapshot.name ?? "" } };
  return (
    <>
      <Dialog
        label="Restore"
        title={`Restore snapshot ${snapshot.name}`}
        kind="danger"
        locked={lockOf(c)}
        run={async (v) => {
          const ordered = await ok(
            api.POST("/v1/containers/{container}/snapshots/{snapshot}/restore", { params, body: { no_memory: !!v("files") } }),
          );
          later(finished(ordered, `${title(c)} is back at the snapshot ${snapshot.name}.`));
        }}
      >
        <p>
          Everything that the container has done {snapshot.root_only && "to its root "}since {time(snapshot.created)} is lost.
        </p>
        {snapshot.memory && <Check label="Only its files" name="files" />}
      </Dialog>
      <Dialog
        label="Delete"
        title={`Delete snapshot ${snapshot.name}`}
        kind="danger"
        locked={lockOf(c)}
        run={() => ok(api.DELETE("/v1/containers/{container}/snapshots/{snapshot}", { params }))}
      />
    </>
  );
}
