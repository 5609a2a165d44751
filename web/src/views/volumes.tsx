import { api, type Container, ok, type Schema } from "../api";
import { exactSize, parseSize, title } from "../format";
import { Needs, useMay, usePoll } from "../hooks";
import { allPages, containerPages } from "../lists";
import { change, finished, lockOf } from "../orders";
import { bytesColumn, type Column, containerColumn, nodeColumn } from "../ui/columns";
import { Dialog } from "../ui/dialog";
import { Check, Field, TypeToConfirm } from "../ui/fields";
import type { Values } from "../ui/form";
import { Card, Facts, Heading } from "../ui/layout";
import { Table } from "../ui/table";
import { roleFor } from "./container";

type Row = { c: Container; volume: Schema["Volume"] };

const rowsOf = (c: Container) => (c.spec.volumes ?? []).map((volume): Row => ({ c, volume }));

/** The master takes a volume as NAME,KEY=VALUE,... and leaves alone what is not named. */
function edit(c: Container, name: string, keys: Record<string, string>, success: string) {
  const parts = [name, ...Object.entries(keys).map((pair) => pair.join("="))];
  if (parts.some((part) => part.includes(","))) throw new Error("A volume's name and mount point cannot have a comma.");
  return change(c, { edits: [{ field: "volumes", add: [parts.join(",")] }] }, success);
}

const keysOf = (v: Values) => ({
  ...(v("mp") && { mp: v("mp") }),
  size: exactSize(parseSize(v("size"))),
  backup: v("backup") ? "yes" : "no",
});

const VolumeFields = ({ volume }: { volume?: Schema["Volume"] }) => (
  <>
    <Field label="Mount point" name="mp" value={volume?.mp} required={!volume || !!volume.mp} hint="/var/lib/data" />
    <Field label="Size" name="size" value={volume ? exactSize(volume.size) : "10G"} required />
    <Check label="Include it in backups" name="backup" checked={!volume?.no_backup} />
  </>
);

function Orders({ c, volume }: Row) {
  const { name } = volume;
  const unlessStopped = lockOf(c) ?? (c.state === "running" && `Stop ${title(c)} first.`);
  const remove = async () =>
    finished(
      await ok(api.DELETE("/v1/containers/{container}/volumes/{volume}", { params: { path: { container: c.ctid, volume: name } } })),
      `The volume ${name} is deleted.`,
    );
  return (
    <Needs.Provider value={roleFor(c)}>
      <Dialog
        label="Edit"
        title={`Volume ${name} of ${title(c)}`}
        submit="Save"
        locked={lockOf(c)}
        run={async (v) => edit(c, name, keysOf(v), `The volume ${name} was changed.`)}
      >
        <VolumeFields volume={volume} />
        {c.state === "running" && <p>While the container runs, a volume can only be attached or grow.</p>}
      </Dialog>
      <Dialog
        label="Detach"
        title={`Detach the volume ${name}`}
        locked={volume.mp ? unlessStopped : "It is detached. Edit it to give it a mount point."}
        run={async () => edit(c, name, { mp: "none" }, `The volume ${name} is detached.`)}
      >
        <p>It keeps its files, and still moves and is backed up with {title(c)}.</p>
      </Dialog>
      <Dialog label="Delete" title={`Delete the volume ${name} and its files`} kind="danger" locked={unlessStopped} run={remove}>
        <TypeToConfirm name={name} />
      </Dialog>
    </Needs.Provider>
  );
}

function VolumeTable({
  first,
  ...list
}: {
  rows: Row[] | undefined;
  error?: Error;
  filter?: string;
  empty: string;
  first?: Record<string, Column<Row>>;
}) {
  return (
    <Table<Row>
      {...list}
      id={(r) => `${r.c.ctid} ${r.volume.name}`}
      actions={useMay() && ((row) => <Orders {...row} />)}
      columns={{
        Volume: (r) => r.volume.name,
        ...first,
        "Mount point": { by: (r) => r.volume.mp, cell: (r) => <span class="prose">{r.volume.mp ?? "detached"}</span> },
        Size: bytesColumn((r) => r.volume.size),
        Storage: (r) => r.volume.storage || "local",
        Backups: (r) => (r.volume.no_backup ? "no" : "yes"),
      }}
    />
  );
}

export function ContainerVolumes({ c }: { c: Container }) {
  const add = async (v: Values) => {
    if (c.spec.volumes?.some((volume) => volume.name === v("name"))) throw new Error(`${title(c)} has a volume of that name already.`);
    return edit(c, v("name"), keysOf(v), `The volume ${v("name")} was added.`);
  };
  const { binds, devices } = c.spec;
  return (
    <>
      <Card
        title="Volumes"
        actions={
          <Dialog label="New volume" title={`New volume of ${title(c)}`} kind="primary" submit="Add" locked={lockOf(c)} run={add}>
            <Field label="Name" name="name" required />
            <VolumeFields />
          </Dialog>
        }
      >
        <VolumeTable rows={rowsOf(c)} empty="It has only its root file system." />
      </Card>
      {(binds || devices) && (
        <Card title="From its node">
          <Facts
            of={{
              "Bind mounts": binds?.map((b) => `${b.source} at ${b.mp}${b.read_only ? ", read-only" : ""}`).join("\n"),
              Devices: devices?.join(", "),
            }}
          />
        </Card>
      )}
    </>
  );
}

export function VolumesView() {
  const { data, error } = usePoll(async () => (await allPages(containerPages())).flatMap(rowsOf), "", 10000);
  return (
    <>
      <Heading title="Volumes" />
      <Card title="All volumes">
        <VolumeTable
          rows={data}
          error={error}
          filter="Filter volumes"
          empty="No container has a volume. Add one on a container's page."
          first={{ Container: containerColumn((r) => r.c), Node: nodeColumn((r) => r.c.node) }}
        />
      </Card>
    </>
  );
}
