import { api, ok, onNetwork, type Schema } from "../api";
import { count, parseList, parseNumber } from "../format";
import { go, useMay, usePoll } from "../hooks";
import { Dialog } from "../ui/dialog";
import { Check, Field, More, Select } from "../ui/fields";
import { useValues, type Values } from "../ui/form";
import { Badge, Card, Heading } from "../ui/layout";
import { NetworkLink } from "../ui/links";
import { Note } from "../ui/prose";
import { Table } from "../ui/table";

export type Network = Schema["NetworkStatus"];

export const problemsOf = (n: Network) => [
  ...Object.entries(n.problems ?? {}).map(([node, why]) => `${node}: ${why}`),
  ...(n.gateway_problem ? [n.gateway_problem] : []),
  ...(n.dns_problem ? [n.dns_problem] : []),
];

async function create(v: Values) {
  const [first, last] = v("range").split(/\s*-\s*/);
  const subnets = parseList(v("subnets")).map((prefix, i) =>
    i > 0 ? { prefix } : { prefix, gateway: v("gateway") || undefined, first: first || undefined, last },
  );
  if (subnets.length === 0 && (first || v("gateway"))) throw new Error("A gateway or an address range needs a subnet.");
  const spec: Schema["NetworkDefInput"] = {
    driver: v.choice("driver"),
    subnets,
    vlan: parseNumber(v("vlan") || "0"),
    mtu: parseNumber(v("mtu") || "0"),
    nat: !!v("nat"),
    nat_addresses: parseList(v("nat_addresses")),
    ...(v("nat") && !v("dns") && { dns: false }),
    ...(v("inbound") && { allow_inbound: true }),
    nodes: parseList(v("nodes")),
    allow_spoofing: !v("filter"),
  };
  go(`networks/${(await ok(api.POST("/v1/networks", { body: { name: v("name"), spec } }))).name}`);
}

export const dnsLabel = "DNS: containers find each other by name";
export const inboundLabel = "Allow inbound: let in more than answers and forwarded ports";

function DriverFields() {
  const v = useValues();
  if (v("driver") === "bridged") return <Field label="VLAN" name="vlan" hint="Empty: untagged" />;
  if (v("driver") !== "vxlan") return null;
  return (
    <>
      <Check label="NAT: containers reach the outside through a gateway node" name="nat" />
      {v("nat") && (
        <Field label="NAT addresses" name="nat_addresses" hint="A spare address of the nodes' LAN. Forwarded ports need one" wide />
      )}
      {v("nat") && <Check label={dnsLabel} name="dns" checked />}
      {v("nat") && <Check label={inboundLabel} name="inbound" />}
    </>
  );
}

const drivers = { vxlan: "VXLAN: a private overlay", bridged: "Bridged: on the nodes' LAN", routed: "Routed: through each node" };

function Orders({ n, usual }: { n: Network; usual: boolean }) {
  const kept =
    n.name === "default"
      ? "The nodes' own bridge cannot be removed."
      : usual
        ? "New containers join it. Choose another for them first."
        : n.containers > 0 && "Containers are in it.";
  return (
    <>
      <Dialog
        label="Make default"
        title={`Put new containers into ${n.name}`}
        locked={usual && "New containers join it already."}
        run={() => ok(api.PUT("/v1/default-network", { body: { network: n.name } }))}
      >
        <p>Existing containers stay in their networks.</p>
      </Dialog>
      <Dialog
        label="Remove"
        title={`Remove the network ${n.name}`}
        kind="danger"
        locked={kept}
        run={() => ok(api.DELETE("/v1/networks/{network}", onNetwork(n.name)))}
      >
        <p>The nodes take its devices down.</p>
      </Dialog>
    </>
  );
}

export function NetworksView() {
  const { data, error } = usePoll(() => Promise.all([ok(api.GET("/v1/networks")), ok(api.GET("/v1/default-network"))]), "", 5000);
  const usual = data?.[1].network;
  return (
    <>
      <Heading title="Networks">
        <Dialog label="New network" title="New network" kind="primary" needs="admin" submit="Create" run={create}>
          <Field label="Name" name="name" required />
          <Select label="Driver" name="driver" options={drivers} />
          <Field label="Subnets" name="subnets" hint="10.50.0.0/24, fd00:50::/64" wide />
          <DriverFields />
          <More>
            <Field label="Gateway" name="gateway" hint="In the first subnet" />
            <Field label="Address range" name="range" hint="For containers: 10.50.0.100-10.50.0.199" />
            <Field label="Nodes" name="nodes" hint="Empty: all" />
            <Field label="MTU" name="mtu" hint="Empty: what fits the nodes" />
            <Check label="Anti-spoofing: a guest may use only its own addresses" name="filter" checked />
          </More>
        </Dialog>
      </Heading>
      <Card title="All networks">
        <Table<Network>
          rows={data?.[0].networks}
          error={error}
          id={(n) => n.name}
          filter="Filter networks"
          empty="There is no network."
          actions={useMay("admin") && ((n) => <Orders n={n} usual={n.name === usual} />)}
          columns={{
            Name: {
              by: (n) => n.name,
              cell: (n) => [
                <NetworkLink key="name" name={n.name} />,
                " ",
                <Badge key="usual" state={n.name === usual && "for new containers"} tone="busy" />,
              ],
            },
            Driver: (n) => n.driver,
            Subnets: (n) => n.subnets?.map((s) => s.prefix).join(", "),
            Containers: (n) => n.containers,
            "Ready on": {
              by: (n) => n.ready?.length ?? 0,
              cell: (n) => [count(n.ready?.length ?? 0, "node"), <Note key="why" text={problemsOf(n)[0]} />],
            },
          }}
        />
      </Card>
    </>
  );
}
