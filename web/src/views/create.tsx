import { api, awaitContainer, ok, onContainer } from "../api";
import { Alert } from "../components";
import { parseNumber, parseSize } from "../format";
import { Check, Dialog, Field, Select, type Values } from "../forms";
import { go, usePoll } from "../hooks";

async function create(v: Values) {
  const spec = {
    template: v("template"),
    resources: { cpu_milli: parseNumber(v("cpus"), 1000), memory_bytes: parseSize(v("memory")), disk_bytes: parseSize(v("disk")) },
    net: {
      network: v("network"),
      addresses: v("addresses")
        .split(/[\s,]+/)
        .filter(Boolean),
    },
  };
  const { ctid } = await ok(api.POST("/v1/containers", { body: { name: v("name"), on: v("node"), spec } }));
  if (v("start")) {
    const made = await awaitContainer(ctid, (c) => c.state !== "creating");
    if (made.state === "stopped") await ok(api.POST("/v1/containers/{container}/start", { ...onContainer(ctid), body: {} }));
  }
  go(`containers/${ctid}`);
}

function TemplateField() {
  const { data, error } = usePoll(() => ok(api.GET("/v1/templates")), "", 10000);
  if (data?.templates.length === 0)
    return <Alert error="There is no template yet. Make one with: vzctl-cluster template build debian-13" />;
  if (error) return <Alert error={error} />;
  return <Select label="Template" name="template" options={Object.fromEntries(data?.templates.map((t) => [t.name, t.name]) ?? [])} />;
}

function NetworkField() {
  const { data } = usePoll(() => ok(api.GET("/v1/networks")), "", 10000);
  if (!data?.networks.length) return null;
  return (
    <Select
      label="Network"
      name="network"
      options={{ "": "The default", ...Object.fromEntries(data.networks.map((n) => [n.name, n.name])) }}
    />
  );
}

export const CreateDialog = ({ on }: { on?: string }) => (
  <Dialog label="New container" title="New container" kind="primary" submit="Create" run={create}>
    <Field label="Name" name="name" required />
    <TemplateField />
    <Field label="CPUs" name="cpus" value="1" />
    <Field label="Memory" name="memory" value="512M" />
    <Field label="Disk" name="disk" value="2G" />
    <Field label="Node" name="node" value={on} hint="chosen by the scheduler" />
    <NetworkField />
    <Field label="Addresses" name="addresses" hint="10.213.1.1/16" />
    <Check label="Start it" name="start" checked />
  </Dialog>
);
