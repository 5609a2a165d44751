import { api, ok, onNode } from "../api";
import { Alert, Badge, Card, Facts, Heading, Meter, Pending } from "../components";
import { bytes, cpus } from "../format";
import { Action, Dialog, Field } from "../forms";
import { usePoll } from "../hooks";
import { ContainerList } from "./containers";
import { CreateDialog } from "./create";
import { Maintenance } from "./maintenance";

export function NodeView({ name }: { name: string }) {
  const { data: node, error } = usePoll(() => ok(api.GET("/v1/nodes/{node}", onNode(name))), name);
  if (!node) return <Pending error={error} />;
  const { capacity, features } = node.info;
  const load = node.live?.load;
  const memory = load?.memory_bytes ?? node.live?.used?.memory_bytes;
  const labels = Object.entries(node.labels ?? {}).map(([key, value]) => `${key}=${value}`);
  return (
    <>
      <Heading
        title={`Node ${node.name}`}
        badges={[node.state, node.maintenance?.state || (node.cordoned && "cordoned")].map((s) => <Badge key={s} state={s} />)}
      >
        {node.cordoned ? (
          <Action
            label="Uncordon"
            disabled={!!node.maintenance?.state}
            run={() => ok(api.POST("/v1/nodes/{node}/uncordon", { ...onNode(name), body: {} }))}
          />
        ) : (
          <Dialog
            label="Cordon"
            title={`Place nothing new on ${name}`}
            submit="Cordon"
            run={(v) => ok(api.POST("/v1/nodes/{node}/cordon", { ...onNode(name), body: { reason: v("reason") } }))}
          >
            <Field label="Reason" name="reason" />
          </Dialog>
        )}
      </Heading>
      <Alert error={error} />
      <div class="columns">
        <div>
          <Maintenance node={node} />
          <ContainerList node={name} actions={!node.cordoned && <CreateDialog on={name} />} />
        </div>
        <div>
          <Card title="Host">
            <Meter label="CPU" value={load?.cpu_milli ?? 0} of={capacity.cpu_milli} text={load ? undefined : "–"} />
            <Meter label="Memory" value={memory ?? 0} of={capacity.memory_bytes} text={memory === undefined ? "–" : undefined} />
            <Facts
              of={{
                Cordoned: node.cordon_reason,
                Labels: labels.join(", "),
                Capacity: `${cpus(capacity.cpu_milli)} CPUs, ${bytes(capacity.memory_bytes)} memory, ${bytes(capacity.disk_bytes)} disk`,
                Network: load && `${bytes(load.net_bps)}/s`,
                "Disk I/O": load && `${bytes(load.disk_bps)}/s`,
                Address: node.info.address,
                Kernel: `${features.kernel}, cgroup ${features.cgroup}`,
                CRIU: features.criu || features.not_live,
                Agent: node.info.version,
              }}
            />
          </Card>
        </div>
      </div>
    </>
  );
}
