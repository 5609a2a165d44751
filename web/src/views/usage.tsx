import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import type { Schema } from "../api";
import { bytes, cpus } from "../format";
import { usePoll } from "../hooks";
import { Card } from "../ui/layout";
import { Alert } from "../ui/prose";

type Sample = Schema["LoadSample"];
type Series = { title: string; value: (s: Sample) => number; format: (n: number) => string; least: number; binary?: boolean };

const rate = (n: number) => `${bytes(n)}/s`;

const plots: Series[] = [
  { title: "CPUs in use", value: (s) => s.cpu_milli, format: cpus, least: 100 },
  { title: "Memory", value: (s) => s.memory_bytes, format: bytes, least: 1 << 20, binary: true },
  { title: "Network", value: (s) => s.net_bps, format: rate, least: 1 << 10, binary: true },
  { title: "Disk I/O", value: (s) => s.disk_bps, format: rate, least: 1 << 10, binary: true },
];

/** The leader keeps the last minutes; the view keeps more for as long as it is open. */
const maxSamples = 720;

export function Usage({ load }: { load: () => Promise<Schema["GetUsageHistoryResponse"]> }) {
  const { data, error } = usePoll(load, "", 3000);
  const [samples, setSamples] = useState<Sample[]>([]);
  useEffect(() => {
    setSamples((was) => {
      const last = Date.parse(was.at(-1)?.time ?? "") || 0;
      const news = data?.items?.filter((s) => Date.parse(s.time) > last) ?? [];
      return news.length ? [...was, ...news].slice(-maxSamples) : was;
    });
  }, [data]);
  const latest = samples.at(-1);
  return (
    <div>
      <Alert error={error} />
      <div class="plots">
        {plots.map((series) => (
          <Card
            key={series.title}
            title={series.title}
            actions={<small>{latest ? series.format(series.value(latest)) : data && "no samples yet"}</small>}
          >
            <Plot series={series} samples={samples} />
          </Card>
        ))}
      </div>
    </div>
  );
}

const height = 140;
const powersOfTwo = Array.from({ length: 50 }, (_, i) => 2 ** i);

function Plot({ series, samples }: { series: Series; samples: Sample[] }) {
  const box = useRef<HTMLDivElement>(null);
  const [plot, setPlot] = useState<uPlot>();
  useEffect(() => {
    const element = box.current;
    if (!element) return;
    const colour = (name: string) => () => getComputedStyle(element).getPropertyValue(name);
    const axis = { stroke: colour("--muted"), grid: { stroke: colour("--line"), width: 1 }, ticks: { show: false } };
    const options: uPlot.Options = {
      width: element.clientWidth,
      height,
      legend: { show: false },
      cursor: { show: false },
      scales: {
        x: { range: (_, from, to) => (to ? [Math.min(from, to - 60), to] : [null, null]) },
        y: { range: (_, __, top) => [0, Math.max(1.15 * top, series.least)] },
      },
      axes: [
        { ...axis, size: 30, space: 90, values: (_, ticks) => ticks.map((t) => new Date(1000 * t).toLocaleTimeString()) },
        { ...axis, size: 76, ...(series.binary && { incrs: powersOfTwo }), values: (_, ticks) => ticks.map(series.format) },
      ],
      series: [{}, { stroke: colour("--busy"), fill: "#3b82f622", width: 2 }],
    };
    const made = new uPlot(options, [[], []], element);
    const sizes = new ResizeObserver(() => made.setSize({ width: element.clientWidth, height }));
    sizes.observe(element);
    const scheme = matchMedia("(prefers-color-scheme: dark)");
    scheme.onchange = () => made.redraw();
    setPlot(made);
    return () => {
      scheme.onchange = null;
      sizes.disconnect();
      made.destroy();
    };
  }, [series]);
  useEffect(() => plot?.setData([samples.map((s) => Date.parse(s.time) / 1000), samples.map(series.value)]), [plot, samples, series]);
  return <div ref={box} class="plot" role="img" aria-label={`${series.title}: ${samples.length} samples`} />;
}
