import { useState } from "preact/hooks";
import { api, type Container, ok, onContainer, type Schema } from "../api";
import { Card, Table } from "../components";
import { bytes, cpus, exactSize, parseNumber, parseSize } from "../format";
import { Field, Form, type Values } from "../forms";
import { useOperator } from "../hooks";

type Patch = Schema["SpecInput"];
type Limit = { label: string; hint?: string; show: (spec: Schema["Spec"]) => string; read: (text: string) => Patch };

const size = (n?: number) => (n ? exactSize(n) : "");
const plain = (n?: number) => (n ? String(n) : "");

const limits: Limit[] = [
  { label: "CPUs", show: (s) => String(s.resources.cpu_milli / 1000), read: (t) => ({ resources: { cpu_milli: parseNumber(t, 1000) } }) },
  { label: "CPU weight", hint: "1000", show: (s) => plain(s.cpuunits), read: (t) => ({ cpuunits: parseNumber(t) }) },
  { label: "CPU limit (% of one)", hint: "none", show: (s) => plain(s.cpulimit), read: (t) => ({ cpulimit: parseNumber(t) }) },
  { label: "Memory", show: (s) => size(s.resources.memory_bytes), read: (t) => ({ resources: { memory_bytes: parseSize(t) } }) },
  { label: "Swap", hint: "none", show: (s) => size(s.swap_bytes), read: (t) => ({ swap_bytes: parseSize(t) }) },
  { label: "Processes", hint: "default", show: (s) => plain(s.numproc), read: (t) => ({ numproc: parseNumber(t) }) },
  { label: "Disk", show: (s) => size(s.resources.disk_bytes), read: (t) => ({ resources: { disk_bytes: parseSize(t) } }) },
  { label: "Inodes", hint: "no limit", show: (s) => plain(s.diskinodes), read: (t) => ({ diskinodes: parseNumber(t) }) },
  { label: "I/O per second", hint: "no limit, or 10M", show: (s) => size(s.iolimit), read: (t) => ({ iolimit: parseSize(t) }) },
  { label: "I/O operations per second", hint: "no limit", show: (s) => plain(s.iopslimit), read: (t) => ({ iopslimit: parseNumber(t) }) },
  {
    label: "Network (Mbit/s)",
    hint: "no limit",
    show: (s) => plain((s.net.rate ?? 0) / 1e6),
    read: (t) => ({ net: { rate: parseNumber(t, 1e6) } }),
  },
];

/** Only what was edited is sent, so that another operator's change is not undone. */
function edits(spec: Schema["Spec"], v: Values): Patch {
  const patches = limits.filter((l) => v(l.label) !== l.show(spec)).map((l) => l.read(v(l.label) || "0"));
  if (patches.length === 0) throw new Error("Nothing was changed.");
  const merged = (parts: (object | undefined)[]) => Object.assign({}, ...parts);
  return { ...merged(patches), resources: merged(patches.map((p) => p.resources)) };
}

export const Limits = ({ c }: { c: Container }) => (
  <>
    {useOperator() && <Editor c={c} />}
    <Counters of={c.usage?.counters ?? c.counters} />
  </>
);

function Counters({ of }: { of?: Schema["Counters"] }) {
  const rate = (n: number) => `${bytes(n)}/s`;
  const all: [string, Schema["Counter"] | undefined, (n: number) => string][] = [
    ["CPUs", of?.cpus, cpus],
    ["Memory", of?.ram, bytes],
    ["Swap", of?.swap, bytes],
    ["Processes", of?.numproc, String],
    ["Disk", of?.diskspace, bytes],
    ["Inodes", of?.diskinodes, String],
    ["I/O", of?.iolimit, rate],
    ["I/O operations", of?.iopslimit, (n) => `${n}/s`],
  ];
  return (
    <Card title="Counters" actions={of && <small>{of.oom_kills} processes killed for lack of memory</small>}>
      <Table
        rows={all.flatMap(([name, counter, show]) => (counter ? [{ name, show, ...counter }] : []))}
        id={(r) => r.name}
        empty="Its node reports no counters."
        columns={{
          Resource: (r) => r.name,
          Held: (r) => r.show(r.held),
          Peak: (r) => r.show(r.peak),
          Limit: (r) => (r.limit ? `${r.show(r.limit)}${r.unenforced ? " (not enforced)" : ""}` : "–"),
          Failures: (r) => r.failures,
        }}
      />
    </Card>
  );
}

function Editor({ c }: { c: Container }) {
  const [shown, setShown] = useState(c);
  const [saved, setSaved] = useState(false);
  const save = async (v: Values) => {
    setSaved(false);
    setShown(await ok(api.PATCH("/v1/containers/{container}", { ...onContainer(c.ctid), body: { spec: edits(shown.spec, v) } })));
    setSaved(true);
  };
  return (
    <Card title="Limits" actions={<small role="status">{saved ? "Saved." : "They apply to the running container."}</small>}>
      <Form key={shown.spec_gen} submit="Save" run={save}>
        {limits.map((l) => (
          <Field key={l.label} label={l.label} name={l.label} hint={l.hint} value={l.show(shown.spec)} />
        ))}
      </Form>
    </Card>
  );
}
