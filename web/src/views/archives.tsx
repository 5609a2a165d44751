// Containers that are made of an uploaded file.
import { type Schema, upload } from "../api";
import { bytes, cpuCount, parseList, title } from "../format";
import { Dialog } from "../ui/dialog";
import { Check, Field, FileField, Lines, More } from "../ui/fields";
import type { Run, Values } from "../ui/form";
import { Facts } from "../ui/layout";
import { ContainerLink } from "../ui/links";
import { Banner, Note, Warnings } from "../ui/prose";
import { Table } from "../ui/table";
import { NodeSelect } from "./choices";
import { useGrants } from "./grants";
import { describeBlocker } from "./migrate";

function interfacesIn(text: string): unknown[] {
  try {
    return JSON.parse(`[${text}]`);
  } catch {
    throw new Error('The further interfaces are not JSON. Write them as in {"name": "eth1", "addresses": ["auto"]}, with commas between.');
  }
}

function useUpload(url: string) {
  const { granting, ...rest } = useGrants();
  const send = (v: Values, options: Schema["ImportOptionsInput"] | Schema["RestoreOptionsInput"], progress: (text: string) => void) =>
    granting(v, (grant) => {
      const net = {
        ...(v("addresses") && { addresses: v("addresses") === "none" ? [] : parseList(v("addresses")) }),
        ...(v("interfaces") && { interfaces: interfacesIn(v("interfaces")) }),
      };
      const form = new FormData();
      form.append("options", JSON.stringify({ as: v("name"), on: v("node"), grant, ...options, spec: { net } }));
      form.append("file", v.file("file") ?? "");
      return upload<Schema["Imported"]>("POST", url, form, progress);
    });
  return { send, ...rest };
}

function Report({ result: { container: c, ...result }, dry }: { result: Schema["Imported"]; dry?: boolean }) {
  const { resources, net, volumes } = c.spec;
  return (
    <>
      {dry ? (
        <Banner tone="busy">
          The container <b>{title(c)}</b> would be created on {c.node}. Nothing was changed.
        </Banner>
      ) : (
        <Banner tone="good">
          <ContainerLink of={c} /> was created, and is {c.state} on {c.node}.
        </Banner>
      )}
      <Facts
        of={{
          Size: `${cpuCount(resources.cpu_milli)}, ${bytes(resources.memory_bytes)} of memory, ${bytes(resources.disk_bytes)} of disk`,
          Addresses: net.addresses?.join(", "),
          Volumes: volumes?.map((v) => v.mp ?? v.name).join(", "),
          "Live migration": result.blockers?.length === 0 && "no blockers",
        }}
      />
      <Warnings of={[...result.warnings, ...(result.blockers ?? []).map((b) => `It cannot migrate live. ${describeBlocker(b)}`)]} />
      {!!result.no_equivalent?.length && <h3>Settings without an equivalent</h3>}
      {!!result.no_equivalent?.length && (
        <Table<Schema["Note"]>
          rows={result.no_equivalent}
          id={(n) => `${n.parameter} ${n.value}`}
          empty=""
          columns={{
            Setting: { cell: (n) => n.parameter },
            Value: {
              cell: (n) => [
                <span key="value" class="prose">
                  {n.value}
                </span>,
                <Note key="why" text={n.reason} />,
              ],
            },
          }}
        />
      )}
    </>
  );
}

const Identity = () => (
  <>
    <Field label="Name" name="name" hint="Empty: that of the original" />
    <NodeSelect />
    <Field label="Addresses" name="addresses" hint="Empty: those of the original. For a copy beside it: 10.0.0.6/24, auto or none" wide />
  </>
);

function bridgeMap(text: string) {
  const pair = (item: string) => {
    const [bridge, network] = item.split("=");
    if (!bridge || !network) throw new Error(`"${item}" does not name a bridge and a network. Write it as in vmbr1=back.`);
    return [bridge, network];
  };
  return Object.fromEntries(parseList(text).map(pair));
}

export function ImportDialog() {
  const { send, grants, forget } = useUpload("/v1/imports");
  const importing =
    (dry_run: boolean): Run =>
    async (v, progress) => {
      const options = {
        dry_run,
        no_start: !v("start"),
        new_mac: !!v("mac"),
        conf: v("conf"),
        cluster_firewall: v("cluster_firewall"),
        allow_empty: parseList(v("empty")),
        bridge_map: bridgeMap(v("bridges")),
      };
      return <Report result={await send(v, options, progress)} dry={dry_run} />;
    };
  return (
    <Dialog
      label="Import"
      title="Import a container"
      opened={forget}
      run={importing(false)}
      trial={{ label: "Dry run", run: importing(true) }}
    >
      <FileField label="Archive" name="file" required hint="Of vzdump (Proxmox, OpenVZ) or incus export, or a tar of an LXC container" />
      <Identity />
      <More>
        <Field label="Networks for bridges" name="bridges" hint="vmbr1=back" />
        <Lines
          label="Further interfaces"
          name="interfaces"
          hint="All from eth1 on, as JSON objects with commas between. Empty: those of the original"
        />
        <Field label="Volumes that may be empty" name="empty" hint="Mount points that the archive lacks" />
        <Lines label="Configuration file" name="conf" hint="Its text, if the archive has only a root file system" />
        <Lines label="Proxmox's cluster.fw" name="cluster_firewall" hint="Its text, if the container's rules name its groups or aliases" />
        <Check label="New MAC addresses" name="mac" />
      </More>
      <Check label="Start it" name="start" checked />
      {grants}
    </Dialog>
  );
}

export function RestoreFileDialog() {
  const { send, grants, forget } = useUpload("/v1/restores");
  return (
    <Dialog
      label="Restore a file"
      title="Restore a backup file"
      submit="Restore"
      opened={forget}
      run={async (v, progress) => <Report result={await send(v, { start: !!v("start") }, progress)} />}
    >
      <FileField label="Backup file" name="file" required hint="It becomes a new container, and never replaces one" />
      <Identity />
      <Check label="Start it" name="start" />
      {grants}
    </Dialog>
  );
}
