import { api, type Migration, ok, onID } from "../api";
import { bytes, duration, instant, time } from "../format";
import { usePoll } from "../hooks";
import { Badge, Card, Facts, Heading, Meter, MoveMeter, Stat } from "../ui/layout";
import { ContainerLink, Path } from "../ui/links";
import { Alert, Pending, Warnings } from "../ui/prose";
import { Table } from "../ui/table";
import { CancelJob } from "./jobs";
import { downtimeOf, moved, outcome } from "./migrations";
import { Timelines } from "./timeline";

export function MigrationView({ id }: { id: string }) {
  const { data: m, error } = usePoll(() => ok(api.GET("/v1/migrations/{id}", onID(id))), id, 1000);
  if (!m) return <Pending error={error} />;
  const { stats } = m;
  const cold = m.mode === "cold";
  const estimate = stats.expected || m.predicted?.frozen;
  return (
    <>
      <Heading title={`Migration ${m.id}`} badges={<Badge state={outcome(m)} />}>
        {["pending", "prepare", "copy"].includes(m.phase) && (
          <CancelJob job={{ id: `migration/${id}`, state: "running", summary: `${m.ctid} from ${m.source} to ${m.target}` }} />
        )}
      </Heading>
      <Alert error={error ?? (stats.lost || (m.would_commit ? undefined : m.reason))} />
      {m.health?.detail && m.health.state !== "unhealthy" && <Warnings of={[`Health: ${m.health.state}; ${m.health.detail}`]} />}
      <div class="stats">
        <Stat label="Container" value={<ContainerLink of={m} />}>
          <Path from={m.source} to={m.target} />
        </Stat>
        <Stat label="Downtime" value={downtimeOf(m) ? duration(stats.frozen) : "–"}>
          {cold ? "It was not running" : estimate ? `${duration(estimate)} estimated` : ""}
        </Stat>
        <Stat label="Data sent" value={bytes(moved(m))}>
          {stats.way ?? m.mode}
        </Stat>
        <Stat label="Total time" value={m.closed ? duration(1e6 * (instant(m.changed) - instant(m.created))) : "–"}>
          {time(m.created)}
        </Stat>
      </div>
      <div class="columns">
        <div>
          {m.progress && (
            <Card title="Now">
              <MoveMeter move={m.progress} />
            </Card>
          )}
          <Timelines migration={m} />
        </div>
        <div>
          {!cold && <Downtime m={m} />}
          <Rounds m={m} />
        </div>
      </div>
    </>
  );
}

function Downtime({ m }: { m: Migration }) {
  const figures = Object.entries({
    Planned: m.predicted?.frozen,
    "At freeze": m.stats.expected,
    Measured: m.stats.frozen,
    Limit: m.max_downtime,
  });
  const longest = Math.max(...figures.map(([, ns]) => ns ?? 0));
  return (
    <Card title="Estimated and real downtime">
      {figures.map(([label, ns]) => (ns ? <Meter plain key={label} label={label} value={ns} of={longest} text={duration(ns)} /> : null))}
      <Facts
        of={{
          Note: m.stats.why,
          "Write rate": m.stats.memory_dirty && `${bytes(m.stats.memory_dirty)}/s of memory`,
          "Copy rate": m.stats.memory_rate && `${bytes(m.stats.memory_rate)}/s`,
          Throttled: m.stats.throttled && `to ${Math.round(100 * m.stats.throttled)}% of its CPU time`,
        }}
      />
    </Card>
  );
}

function Rounds({ m: { stats } }: { m: Migration }) {
  const all = stats.precopy?.rounds ?? [];
  const rows = (["memory", "files"] as const).flatMap((kind) => {
    const running = all
      .filter((r) => r.kind === kind)
      .map((r, i) => ({ name: `${kind} ${i + 1}`, bytes: r.bytes, took: duration(r.duration) }));
    const last = { name: `${kind}, last`, bytes: (kind === "files" ? stats.final_bytes : stats.memory_final) ?? 0, took: "frozen" };
    return running.length && stats.frozen ? [...running, last] : running;
  });
  const largest = Math.max(...rows.map((r) => r.bytes));
  return (
    <Card title="Pre-copy rounds">
      <Table
        rows={rows}
        id={(r) => r.name}
        empty="The rounds appear when the copy has ended."
        columns={{
          Round: { cell: (r) => <span class="nowrap">{r.name}</span> },
          Data: { cell: (r) => <Meter plain label="" value={r.bytes} of={largest} text={bytes(r.bytes)} /> },
          Took: { cell: (r) => <span class="nowrap">{r.took}</span> },
        }}
      />
    </Card>
  );
}
