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
import { type Network, problemsOf } from "./networks";

type Forward = Schema["ForwardResponse"];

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
    const body = { port: parseNumber(v("port")), container: v("container"), target_port: parseNumber(v("target") || "0") };
    warn(await ok(api.POST("/v1/networks/{network}/forwards", { ...at, body: { ...body, protocol: v.choice("protocol") } })));
  };
  const remove = (f: Forward) => (
    <Dialog
      label="Remove"
      title={`Stop forwarding port ${f.port}`}
      kind="danger"
      run={() =>
        ok(
          api.DELETE("/v1/networks/{network}/forwards/{port}", {
            params: { path: { network: n.name, port: String(f.port) }, query: { protocol: f.protocol } },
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
          <Field label="Port" name="port" required hint={`On ${n.nat_addresses?.join(" and ")}`} />
          <Select label="Protocol" name="protocol" options={{ tcp: "TCP", udp: "UDP" }} />
          <Select
            label="Container"
            name="container"
            required
            options={Object.fromEntries(n.leases?.map((l) => [l.ctid, l.name || l.ctid]) ?? [])}
          />
          <Field label="Port in the container" name="target" hint="Empty: the same" />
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
          Port: (f) => f.port,
          Protocol: (f) => f.protocol,
          Container: containerColumn((f) => f),
          "Leads to": (f) => f.routes?.map((r) => r.target).join(", ") || "nothing: it has no address here",
        }}
      />
    </Card>
  );
}
