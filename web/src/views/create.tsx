import { api, ok, type Schema } from "../api";
import { parseDuration, parseList, parseNumber, parseSize, title } from "../format";
import { go, toError } from "../hooks";
import { created, settled, start } from "../orders";
import { Dialog } from "../ui/dialog";
import { Check, Field, More, Select } from "../ui/fields";
import { type Run, useValues } from "../ui/form";
import { notify } from "../ui/notices";
import { ApplicationFields, applicationOf } from "./application";
import { addressesIn, addressHint, NetworkSelect, NodeSelect, StorageSelect, TemplateSelect } from "./choices";
import { LoginFields, loginsOf, setLogins } from "./logins";

const create: Run = async (v, progress) => {
  const logins = loginsOf(v);
  const replicated = v("ha") && !v("storage");
  const spec: Schema["SpecInput"] = {
    template: v("template"),
    resources: { cpu_milli: parseNumber(v("cpus"), 1000), memory_bytes: parseSize(v("memory")), disk_bytes: parseSize(v("disk")) },
    net: {
      network: v("network"),
      addresses: await addressesIn(v("network"), v("addresses")),
      security_groups: parseList(v("groups")),
    },
    tags: parseList(v("tags")),
    storage: v("storage"),
    layout: v.choice("layout"),
    ha: !!v("ha"),
    ...applicationOf(v),
    ...(replicated && { replica: "auto", max_data_loss: parseDuration(v("loss")) }),
  };
  let c = await ok(api.POST("/v1/containers", { body: { name: v("name"), on: v("node"), spec, start: !!v("start") } }));
  const ordered = c; // an older leader ignores `start`
  // From here on it exists, so a failure must not invite sending the form again.
  let step = "it is not complete";
  try {
    progress("Unpacking the template…");
    c = await created(c);
    step = logins ? "it was not started, and has no password or keys" : "it was not started";
    if (v("start")) c = await (ordered.want === "running" ? settled(ordered) : start(c));
    step = "its password and keys were not set";
    if (logins) await setLogins(c.ctid, logins);
    notify(`${title(c)} was created on ${c.node}.`);
  } catch (e) {
    notify(`${title(c)} exists, but ${step}: ${toError(e).message}`, "bad");
  }
  go(`containers/${c.ctid}`);
};

function DataLoss() {
  const v = useValues();
  if (!v("ha") || v("storage")) return null;
  return <Field label="Data loss limit" name="loss" value="2m" hint="It gets a replica, which may lack this much of its latest writes" />;
}

export const CreateDialog = ({ on }: { on?: string }) => (
  <Dialog label="New container" title="New container" kind="primary" submit="Create" run={create}>
    <Field label="Name" name="name" required />
    <TemplateSelect />
    <Field label="CPUs" name="cpus" value="1" />
    <Field label="Memory" name="memory" value="512M" />
    <Field label="Disk" name="disk" value="2G" />
    <NodeSelect value={on} />
    <NetworkSelect />
    <Field label="Addresses" name="addresses" hint={addressHint} />
    <Field label="Tags" name="tags" />
    <LoginFields />
    <ApplicationFields />
    <More>
      <Field label="Security groups" name="groups" hint="Empty: no firewall" />
      <StorageSelect />
      <Select label="Layout" name="layout" options={{ "": "As the cluster prefers", dir: "A directory", image: "A disk image" }} />
      <Check label="High availability: start it on another node if its own fails" name="ha" />
      <DataLoss />
    </More>
    <Check label="Start it" name="start" checked />
  </Dialog>
);
