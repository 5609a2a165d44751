import type { Node } from "../api";
import { useMay } from "../hooks";
import { nodePages, useListing } from "../lists";
import { type Column, nodeColumn } from "../ui/columns";
import { Badge, Card, Heading, Meter } from "../ui/layout";
import { Table } from "../ui/table";
import { StartRolling } from "./rolling";

export const labelsOf = (n: Node) =>
  Object.entries(n.labels ?? {})
    .map(([key, value]) => `${key}=${value}`)
    .join(", ");

const serviceOf = (n: Node) => n.maintenance?.state || (n.cordoned && "cordoned");

export const NodeBadges = ({ node }: { node: Node }) => (
  <span class="tags">
    <Badge state={node.state} />
    <Badge state={serviceOf(node)} />
  </span>
);

/** The node's group for live migration, and the other groups that take its containers. */
export function liveGroupOf({ exchange: e }: Node) {
  if (!e?.group) return e && "none";
  return `group ${e.group}${e.to ? `, also to ${e.to.join(", ")}` : ""}${e.more_to ? ` and ${e.more_to} more` : ""}`;
}

type Share = (n: Node) => [used: number | undefined, of: number];

/** What a node uses is not known while it is silent. */
const live = (n: Node) => (n.live?.silent ? undefined : n.live);

export const shares: Record<string, Share> = {
  CPU: (n) => [live(n)?.load?.cpu_milli, n.info.capacity.cpu_milli],
  Memory: (n) => [live(n)?.load?.memory_bytes ?? live(n)?.used?.memory_bytes, n.info.capacity.memory_bytes],
  Disk: (n) => {
    const [free, all] = [live(n)?.host.disk_free, n.info.capacity.disk_bytes];
    return [free === undefined ? undefined : Math.max(all - free, 0), all];
  },
};

export const ShareMeter = ({ label = "", share: [used, of] }: { label?: string; share: ReturnType<Share> }) => (
  <Meter label={label} value={used ?? 0} of={of} text={used === undefined ? "–" : undefined} />
);

const shareColumn = (share: Share): Column<Node> => ({
  by: (n) => {
    const [used, of] = share(n);
    return used && used / of;
  },
  cell: (n) => <ShareMeter share={share(n)} />,
});

export function NodesView() {
  const listing = useListing(nodePages);
  return (
    <>
      <Heading title="Nodes" />
      <Card title="All nodes">
        <Table<Node>
          {...listing}
          id={(n) => n.name}
          filter="Filter nodes"
          empty="No node has joined yet."
          select={
            useMay() && {
              label: (n) => n.name,
              actions: (nodes) => <StartRolling label="Service in turn" nodes={nodes.map((n) => n.name)} />,
            }
          }
          columns={{
            Name: nodeColumn((n) => n.name),
            State: { by: (n) => `${n.state} ${serviceOf(n) || ""}`, cell: (n) => <NodeBadges node={n} /> },
            Running: (n) => live(n)?.running,
            ...Object.fromEntries(Object.entries(shares).map(([label, share]) => [label, shareColumn(share)])),
            "Live moves": liveGroupOf,
            Labels: (n) => labelsOf(n) || undefined,
          }}
        />
      </Card>
    </>
  );
}
