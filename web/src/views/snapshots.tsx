import { api, type Container, ok, onContainer, type Schema } from "../api";
import { Card, Table } from "../components";
import { bytes, time } from "../format";
import { Check, Dialog, Field } from "../forms";

export function Snapshots({ c }: { c: Container }) {
  const busy = !!c.task?.open || !!c.migration;
  const create = (
    <Dialog
      label="New snapshot"
      title="New snapshot"
      kind="primary"
      submit="Create"
      disabled={busy}
      run={(v) => {
        const body = { snapshot: v("name"), description: v("description"), memory: !!v("memory") };
        return ok(api.POST("/v1/containers/{container}/snapshots", { ...onContainer(c.ctid), body }));
      }}
    >
      <Field label="Name" name="name" required />
      <Field label="Description" name="description" />
      {c.state === "running" && <Check label="Include its memory and processes" name="memory" />}
    </Dialog>
  );
  return (
    <Card title="Snapshots" actions={create}>
      <Table
        rows={c.snapshots}
        id={(s) => String(s.id)}
        empty="This container has no snapshots."
        columns={{
          Name: (s) => (
            <>
              {s.name}
              <small>{s.description}</small>
            </>
          ),
          Created: (s) => time(s.created),
          Contains: (s) => (s.memory ? "files and memory" : "files"),
          Size: (s) => bytes(s.bytes),
          "": (s) => <Orders c={c} snapshot={s} disabled={busy} />,
        }}
      />
    </Card>
  );
}

function Orders({ c, snapshot, disabled }: { c: Container; snapshot: Schema["Snapshot"]; disabled: boolean }) {
  const params = { path: { container: c.ctid, snapshot: snapshot.name ?? "" } };
  return (
    <div class="actions">
      <Dialog
        label="Restore"
        title={`Restore snapshot ${snapshot.name}`}
        submit="Restore"
        disabled={disabled}
        run={(v) => ok(api.POST("/v1/containers/{container}/snapshots/{snapshot}/restore", { params, body: { no_memory: !!v("files") } }))}
      >
        <p>Everything that the container has done since {time(snapshot.created)} is lost.</p>
        {snapshot.memory && <Check label="Only its files" name="files" />}
      </Dialog>
      <Dialog
        label="Delete"
        title={`Delete snapshot ${snapshot.name}`}
        kind="danger"
        submit="Delete"
        disabled={disabled}
        run={() => ok(api.DELETE("/v1/containers/{container}/snapshots/{snapshot}", { params }))}
      />
    </div>
  );
}
