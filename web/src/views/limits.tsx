import type { Container, Schema } from "../api";
import { bytes, cpus, exactSize, parseNumber, parseSize, title } from "../format";
import { Card, Facts } from "../ui/layout";
import { Table } from "../ui/table";
import { EditDialog, factsOf, type Setting } from "./editor";

type Limit = Omit<Setting, "show"> & { show: (spec: Schema["Spec"]) => string };

const size = (n?: number) => (n ? exactSize(n) : "");
const plain = (n?: number) => (n ? String(n) : "");

const limits: Limit[] = [
  { label: "CPUs", show: (s) => String(s.resources.cpu_milli / 1000), read: (t) => ({ resources: { cpu_milli: parseNumber(t, 1000) } }) },
  { label: "CPU weight", hint: "Empty: 1000", show: (s) => plain(s.cpuunits), read: (t) => ({ cpuunits: parseNumber(t) }) },
  { label: "CPU limit (% of one)", hint: "Empty: none", show: (s) => plain(s.cpulimit), read: (t) => ({ cpulimit: parseNumber(t) }) },
  { label: "Memory", show: (s) => size(s.resources.memory_bytes), read: (t) => ({ resources: { memory_bytes: parseSize(t) } }) },
  { label: "Swap", hint: "Empty: none", show: (s) => size(s.swap_bytes), read: (t) => ({ swap_bytes: parseSize(t) }) },
  { label: "Processes", hint: "Empty: default", show: (s) => plain(s.numproc), read: (t) => ({ numproc: parseNumber(t) }) },
  { label: "Disk", show: (s) => size(s.resources.disk_bytes), read: (t) => ({ resources: { disk_bytes: parseSize(t) } }) },
  { label: "Inodes", hint: "Empty: no limit", show: (s) => plain(s.diskinodes), read: (t) => ({ diskinodes: parseNumber(t) }) },
  { label: "I/O per second", hint: "Empty: no limit. Or 10M", show: (s) => size(s.iolimit), read: (t) => ({ iolimit: parseSize(t) }) },
  {
    label: "I/O operations per second",
    hint: "Empty: no limit",
    show: (s) => plain(s.iopslimit),
    read: (t) => ({ iopslimit: parseNumber(t) }),
  },
  {
    label: "Network (Mbit/s)",
    hint: "Empty: no limit",
    show: (s) => plain((s.net.rate ?? 0) / 1e6),
    read: (t) => ({ net: { rate: parseNumber(t, 1e6) } }),
  },
];

const settings = limits.map((l): Setting => ({ ...l, show: (c) => l.show(c.spec), read: (text) => l.read(text || "0") }));

export const Limits = ({ c }: { c: Container }) => (
  <div class="columns">
    <Counters of={c.usage?.counters ?? c.counters} />
    <Card title="Limits" actions={<EditDialog c={c} title={`Limits of ${title(c)}`} settings={settings} />}>
      <Facts of={factsOf(c, settings)} />
    </Card>
  </div>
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
    <Card title="Counters" actions={of && <small>Killed for lack of memory: {of.oom_kills}</small>}>
      <Table
        rows={all.flatMap(([name, counter, show]) => (counter ? [{ name, show, ...counter }] : []))}
        id={(r) => r.name}
        empty="Its node reports no counters."
        columns={{
          Resource: (r) => r.name,
          Held: { cell: (r) => r.show(r.held) },
          Peak: { cell: (r) => r.show(r.peak) },
          Limit: { cell: (r) => (r.limit ? `${r.show(r.limit)}${r.unenforced ? " (not enforced)" : ""}` : "–") },
          Failures: (r) => r.failures,
        }}
      />
    </Card>
  );
}
