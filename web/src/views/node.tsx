import { useState } from "preact/hooks";
import { api, type Node, ok, onNode } from "../api";
import { bytes, cpuCount, parseList } from "../format";
import { usePoll } from "../hooks";
import { Action } from "../ui/button";
import { Dialog } from "../ui/dialog";
import { Field } from "../ui/fields";
import type { Values } from "../ui/form";
import { Card, Facts, Heading, Tabs } from "../ui/layout";
import { Alert, Banner, Pending } from "../ui/prose";
import { ContainerList } from "./containers";
import { CreateDialog } from "./create";
import { Drained } from "./drained";
import { useFindings } from "./findings";
import { Maintenance } from "./maintenance";
import { labelsOf, liveGroupOf, NodeBadges, ShareMeter, shares } from "./nodes";
import { Outages, RemoveDialog } from "./outage";
import { Usage } from "./usage";

const tabs = [
  { path: "", title: "Summary" },
  { path: "maintenance", title: "Maintenance" },
];

const meanings: Record<string, string> = {
  draining: "is being evacuated. Do not power it off yet.",
  incomplete: "is not empty after its evacuation. Do not power it off.",
  restoring: "is returning to service.",
};

export function NodeView({ name, tab }: { name: string; tab: string }) {
  const { data: node, error } = usePoll(() => ok(api.GET("/v1/nodes/{node}", onNode(name))), name);
  if (!node) return <Pending error={error} />;
  const state = node.maintenance?.state;
  return (
    <>
      <Heading title={`Node ${node.name}`} badges={<NodeBadges node={node} />}>
        <LabelsDialog node={node} />
        {node.cordoned ? (
          <Action
            label="Uncordon"
            locked={state && "It is in maintenance. Return it to service instead."}
            run={() => ok(api.POST("/v1/nodes/{node}/uncordon", { ...onNode(name), body: {} }))}
          />
        ) : (
          <Dialog
            label="Cordon"
            title={`Place nothing new on ${name}`}
            run={(v) => ok(api.POST("/v1/nodes/{node}/cordon", { ...onNode(name), body: { reason: v("reason") } }))}
          >
            <Field label="Reason" name="reason" wide />
          </Dialog>
        )}
        <RemoveDialog name={name} />
      </Heading>
      <Alert error={error} />
      {node.state === "offline" && <OwnOutage name={name} />}
      {state === "drained" && !error && <Drained name={name} safe={`${name} is drained, and safe to power off.`} />}
      {state && state !== "drained" && !error && (
        <Banner tone="warn">
          {name} {meanings[state]}
        </Banner>
      )}
      <Tabs base={`nodes/${name}`} tabs={tabs} current={tab} />
      {tab === "maintenance" ? (
        <Maintenance node={node} />
      ) : (
        <>
          <div class="columns">
            <Usage load={() => ok(api.GET("/v1/nodes/{node}/usage", onNode(name)))} />
            <Host node={node} />
          </div>
          <ContainerList node={name} actions={!node.cordoned && node.state === "online" && <CreateDialog on={name} />} />
        </>
      )}
    </>
  );
}

const OwnOutage = ({ name }: { name: string }) => <Outages findings={useFindings()} only={name} />;

function Host({ node }: { node: Node }) {
  const { capacity, features } = node.info;
  const free = node.live?.host.disk_free;
  return (
    <Card title="Host">
      {Object.entries(shares).map(([label, share]) => (
        <ShareMeter key={label} label={label} share={share(node)} />
      ))}
      <Facts
        of={{
          Cordoned: node.cordon_reason,
          Labels: labelsOf(node),
          Capacity: `${cpuCount(capacity.cpu_milli)}, ${bytes(capacity.memory_bytes)} of memory`,
          Disk: `${free === undefined ? "" : `${bytes(free)} free of `}${bytes(capacity.disk_bytes)}`,
          "Shared storage": node.info.storage?.map((s) => s.name).join(", "),
          Repositories: node.info.repositories?.join(", "),
          Address: node.info.address,
          Kernel: `${features.kernel}, cgroup ${features.cgroup}`,
          CRIU: features.criu || features.not_live,
          "Live moves": liveGroupOf(node),
          ...Object.fromEntries(
            (node.exchange?.obstacles ?? []).flatMap((o) => [
              [`Not to group ${o.group}`, o.to],
              [`Not from group ${o.group}`, o.from],
            ]),
          ),
          Agent: node.info.version,
        }}
      />
    </Card>
  );
}

function LabelsDialog({ node }: { node: Node }) {
  const [base, setBase] = useState(node);
  const run = async (v: Values) => {
    const was = base.labels ?? {};
    const pairs = parseList(v("labels")).map((item) => {
      const [, key, value] = item.match(/^([^=]+)=(.+)$/) ?? [];
      if (!key || !value) throw new Error(`"${item}" is not a label. Write it as in rack=r1.`);
      return [key, value] as const;
    });
    const set = Object.fromEntries(pairs.filter(([key, value]) => was[key] !== value));
    const remove = Object.keys(was).filter((key) => !pairs.some(([kept]) => kept === key));
    if (remove.length + Object.keys(set).length > 0)
      await ok(api.PATCH("/v1/nodes/{node}/labels", { ...onNode(node.name), body: { set, remove } }));
  };
  return (
    <Dialog label="Edit labels" title={`Labels of ${node.name}`} submit="Save" opened={() => setBase(node)} run={run}>
      <Field
        label="Labels"
        name="labels"
        value={labelsOf(base)}
        hint="rack=r1, disk=ssd. Placement rules refer to them, and the label pool names its pool"
        wide
      />
    </Dialog>
  );
}
