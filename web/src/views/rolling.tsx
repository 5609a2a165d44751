// Rolling maintenance. The masters drain and restore the nodes; the job's runner, here a person, does the work on each.
import { api, ok, onID, onNode, orNull, type Schema } from "../api";
import { parseDuration, parseList, parseNumber, time } from "../format";
import { go, usePoll } from "../hooks";
import { Action } from "../ui/button";
import { nodeColumn } from "../ui/columns";
import { Dialog } from "../ui/dialog";
import { Check, Field, More } from "../ui/fields";
import type { Values } from "../ui/form";
import { Badge, Card, Facts, Heading, JobBadge } from "../ui/layout";
import { Alert, Banner, Empty, Pending, Warnings } from "../ui/prose";
import { Table } from "../ui/table";
import { Drained } from "./drained";
import { CancelJob, isOpen } from "./jobs";
import { EvacuationFields, JobProgress, MoveFields, maintenanceOptions } from "./maintenance";

type Job = Schema["Rolling"];
type Stop = Schema["RollingNode"];

/** A job's runner is the idempotency key of its start or last resume. Those of this browser share a prefix, which outlasts a reload. */
function runnerPrefix(): string {
  const prefix = localStorage.getItem("runner") ?? `web-${crypto.randomUUID().slice(0, 8)}-`;
  localStorage.setItem("runner", prefix);
  return prefix;
}

const asRunner = () => ({ headers: { "Idempotency-Key": runnerPrefix() + crypto.randomUUID() } });

async function begin(v: Values) {
  const body = {
    nodes: parseList(v("nodes")),
    options: maintenanceOptions(v),
    max_unavailable: parseNumber(v("batch")),
    min_healthy_ns: parseDuration(v("healthy")),
    wait_reboot: !!v("reboot"),
    rebalance: !!v("rebalance"),
    window: v("window"),
    utc_offset_seconds: -60 * new Date().getTimezoneOffset(),
  };
  go(`rolling/${(await ok(api.POST("/v1/rolling", { ...asRunner(), body }))).id}`);
}

export const StartRolling = ({ label, nodes, locked }: { label: string; nodes?: string[]; locked?: string | false }) => (
  <Dialog
    label={label}
    title="Start rolling maintenance"
    kind="primary"
    submit="Start"
    locked={locked || (nodes?.length === 0 && "Select nodes first.")}
    run={begin}
  >
    <p>Each node in turn is drained, waits for your work, and returns to service. The first evacuation begins at once.</p>
    <Field label="Nodes" name="nodes" value={nodes?.join(", ")} hint="In order: n1, n2, n3" required wide />
    <EvacuationFields />
    <Check label="Each node must have rebooted before it returns" name="reboot" />
    <Check label="Even out the cluster afterwards" name="rebalance" />
    <More>
      <Field label="Nodes at a time" name="batch" value="1" />
      <Field label="Healthy for" name="healthy" value="15s" hint="Before a node returns" />
      <Field label="Window" name="window" hint="Empty: any time. Or 01:00-05:00, in your time zone" />
      <MoveFields />
    </More>
  </Dialog>
);

const stages: Record<string, [text: string, tone: string]> = {
  pending: ["waits its turn", "idle"],
  evacuating: ["being drained", "busy"],
  ready: ["waits for you", "warn"],
  executing: ["being worked on", "warn"],
  checking: ["health check", "busy"],
  restoring: ["returning", "busy"],
  done: ["back in service", "good"],
};

export function RollingView({ id }: { id: string }) {
  const { data: job, error } = usePoll(() => orNull(ok(id ? api.GET("/v1/rolling/{id}", onID(id)) : api.GET("/v1/rolling"))), id, 1000);
  return (
    <>
      <Heading title="Rolling maintenance" badges={job && <JobBadge state={job.state} />}>
        {job && <CancelJob job={{ id: `rolling/${job.id}`, state: job.state, summary: "Rolling maintenance" }} />}
        {job?.state === "failed" && (
          <Dialog label="Give up" title="Give this job up" kind="danger" run={() => control(job, { action: "cancel" })}>
            <p>It can no longer be resumed. Nodes that are out of service stay so, until you return them to service.</p>
          </Dialog>
        )}
        <StartRolling label="New rolling maintenance" locked={isOpen(job ?? undefined) && "One is running already."} />
      </Heading>
      {job === undefined ? <Pending error={error} /> : <Alert error={error} />}
      {job === null && (
        <Empty>
          {id
            ? "There is no such job."
            : "There has been none. It takes nodes out of service one after the other, without stopping their containers."}
        </Empty>
      )}
      {job && <Course job={job} stale={!!error} />}
    </>
  );
}

const control = (job: Job, body: { action: "begin" | "end" | "resume" | "cancel"; node?: string; error?: string }) =>
  ok(api.POST("/v1/rolling/{id}", { ...onID(job.id), ...asRunner(), body: { ...body, runner: job.runner } }));

function Course({ job, stale }: { job: Job; stale: boolean }) {
  const nodes = job.nodes ?? [];
  const mine = job.runner.startsWith(runnerPrefix());
  const at = (...names: string[]) => (isOpen(job) && !stale ? nodes.filter((n) => names.includes(n.stage)) : []);
  const resume = (label: string) => (
    <Dialog label={label} title={`${label} in this browser`} run={() => control(job, { action: "resume" })}>
      <p>
        Whoever has run it so far can no longer report. Work on a node that was not reported as done is asked for again, so make sure that
        none is in progress.
      </p>
    </Dialog>
  );
  return (
    <>
      {job.state === "failed" ? <Alert error={job.reason} diagnostic={job.diagnostic} /> : <Warnings of={[job.reason]} />}
      {job.state === "failed" && (
        <Banner tone="warn" actions={resume("Resume")}>
          The job has stopped. Remove the cause, then resume it.
        </Banner>
      )}
      {isOpen(job) && !mine && (
        <Banner tone="busy" actions={resume("Take over")}>
          Another browser or a command line runs this job.
        </Banner>
      )}
      {mine && at("ready", "executing").map((n) => <Turn key={n.name} job={job} node={n} />)}
      <Card title="Nodes in turn">
        <Table<Stop>
          rows={nodes}
          id={(n) => n.name}
          empty=""
          columns={{
            Node: nodeColumn((n) => n.name),
            Stage: {
              cell: (n) =>
                isOpen(job) || n.stage === "done" ? (
                  <Badge state={stages[n.stage]?.[0] ?? n.stage} tone={stages[n.stage]?.[1]} />
                ) : n.stage === "pending" ? (
                  <Badge state="not begun" />
                ) : (
                  <Badge state="not finished" tone="warn" />
                ),
            },
          }}
        />
        <Facts of={{ Started: time(job.created), Reason: job.options.reason, Reboot: job.wait_reboot && "required" }} />
      </Card>
      {[...new Set(at("evacuating").flatMap((n) => n.evacuation ?? []))].map((id) => (
        <JobProgress key={id} id={id} />
      ))}
    </>
  );
}

/** Only the masters' consent to `begin`, which checks the quorum again, makes it safe to take the node down. */
function Turn({ job, node: { name, stage } }: { job: Job; node: Stop }) {
  const { data: node, error } = usePoll(() => ok(api.GET("/v1/nodes/{node}", onNode(name))), name);
  if (stage === "ready")
    return (
      <Banner
        tone="warn"
        actions={<Action label={`Begin work on ${name}`} kind="primary" run={() => control(job, { action: "begin", node: name })} />}
      >
        {name} is drained. Before you touch it, begin the work here: the masters then check that they can do without it.
      </Banner>
    );
  const drained = !error && node?.maintenance?.state === "drained";
  const actions = (
    <>
      <Dialog
        label="The work failed"
        title={`The work on ${name} has failed`}
        kind="danger"
        submit="Stop the job"
        run={(v) => control(job, { action: "end", node: name, error: v("why") || "no reason was given" })}
      >
        <p>The job stops, and {name} stays out of service until you resume it.</p>
        <Field label="What went wrong" name="why" wide />
      </Dialog>
      <Dialog
        label={`${name} is done`}
        title={`The work on ${name} is done`}
        kind="primary"
        submit="Go on"
        run={() => control(job, { action: "end", node: name })}
      >
        <p>It returns to service as soon as it is healthy, and the next node is drained.</p>
      </Dialog>
    </>
  );
  if (drained) return <Drained name={name} safe={`${name} is safe to power off. Do your work on it now.`} actions={actions} />;
  return (
    <Banner tone="warn" actions={actions}>
      {name} is not known to be drained. Do not power it off.
    </Banner>
  );
}
