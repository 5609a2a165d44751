import type { Migration, Schema } from "../api";
import { duration, instant } from "../format";
import { Card } from "../ui/layout";
import { Empty } from "../ui/prose";

/** Times are milliseconds, by the clock of the host that reported them. */
type Interval = { from: number; to: number };
type Lane = { host: string; name: string; bars: Interval[] };

function interval(s: { start: string; duration: number }): Interval {
  const from = instant(s.start);
  return { from, to: from + s.duration / 1e6 };
}

const length = (i: Interval) => duration((i.to - i.from) * 1e6);

function lanesOf(m: Migration): Lane[] {
  const stages = (host: string, list?: Schema["StageTime"][] | null) =>
    (list ?? []).map((s) => ({ host, name: s.stage, bars: [interval(s)] }));
  const rounds = ["files", "memory"].map((kind) => ({
    host: "source",
    name: `${kind} rounds`,
    bars: (m.stats.precopy?.rounds ?? []).filter((r) => r.kind === kind).map(interval),
  }));
  return [...stages("source", m.from.stages), ...rounds, ...stages("target", m.to.stages)]
    .filter((lane) => lane.bars.length > 0)
    .sort((a, b) => (a.bars[0]?.from ?? 0) - (b.bars[0]?.from ?? 0));
}

/** From the freeze to the release at the target, or to the thaw after an abort. */
function downtimeOf(lanes: Lane[]): Interval | undefined {
  const bar = (...names: string[]) => lanes.findLast((lane) => names.includes(lane.name))?.bars[0];
  const [first, last] = [bar("freeze", "stop"), bar("release", "thaw")];
  return first && last && last.to > first.from ? { from: first.from, to: last.to } : undefined;
}

export function Timelines({ migration }: { migration: Migration }) {
  const lanes = lanesOf(migration);
  const bars = lanes.flatMap((lane) => lane.bars);
  const whole = { from: Math.min(...bars.map((b) => b.from)), to: Math.max(...bars.map((b) => b.to)) };
  const downtime = migration.mode === "cold" ? undefined : downtimeOf(lanes);
  const legend = (
    <>
      <span class="key source">{migration.source} (source)</span>
      <span class="key target">{migration.target} (target)</span>
      {downtime && <span class="key downtime">downtime</span>}
    </>
  );
  return (
    <>
      <Card title="Timeline" actions={legend}>
        {bars.length ? <Chart lanes={lanes} span={whole} shade={downtime} /> : <Empty>No stage has ended yet.</Empty>}
      </Card>
      {downtime && (
        <Card title="During the downtime">
          <Chart lanes={lanes.filter((lane) => lane.bars.some((b) => b.from < downtime.to && b.to > downtime.from))} span={downtime} />
        </Card>
      )}
    </>
  );
}

function Chart({ lanes, span, shade }: { lanes: Lane[]; span: Interval; shade?: Interval }) {
  const at = (t: number) => 100 * Math.min(Math.max((t - span.from) / (span.to - span.from || 1), 0), 1);
  const place = (i: Interval) => ({ left: `${at(i.from)}%`, width: `${at(i.to) - at(i.from)}%` });
  return (
    <div class="timeline">
      {lanes.map((lane) => (
        <div class="lane" key={`${lane.host} ${lane.name} ${lane.bars[0]?.from}`}>
          <span>{lane.name}</span>
          <div>
            {shade && <i class="downtime" style={place(shade)} />}
            {lane.bars.map((bar) => (
              <i key={bar.from} class={lane.host} style={place(bar)} title={`${lane.host} ${lane.name}: ${length(bar)}`} />
            ))}
          </div>
          <span>{length({ from: 0, to: lane.bars.reduce((sum, b) => sum + b.to - b.from, 0) })}</span>
        </div>
      ))}
      <div class="axis">
        {[0, 0.25, 0.5, 0.75, 1].map((share) => (
          <span key={share}>{share ? length({ from: 0, to: share * (span.to - span.from) }) : 0}</span>
        ))}
      </div>
    </div>
  );
}
