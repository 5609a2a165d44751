import { api, type Container, type Migration, ok, onContainer } from "../api";
import { Alert, Badge, Card, Empty, Facts, Heading, NodeLink, Pending, TimelineLink, Warnings } from "../components";
import { bytes, cpus, parseNumber, parseSize, time } from "../format";
import { Action, Check, Dialog, Field, Select, type Values } from "../forms";
import { go, useOperator, usePoll } from "../hooks";
import { stateOf } from "./containers";
import { Limits } from "./limits";
import { MigrationList } from "./migrations";
import { Snapshots } from "./snapshots";
import { Terminal } from "./terminal";
import { Usage } from "./usage";

type Props = { c: Container };

const tabs = [
  { path: "", title: "Usage", view: Summary },
  { path: "limits", title: "Limits", view: Limits },
  { path: "snapshots", title: "Snapshots", view: Snapshots },
  { path: "migrations", title: "Migrations", view: ({ c }: Props) => <MigrationList container={c.ctid} /> },
  { path: "console", title: "Console log", view: ConsoleLog, operator: true },
  { path: "terminal", title: "Terminal", view: Terminal, operator: true },
];

export function ContainerView({ id, tab }: { id: string; tab: string }) {
  const { data: c, error } = usePoll(() => ok(api.GET("/v1/containers/{container}", onContainer(id))), id);
  const operator = useOperator();
  if (!c) return <Pending error={error} />;
  const allowed = tabs.filter((t) => operator || !t.operator);
  const View = allowed.find((t) => t.path === tab)?.view ?? Summary;
  return (
    <>
      <Heading title={c.name || `Container ${c.ctid}`} badges={<Badge state={stateOf(c)} />}>
        <TimelineLink id={c.migration} />
        <Orders c={c} />
      </Heading>
      <Alert error={error ?? c.reason} />
      <Alert error={c.task?.error && `The last ${c.task.kind} failed: ${c.task.error}`} />
      <Warnings of={c.task?.warning ? [c.task.warning] : []} />
      <nav class="tabs">
        {allowed.map((t) => (
          <a key={t.path} href={`#/containers/${id}/${t.path}`} aria-current={t.view === View ? "page" : undefined}>
            {t.title}
          </a>
        ))}
      </nav>
      <View c={c} />
    </>
  );
}

function Orders({ c }: Props) {
  const at = onContainer(c.ctid);
  const title = c.name || c.ctid;
  const busy = !!c.migration || !!c.task?.open || ["creating", "destroying", "failed"].includes(c.state);
  const migrate = async (v: Values) => {
    const limits = { max_downtime_ns: parseNumber(v("downtime") || "0", 1e6), bwlimit: parseSize(v("bwlimit") || "0") };
    const mode = v("mode") as Migration["mode"];
    const m = await ok(
      api.POST("/v1/containers/{container}/migrate", {
        ...at,
        body: { to: v("to"), mode, close_sessions: !!v("close"), throttle: !!v("throttle"), ...limits },
      }),
    );
    go(`migrations/${m.id}`);
  };
  const destroy = async (v: Values) => {
    if (v("confirm") !== title) throw new Error(`Type ${title} to confirm.`);
    await ok(api.DELETE("/v1/containers/{container}", at));
    go("containers");
  };
  const running = c.state === "running";
  return (
    <>
      {running ? (
        <Dialog
          label="Stop"
          title={`Stop ${title}`}
          submit="Stop"
          disabled={busy}
          run={(v) => ok(api.POST("/v1/containers/{container}/stop", { ...at, body: { force: !!v("force") } }))}
        >
          <Check label="Kill it without a shutdown" name="force" />
        </Dialog>
      ) : (
        <Action
          label="Start"
          kind="primary"
          disabled={busy}
          run={() => ok(api.POST("/v1/containers/{container}/start", { ...at, body: {} }))}
        />
      )}
      {running && (
        <Action label="Suspend" disabled={busy} run={() => ok(api.POST("/v1/containers/{container}/suspend", { ...at, body: {} }))} />
      )}
      <Dialog label="Migrate" title={`Migrate ${title} from ${c.node}`} submit="Migrate" disabled={busy} run={migrate}>
        {running && <Blockers c={c} />}
        <Field label="To node" name="to" hint="chosen by the scheduler" />
        <Select label="Mode" name="mode" options={running ? modes : { cold: "Copy its files" }} />
        {running && <Field label="Downtime limit (ms)" name="downtime" hint="none" />}
        <Field label="Bandwidth per second" name="bwlimit" hint="no limit, or 50M" />
        {running && <Check label="Slow it down if it writes too fast" name="throttle" checked />}
        {running && <Check label="Close open terminals" name="close" />}
      </Dialog>
      <Dialog
        label="Destroy"
        title={`Destroy ${title} and its files`}
        kind="danger"
        submit="Destroy"
        disabled={running || !!c.migration}
        run={destroy}
      >
        <Field label={`Type ${title} to confirm`} name="confirm" />
      </Dialog>
    </>
  );
}

const modes = {
  auto: "Live",
  precopy: "Live, pre-copy",
  stopcopy: "Live, stop and copy",
  postcopy: "Live, post-copy",
  restart: "Restart it there",
};

function Blockers({ c }: Props) {
  const { data, error } = usePoll(() => ok(api.GET("/v1/containers/{container}/check", onContainer(c.ctid))), c.ctid, 10000);
  return (
    <Warnings
      of={error ? [error.message] : data?.items?.map((b) => `${b.pid ? `Process ${b.pid} (${b.command}) ` : ""}${b.reason}: ${b.remedy}`)}
    />
  );
}

function Summary({ c }: Props) {
  const { resources } = c.spec;
  return (
    <div class="columns">
      <Usage c={c} />
      <div>
        <Card title="Details">
          <Facts
            of={{
              CTID: c.ctid,
              Node: <NodeLink name={c.node} />,
              Template: c.spec.template,
              "Host name": c.spec.hostname,
              Addresses: c.spec.net.addresses?.join(", "),
              CPUs: cpus(resources.cpu_milli),
              Memory: `${c.usage ? bytes(c.usage.memory_bytes) : "–"} of ${bytes(resources.memory_bytes)}`,
              Disk: `${c.usage ? bytes(c.usage.disk_bytes) : "–"} of ${bytes(resources.disk_bytes)}`,
              Processes: c.usage?.pids,
              Storage: c.spec.storage,
              Failover: c.spec.ha && "yes",
              Privileged: c.spec.privileged && "yes",
              Created: time(c.created),
            }}
          />
        </Card>
      </div>
    </div>
  );
}

// biome-ignore lint/suspicious/noControlCharactersInRegex: these are a terminal's colour and cursor codes
const escapes = /\x1b\[[0-9;?]*[ -/]*[@-~]|\r/g;

function ConsoleLog({ c }: Props) {
  const params = { path: { container: c.ctid }, query: { max_bytes: 65536 } };
  const { data, error } = usePoll(() => ok(api.GET("/v1/containers/{container}/console", { params })), c.ctid);
  if (!data) return <Pending error={error} />;
  return (
    <Card title="Console log">
      <Alert error={error} />
      {data.data ? (
        <div class="console">
          <pre>{data.data.replace(escapes, "")}</pre>
        </div>
      ) : (
        <Empty>The container has written nothing to its console.</Empty>
      )}
    </Card>
  );
}
