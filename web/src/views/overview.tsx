import { useState } from "preact/hooks";
import { api, ok, type Schema } from "../api";
import { bytes, count, cpus } from "../format";
import { usePoll, useSettled } from "../hooks";
import { containerColumn, moveColumn, stateColumn } from "../ui/columns";
import { Search } from "../ui/fields";
import { Badge, Card, Heading, Meter, MoveMeter, Stat, toneOf } from "../ui/layout";
import { NodeLink, TimelineLink } from "../ui/links";
import { Alert, Empty, Pending, Warnings } from "../ui/prose";
import { Table } from "../ui/table";
import { RecentEvents } from "./events";
import { Findings, useFindings } from "./findings";
import { Outages } from "./outage";

const nodesAtOnce = 60;
const maxNodes = 1000;

const total = (counts: Record<string, number>) =>
  Object.entries(counts).reduce((sum, [state, n]) => (state === "cordoned" ? sum : sum + n), 0);

const besides = (counts: Record<string, number>, shown: string) =>
  Object.entries(counts)
    .filter(([state]) => state !== shown)
    .map(([state, n]) => `${n} ${state}`)
    .join(", ");

export function OverviewView() {
  const [text, setText] = useState("");
  const [limit, setLimit] = useState(nodesAtOnce);
  const search = useSettled(text);
  const { data, error } = usePoll(() => ok(api.GET("/v1/overview", { params: { query: { search, limit } } })), `${limit} ${search}`, 3000);
  const findings = useFindings(JSON.stringify([data?.status.nodes.offline ?? 0, data?.status.containers.unknown ?? 0]));
  if (!data) return <Pending error={error} />;
  const { status, capacity, reserved } = data;
  const troubled = findings.items.some((f) => f.severity === "problem");
  const nodes = data.nodes ?? [];
  return (
    <>
      <Heading title="Cluster" />
      <Alert error={error} />
      <Outages findings={findings} />
      <Warnings of={status.alarms} />
      <div class="stats">
        <Stat label="Nodes online" value={`${status.nodes.online ?? 0} of ${total(status.nodes)}`}>
          {besides(status.nodes, "online") || "all in service"}
        </Stat>
        <Stat label="Containers running" value={`${status.containers.running ?? 0} of ${total(status.containers)}`}>
          {besides(status.containers, "running")}
        </Stat>
        <Stat label="Memory reserved" value={bytes(reserved.memory_bytes)}>
          of {bytes(capacity.memory_bytes)}
        </Stat>
        <Stat label="CPUs reserved" value={cpus(reserved.cpu_milli)}>
          of {cpus(capacity.cpu_milli)}
        </Stat>
        {status.outlook && status.outlook.nodes > 1 && <Spare of={status.outlook} />}
        <Stat label="Leader" value={status.leader}>
          {count(status.masters?.length ?? 0, "master")}
        </Stat>
      </div>
      <div class="columns">
        <div>
          {troubled && <Findings findings={findings} />}
          {status.migrations > 0 && <Moves moves={data.moves} open={status.migrations} />}
          <Card title="Nodes" actions={<Search label="Search nodes and labels" value={text} set={setText} />}>
            <div class="nodes">
              {nodes.map((node) => (
                <NodeTile key={node.name} node={node} />
              ))}
            </div>
            {data.matching === 0 && <Empty>{search ? "No node matches." : "No node has joined yet."}</Empty>}
            {data.matching > nodes.length && (
              <div class="actions">
                <small>
                  {nodes.length} of {count(data.matching, "node")}; those that need attention come first.
                </small>
                <button type="button" disabled={limit >= maxNodes} onClick={() => setLimit(Math.min(2 * limit, maxNodes))}>
                  Show more
                </button>
              </div>
            )}
          </Card>
          {!troubled && <Findings findings={findings} />}
        </div>
        <div>
          <RecentEvents since={status.rev} />
        </div>
      </div>
    </>
  );
}

function Spare({ of }: { of: Schema["Outlook"] }) {
  const [first] = of.first ?? [];
  const lacks = [
    of.not_emptied > 0 && `${of.not_emptied} cannot be emptied live`,
    of.no_failover > 0 && `${of.no_failover} cannot fail over`,
  ];
  const buts = [of.unchecked && `${of.unchecked} unchecked for blockers`, of.fallbacks && `${of.fallbacks} not live, by their fallback`];
  return (
    <Stat label="Can lose any node" value={first ? "No" : of.unchecked ? "Probably" : "Yes"}>
      {first
        ? `${lacks.filter(Boolean).join(", ")}; ${first.node}: ${first.failover.cause ?? first.evacuation.cause}`
        : buts.filter(Boolean).join(", ") || "by evacuation or failover"}
    </Stat>
  );
}

function NodeMeters({ node }: { node: Schema["NodeSummary"] }) {
  const { load, capacity } = node;
  const unknown = load ? undefined : "–";
  return (
    <>
      <Meter label="CPU" value={load?.cpu_milli ?? 0} of={capacity.cpu_milli} text={unknown} />
      <Meter label="Memory" value={load?.memory_bytes ?? 0} of={capacity.memory_bytes} text={unknown} />
      <Meter label="Reserved" value={node.reserved.memory_bytes} of={capacity.memory_bytes} />
    </>
  );
}

function NodeTile({ node }: { node: Schema["NodeSummary"] }) {
  const shown = node.containers ?? [];
  return (
    <article class="node" aria-label={node.name}>
      <header>
        <h3>
          <NodeLink name={node.name} />
        </h3>
        <Badge state={node.maintenance || (node.cordoned && "cordoned")} />
        <Badge state={node.state} />
      </header>
      <NodeMeters node={node} />
      <div class="chips">
        {shown.map((c) => {
          const state = c.moving ? "moving" : c.status;
          return (
            <a
              key={c.ctid}
              class={`chip ${toneOf(state)}`}
              href={`#/containers/${c.ctid}`}
              title={state}
              aria-label={`${c.name || c.ctid}, ${state}`}
            >
              {c.name || c.ctid}
            </a>
          );
        })}
        {node.total > shown.length && <a href={`#/nodes/${node.name}`}>{node.total - shown.length} more</a>}
        {node.total === 0 && <small>No containers</small>}
      </div>
    </article>
  );
}

export const Moves = ({ moves, open }: { moves: Schema["MoveSummary"][] | null; open: number }) => (
  <Card
    title="Moves in flight"
    actions={<a href="#/migrations">{moves && moves.length < open ? `${moves.length} of ${open}` : count(open, "migration")}</a>}
  >
    <Table<Schema["MoveSummary"]>
      rows={moves ?? []}
      id={(m) => m.id}
      empty="Nothing is moving."
      actions={(m) => <TimelineLink id={m.id} />}
      columns={{
        Container: containerColumn((m) => m),
        Move: moveColumn((m) => m),
        Phase: stateColumn((m) => m.phase),
        Progress: { cell: (m) => <MoveMeter move={m} /> },
      }}
    />
  </Card>
);
