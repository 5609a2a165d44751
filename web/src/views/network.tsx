import { useState } from "preact/hooks";
import { api, ok, onNetwork, type Schema } from "../api";
import { parseList, parseNumber } from "../format";
import { useMay, usePoll } from "../hooks";
import { containerColumn } from "../ui/columns";
import { Dialog } from "../ui/dialog";
import { Check, Field, Select } from "../ui/fields";
import type { Values } from "../ui/form";
import { Card, Facts, Heading } from "../ui/layout";
import { NodeLink } from "../ui/links";
import { notify } from "../ui/notices";
import { Alert, Pending, Warnings } from "../ui/prose";
import { Table } from "../ui/table";
import { NodeSelect } from "./choices";
import { dnsLabel, inboundLabel, type Network, problemsOf } from "./networks";

type Forward = Schema["ForwardResponse"];

const rangeEnd = (f: Forward, first = 0) => (f.last_port ? `-${first + f.last_port - (f.port ?? 0)}` : "");
const portsOf = (f: Forward) => `${f.port}${rangeEnd(f, f.port)}`;

export function NetworkView({ name }: { name: string }) {
  const { data: n, error } = usePoll(() => ok(api.GET("/v1/networks/{network}", onNetwork(name))), name, 5000);
  if (!n) return <Pending error={error} />;
  const subnet = (s: Schema["Subnet"]) =>
    [s.prefix, s.gateway && `gateway ${s.gateway}`, s.first && `pool ${s.first} to ${s.last}`].filter(Boolean).join(", ");
  return (
    <>
      <Heading title={`Network ${n.name}`}>
        <ChangeDialog n={n} />
      </Heading>
      <Alert error={error} />
      <Warnings of={problemsOf(n)} />
      <div class="columns">
        <div>
          {n.nat && <Forwards n={n} />}
          <Card title="Addresses">
            <Table<Schema["AddressLease"]>
              rows={n.leases ?? []}
              id={(l) => `${l.ctid} ${l.interface}`}
              filter="Filter addresses"
              empty="No container is in this network."
              columns={{ Container: containerColumn((l) => l), Interface: (l) => l.interface, Addresses: (l) => l.addresses?.join(", ") }}
            />
          </Card>
        </div>
        <Card title="Details">
          <Facts
            of={{
              Driver: n.driver,
              Subnets: n.subnets?.map(subnet).join("\n"),
              VLAN: n.vlan,
              Bridge: n.bridge,
              MTU: n.mtu,
              "Gateway node": n.gateway_node && <NodeLink name={n.gateway_node} />,
              NAT: n.nat && (n.nat_addresses?.join(", ") || "to an address of the gateway node"),
              "Lets in": n.nat && (n.allow_inbound === false ? "answers and forwarded ports" : "all connections"),
              DNS: n.gateway_node && (n.dns ? `NAME.${n.name}.internal` : "off"),
              "Anti-spoofing": n.allow_spoofing ? "off" : "on",
              "Only on": n.nodes?.join(", "),
              "Ready on": n.ready?.join(", ") || "no node",
            }}
          />
        </Card>
      </div>
    </>
  );
}

function ChangeDialog({ n: latest }: { n: Network }) {
  const [n, setBase] = useState(latest);
  const [nodes, nat] = [n.nodes?.join(", ") ?? "", n.nat_addresses?.join(", ") ?? ""];
  const inbound = n.allow_inbound !== false;
  const run = (v: Values) =>
    ok(
      api.PATCH("/v1/networks/{network}", {
        ...onNetwork(n.name),
        body:
          n.name === "default"
            ? { anti_spoofing: v("filter") ? "yes" : "no" }
            : {
                ...(v("nodes") !== nodes && { nodes: parseList(v("nodes")), all_nodes: !v("nodes") }),
                ...(v("nat") !== nat && { nat_addresses: parseList(v("nat") || "none") }),
                ...(!!v("dns") !== !!n.dns && { dns: !n.dns }),
                ...(n.nat && !!v("inbound") !== inbound && { allow_inbound: !inbound }),
                ...(v("node") !== (n.gateway_node ?? "") && { gateway_node: v("node"), force: !!v("force") }),
              },
      }),
    );
  return (
    <Dialog label="Change" title={`Change the network ${n.name}`} needs="admin" submit="Save" opened={() => setBase(latest)} run={run}>
      {n.name === "default" ? (
        <Check label="Anti-spoofing: a guest may use only its own addresses" name="filter" checked={!n.allow_spoofing} />
      ) : (
        <Field label="Nodes" name="nodes" value={nodes} hint="Empty: all" />
      )}
      {n.nat && <Field label="NAT addresses" name="nat" value={nat} />}
      {n.nat && <Check label={inboundLabel} name="inbound" checked={inbound} />}
      {n.gateway_node && <Check label={`${dnsLabel}, from their next start`} name="dns" checked={!!n.dns} />}
      {n.gateway_node && <NodeSelect label="Gateway node" value={n.gateway_node} first={{}} />}
      {n.gateway_node && n.gateway_problem && <Check label={`Force: I have made sure that ${n.gateway_node} is off`} name="force" />}
    </Dialog>
  );
}

function Forwards({ n }: { n: Network }) {
  const at = onNetwork(n.name);
  const { data, error } = usePoll(() => ok(api.GET("/v1/networks/{network}/forwards", at)), n.name, 5000);
  const warn = ({ warning }: { warning: string }) => void (warning && notify(`The change is stored, but not in force: ${warning}`, "bad"));
  const add = async (v: Values) => {
    const [, first = v("port"), last = "0"] = /^(\d+)\s*-\s*(\d+)$/.exec(v("port")) ?? [];
    const ports = { port: parseNumber(first), last_port: parseNumber(last), target_port: parseNumber(v("target") || "0") };
    const body = { ...ports, container: v("container") };
    warn(await ok(api.POST("/v1/networks/{network}/forwards", { ...at, body: { ...body, protocol: v.choice("protocol") } })));
  };
  const remove = (f: Forward) => (
    <Dialog
      label="Remove"
      title={`Stop forwarding port ${portsOf(f)}`}
      kind="danger"
      run={() =>
        ok(
          api.DELETE("/v1/networks/{network}/forwards/{port}", {
            params: { path: { network: n.name, port: String(f.port) }, query: { protocol: f.protocol, last_port: f.last_port } },
          }),
        ).then(warn)
      }
    >
      <p>Its connections end.</p>
    </Dialog>
  );
  return (
    <Card
      title="Forwarded ports"
      actions={
        <Dialog
          label="Forward a port"
          title="Forward a port"
          needs="admin"
          submit="Forward"
          locked={!n.nat_addresses?.length && "Give the network a NAT address first."}
          run={add}
        >
          <Field label="Port" name="port" required hint={`Or a range, as 8000-8009. On ${n.nat_addresses?.join(" and ")}`} />
          <Select label="Protocol" name="protocol" options={{ tcp: "TCP", udp: "UDP" }} />
          <Select
            label="Container"
            name="container"
            required
            options={Object.fromEntries(n.leases?.map((l) => [l.ctid, l.name || l.ctid]) ?? [])}
          />
          <Field label="Port in the container" name="target" hint="Of a range the first. Empty: the same" />
        </Dialog>
      }
    >
      <Table<Forward>
        rows={data?.forwards}
        error={error}
        id={(f) => `${f.protocol} ${f.port}`}
        empty="No port is forwarded."
        actions={useMay("admin") && remove}
        columns={{
          Port: { by: (f) => f.port ?? 0, cell: portsOf },
          Protocol: (f) => f.protocol,
          Container: containerColumn((f) => f),
          "Leads to": (f) => f.routes?.map((r) => r.target + rangeEnd(f, f.target_port)).join(", ") || "nothing: it has no address here",
        }}
      />
    </Card>
  );
}
