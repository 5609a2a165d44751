import type { Container, Schema } from "../api";
import { title } from "../format";
import { optionsOf, Select } from "../ui/fields";
import { Card, Facts } from "../ui/layout";
import { ApplicationCard, RootCard } from "./application";
import { NetworkSelect } from "./choices";
import { EditDialog, factsOf, flag, lines, list, type Setting } from "./editor";
import { LoginsDialog } from "./logins";
import { droppedText } from "./securitygroups";

function rename(name: string) {
  if (!name) throw new Error("A name cannot be taken away. Give another one.");
  return { rename: name };
}

const general: Setting[] = [
  { label: "Name", show: (c) => c.name ?? "", read: rename },
  { label: "Host name", show: (c) => c.spec.hostname ?? "", read: (hostname) => ({ hostname }) },
  list(
    "Tags",
    "web, prod",
    (c) => c.spec.tags,
    (tags) => ({ tags }),
  ),
  { label: "Description", show: (c) => c.spec.description ?? "", read: (description) => ({ description }), field: lines },
  flag(
    "Starts with its node",
    (c) => c.spec.onboot,
    (onboot) => ({ onboot }),
  ),
  {
    label: "Restart",
    hint: "When its init ends. auto: on-failure with high availability, and else no",
    show: (c) => c.spec.restart ?? "auto",
    read: (policy) => ({ restart: (policy === "auto" ? "" : policy) as Schema["SpecInput"]["restart"] }),
    field: (p) => <Select {...p} options={optionsOf(["auto", "no", "on-failure", "always"])} />,
  },
  flag(
    "Protected",
    (c) => c.spec.protect,
    (protect) => ({ protect }),
  ),
];

const network: Setting[] = [
  {
    label: "Network",
    name: "network",
    show: (c) => c.spec.net.network || "default",
    read: (name) => ({ net: { network: name === "default" ? "" : name, bridge: "" } }),
    field: (p) => <NetworkSelect value={p.value} />,
  },
  list(
    "Addresses",
    "10.0.0.5/24, auto or dhcp",
    (c) => c.spec.net.addresses,
    (addresses) => ({ net: { addresses } }),
  ),
  {
    label: "Gateway",
    hint: "Empty: that of the network",
    show: (c) => c.spec.net.gateway ?? "",
    read: (gateway) => ({ net: { gateway } }),
  },
  list(
    "Name servers",
    "Empty: those of the node",
    (c) => c.spec.net.nameserver,
    (nameserver) => ({ net: { nameserver } }),
  ),
  list(
    "Security groups",
    "Empty: no firewall",
    (c) => c.spec.net.security_groups,
    (security_groups) => ({ net: { security_groups } }),
  ),
];

const rules: Setting[] = [
  {
    label: "Pool",
    hint: "Only nodes with this value of the label pool",
    show: (c) => c.spec.rules?.pool ?? "",
    read: (pool) => ({ rules: { pool } }),
  },
  list(
    "Constraints",
    "On the nodes' labels: disk=ssd, rack!=r1",
    (c) => c.spec.rules?.constraints,
    (constraints) => ({ rules: { constraints } }),
  ),
  list(
    "Preferences",
    "Constraints that need not hold",
    (c) => c.spec.rules?.prefer,
    (prefer) => ({ rules: { prefer } }),
  ),
  list(
    "Affinity groups",
    "Members stay together: shop, or shop@rack",
    (c) => c.spec.rules?.affinity,
    (affinity) => ({ rules: { affinity } }),
  ),
  list(
    "Anti-affinity groups",
    "Members stay apart",
    (c) => c.spec.rules?.anti_affinity,
    (anti_affinity) => ({ rules: { anti_affinity } }),
  ),
  list(
    "Spread groups",
    "Members are spread where possible",
    (c) => c.spec.rules?.spread,
    (spread) => ({ rules: { spread } }),
  ),
  flag(
    "Rebalancing may move it",
    (c) => !c.spec.no_rebalance,
    (on) => ({ no_rebalance: !on }),
  ),
];

export function describeRules(r: Schema["Rules"] = {}): string {
  const groups = (how: string, names?: string[] | null) => names?.map((name) => `${how} ${name}`) ?? [];
  return [
    ...groups("pool", r.pool ? [r.pool] : []),
    ...(r.constraints ?? []),
    ...groups("prefers", r.prefer),
    ...groups("together with", r.affinity),
    ...groups("apart from", r.anti_affinity),
    ...groups("spread as", r.spread),
  ].join(", ");
}

export const Settings = ({ c }: { c: Container }) => (
  <div class="halves">
    <Card
      title="General"
      actions={
        <>
          <LoginsDialog c={c} />
          <EditDialog c={c} title={`Settings of ${title(c)}`} settings={general} />
        </>
      }
    >
      <Facts of={factsOf(c, general)} />
    </Card>
    <Card title="Networking" actions={<EditDialog c={c} title={`Network of ${title(c)}`} settings={network} />}>
      <Facts
        of={{
          ...factsOf(c, network),
          Bridge: c.spec.net.bridge,
          "MAC address": c.spec.net.mac,
          "Dropped packets": droppedText(c.usage?.dropped),
          ...Object.fromEntries(
            c.spec.net.interfaces?.map((f) => [f.name, [f.network || "default", ...(f.addresses ?? [])].join(", ")]) ?? [],
          ),
        }}
      />
    </Card>
    <Card title="Placement" actions={<EditDialog c={c} title={`Placement rules of ${title(c)}`} settings={rules} />}>
      <Facts of={factsOf(c, rules)} />
    </Card>
    {c.spec.application && <ApplicationCard c={c} />}
    <RootCard c={c} />
  </div>
);
