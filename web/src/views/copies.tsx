// New containers that are made of an existing one.
import { api, type Container, ok, onContainer, type Schema } from "../api";
import { title } from "../format";
import { go } from "../hooks";
import { lockOf, start } from "../orders";
import { Dialog } from "../ui/dialog";
import { Check, Field } from "../ui/fields";
import type { Values } from "../ui/form";
import { later } from "../ui/notices";
import { addressesIn, addressHint, NodeSelect } from "./choices";

/** The parameters of a copy that can run beside its original: it has its own host name, MAC and IP addresses. */
export async function specOfCopy({ net, ...spec }: Schema["Spec"], typed: string): Promise<Schema["SpecInput"]> {
  const fresh = async (f: { network?: string; addresses?: string[] | null }) =>
    f.addresses?.includes("dhcp") ? ["dhcp"] : f.addresses?.length ? addressesIn(f.network, "") : [];
  const interfaces = await Promise.all((net.interfaces ?? []).map(async (f) => ({ ...f, mac: "", addresses: await fresh(f) })));
  return {
    ...spec,
    hostname: "",
    net: { ...net, mac: "", interfaces, addresses: await (typed ? addressesIn(net.network, typed) : fresh(net)) },
  };
}

/** Takes the user to a new container, and starts it if the form says so. */
export function arrive(c: Schema["Container"], v: Values): string {
  go(`containers/${c.ctid}`);
  if (v("start")) later(start(c).then(() => `${title(c)} runs.`));
  return `${title(c)} was created on ${c.node}.`;
}

/** The answer is a stream of events. Only the event `end` says that the clone is whole. */
function cloneIn(stream: string): Schema["Container"] {
  const events = stream.split("\n\n").map((block) => ({ name: block.match(/^event: (.*)/m)?.[1], data: block.match(/^data: (.*)/m)?.[1] }));
  const data = events.map((e): { detail?: string; containers?: Schema["Container"][] } => JSON.parse(e.data ?? "{}"));
  const made = data.flatMap((d) => d.containers ?? [])[0];
  if (made && events.some((e) => e.name === "end")) return made;
  throw new Error(data.find((d) => d.detail)?.detail ?? "The connection ended before the clone was complete.");
}

export function CloneDialog({ c }: { c: Container }) {
  const run = async (v: Values) => {
    const body = { clones: [v("name")], on: v("node"), spec: await specOfCopy(c.spec, v("addresses")) };
    return arrive(cloneIn(await ok(api.POST("/v1/containers/{container}/clone", { ...onContainer(c.ctid), body, parseAs: "text" }))), v);
  };
  return (
    <Dialog label="Clone" title={`Clone ${title(c)}`} locked={lockOf(c)} run={run}>
      <p>The clone gets its own host name, MAC address, machine ID and SSH host keys. Keep this browser tab open until it is made.</p>
      <Field label="Name" name="name" required />
      <NodeSelect />
      <Field label="Addresses" name="addresses" hint={addressHint} wide />
      <Check label="Start it" name="start" />
    </Dialog>
  );
}
