import { useState } from "preact/hooks";
import { api, type Node, ok, onID, onNode, type Schema } from "../api";
import { count, parseNumber, parseSize, roughly, time } from "../format";
import { useMay, usePoll } from "../hooks";
import type { paths } from "../schema";
import { Action } from "../ui/button";
import { bytesColumn, containerColumn, durationColumn, moveColumn } from "../ui/columns";
import { Check, Field, Select } from "../ui/fields";
import { Form, type Values } from "../ui/form";
import { Badge, Card, Heading, JobBadge, Meter, MoveMeter } from "../ui/layout";
import { TimelineLink } from "../ui/links";
import { Alert, Empty, Note, Pending, Warnings } from "../ui/prose";
import { Table } from "../ui/table";
import { CancelJob, isOpen } from "./jobs";

type Job = Schema["MaintenanceStatus"];
type Move = Schema["PlannedMove"];

const useJob = (id: string) => usePoll(async () => (id ? ok(api.GET("/v1/maintenance/{id}", onID(id))) : undefined), id, 1000);

/** The forms that plan a node's next evacuation or restore, and its latest one. */
export function Maintenance({ node }: { node: Node }) {
  const { data: job, error } = useJob(node.maintenance?.job ?? "");
  const state = node.maintenance?.state;
  const idle = useMay() && !isOpen(job) && state !== "draining" && state !== "restoring";
  return (
    <>
      <Alert error={error} />
      {idle && state && <Planner node={node.name} kind="restore" />}
      {idle && state !== "drained" && <Planner node={node.name} kind="evacuation" />}
      {job && <Progress job={job} />}
      {!idle && !node.maintenance?.job && <Empty>This node has not been evacuated.</Empty>}
    </>
  );
}

export function JobProgress({ id }: { id: string }) {
  const { data: job, error } = useJob(id);
  return job ? <Progress job={job} /> : <Pending error={error} />;
}

export const MaintenanceView = ({ id }: { id: string }) => (
  <>
    <Heading title={`Maintenance ${id}`} />
    <JobProgress id={id} />
  </>
);

/** The master's estimate assumes that all moves go on, so it means nothing while one of them waits for something. */
function outlook(job: Job): string {
  if (!isOpen(job)) return "Progress";
  if (job.paused) return "Paused";
  if (!job.in_flight?.length) return "Waiting";
  const held = job.moves?.some((m) => m.state === "pending" && m.reason);
  return job.eta && !held ? `${roughly(job.eta)} left` : "Moving";
}

function Progress({ job }: { job: Job }) {
  const control = (action: "pause" | "resume") => () => ok(api.POST(`/v1/maintenance/{id}/${action}`, { ...onID(job.id), body: {} }));
  const open = isOpen(job);
  const kind = job.kind === "evacuate" ? "Evacuation" : job.kind === "rehearse" ? "Rehearsal" : "Restore";
  const summary = `${kind} of ${job.nodes?.join(", ")}`;
  return (
    <Card
      title={kind}
      actions={
        <>
          {open && job.paused ? <Badge state="paused" /> : <JobBadge state={job.state} />}
          {open && <Action label={job.paused ? "Resume" : "Pause"} run={control(job.paused ? "resume" : "pause")} />}
          {!job.abort && !job.rolling && <CancelJob job={{ id: `maintenance/${job.id}`, state: job.state, summary }} />}
        </>
      }
    >
      <small>
        {summary}, {open ? `since ${time(job.started ?? job.created)}` : time(job.changed)}
      </small>
      {open && <Meter plain label={outlook(job)} value={job.progress} of={1} />}
      <Alert error={job.reason} diagnostic={job.diagnostic} />
      <Warnings of={job.warnings} diagnostics={job.warning_diagnostics} />
      <MoveTable job={job} />
    </Card>
  );
}

function MoveTable({ job, preview }: { job: Job; preview?: boolean }) {
  const state = (m: Move) => {
    const flight = job.in_flight?.find((f) => f.ctid === m.ctid);
    return (
      <>
        <JobBadge state={m.state} /> {m.fallback ?? (m.mode === "auto" ? `live${m.one_way ? ", one way" : ""}` : m.mode)}
        <Note text={m.reason} />
        {flight && <MoveMeter move={flight} />}
      </>
    );
  };
  const downtime = (m: Move, cost?: Schema["MoveCost"]) => (m.mode === "cold" ? undefined : cost?.downtime);
  return (
    <Table<Move>
      rows={job.moves?.toSorted((a, b) => Number(b.state === "blocked") - Number(a.state === "blocked")) ?? []}
      id={(m) => m.ctid}
      empty="No container has to move."
      actions={!preview && ((m) => <TimelineLink id={m.migration} />)}
      columns={{
        Container: containerColumn((m) => m),
        Move: moveColumn((m) => m),
        State: { by: (m) => m.state, cell: state },
        Data: bytesColumn((m) => (m.actual ?? m.estimate)?.bytes),
        "Est. downtime": durationColumn((m) => downtime(m, m.estimate)),
        ...(preview ? {} : { Downtime: durationColumn((m: Move) => downtime(m, m.actual)) }),
      }}
    />
  );
}

const fallbacks = { refuse: "Evacuate nothing", leave: "Leave it running here", restart: "Restart it elsewhere", stop: "Stop it" };
const relaxable = { "": "None", "anti-affinity": "Anti-affinity", affinity: "Affinity", constraint: "Constraints" };
const restoreModes = { "to-origin": "Bring its containers back", rebalance: "Fill it by rebalancing", skip: "Move nothing" };

export const EvacuationFields = () => (
  <>
    <Select label="If a container cannot move live" name="fallback" options={fallbacks} />
    <Select label="Rules that may be broken" name="relax" options={relaxable} />
    <Field label="Reason" name="reason" />
  </>
);

export const MoveFields = () => (
  <>
    <Field label="Downtime limit (ms)" name="downtime" hint="Empty: none" />
    <Field label="Bandwidth per second" name="bwlimit" hint="Empty: no limit. Or 50M" />
    <Check label="Slow down heavy writers" name="throttle" checked />
  </>
);

type Options = NonNullable<NonNullable<paths["/v1/rolling"]["post"]["requestBody"]>["content"]["application/json"]["options"]>;

export const maintenanceOptions = (v: Values): Options => ({
  fallback: v.choice("fallback"),
  relax: v.all("relax").filter(Boolean) as Options["relax"],
  reason: v("reason"),
  max_downtime_ns: parseNumber(v("downtime") || "0", 1e6),
  bwlimit: parseSize(v("bwlimit") || "0"),
  no_throttle: !v("throttle"),
});

function Planner({ node, kind }: { node: string; kind: "evacuation" | "restore" }) {
  const [preview, setPreview] = useState<{ plan: Job; values: Values }>();
  const send = (v: Values, dry_run: boolean) => {
    const options = maintenanceOptions(v);
    return kind === "restore"
      ? ok(api.POST("/v1/nodes/{node}/restore", { ...onNode(node), body: { options, dry_run, mode: v.choice("mode") } }))
      : ok(api.POST("/v1/nodes/{node}/evacuate", { ...onNode(node), body: { options, dry_run } }));
  };
  const blocked = preview?.plan.moves?.filter((m) => m.state === "blocked").length ?? 0;
  const why = blocked > 0 && `Blocked by ${count(blocked, "container")}. Remove the cause, or choose what happens if one cannot move live.`;
  return (
    <Card title={kind === "restore" ? "Return to service" : "Evacuate"}>
      <div onInput={() => setPreview(undefined)}>
        <Form submit={`Preview ${kind}`} run={async (values) => setPreview({ values, plan: await send(values, true) })}>
          {kind === "restore" ? <Select label="Containers" name="mode" options={restoreModes} /> : <EvacuationFields />}
          <MoveFields />
        </Form>
      </div>
      {preview && (
        <>
          <Alert error={why || preview.plan.reason} />
          <Warnings of={preview.plan.warnings} diagnostics={preview.plan.warning_diagnostics} />
          <MoveTable job={preview.plan} preview />
          <div class="actions">
            <Action
              label={`Start ${kind}`}
              kind="primary"
              locked={why}
              run={() => send(preview.values, false).then(() => setPreview(undefined))}
            />
          </div>
        </>
      )}
    </Card>
  );
}
