import { useState } from "preact/hooks";
import { api, ok, onID, onNode, type Schema } from "../api";
import { Alert, Badge, Card, ContainerLink, Meter, MoveMeter, Path, Table, TimelineLink, Warnings } from "../components";
import { bytes, count, duration, parseNumber, parseSize } from "../format";
import { Action, Check, Field, Form, Select, type Values } from "../forms";
import { useOperator, usePoll } from "../hooks";

type Job = Schema["MaintenanceStatus"];
type Node = Schema["NodeResponse"];

const isOpen = (job?: Job) => job?.state === "running" || job?.state === "queued";

/** A node's latest evacuation or restore, and the forms that plan the next. */
export function Maintenance({ node }: { node: Node }) {
  const id = node.maintenance?.job ?? "";
  const { data: job, error } = usePoll(async () => (id ? ok(api.GET("/v1/maintenance/{id}", onID(id))) : undefined), id, 1000);
  const state = node.maintenance?.state;
  const idle = useOperator() && !isOpen(job) && state !== "draining" && state !== "restoring";
  return (
    <>
      <Alert error={error} />
      {job && <Progress job={job} />}
      {idle && state && <Planner node={node.name} kind="restore" />}
      {idle && state !== "drained" && <Planner node={node.name} kind="evacuation" />}
    </>
  );
}

function Progress({ job }: { job: Job }) {
  const control = (action: "pause" | "resume" | "cancel") => () =>
    ok(api.POST(`/v1/maintenance/{id}/${action}`, { ...onID(job.id), body: {} }));
  const open = isOpen(job);
  return (
    <Card
      title={{ evacuate: "Evacuation", rehearse: "Rehearsal", restore: "Restore" }[job.kind]}
      actions={
        <>
          <Badge state={open && job.paused ? "paused" : job.state} tone={open && !job.paused ? "busy" : undefined} />
          {open && <Action label={job.paused ? "Resume" : "Pause"} run={control(job.paused ? "resume" : "pause")} />}
          {open && <Action label="Cancel" kind="danger" disabled={!!job.abort} run={control("cancel")} />}
        </>
      }
    >
      <Meter plain label={job.eta ? `${duration(job.eta)} left` : "Progress"} value={job.progress} of={1} />
      <Alert error={job.reason} />
      <Warnings of={job.warnings} />
      <MoveTable job={job} />
    </Card>
  );
}

function MoveTable({ job, preview }: { job: Job; preview?: boolean }) {
  const progress = (m: Schema["PlannedMove"]) => {
    const flight = job.in_flight?.find((f) => f.ctid === m.ctid);
    return flight && <MoveMeter move={flight} />;
  };
  return (
    <Table<Schema["PlannedMove"]>
      rows={job.moves?.toSorted((a, b) => Number(b.state === "blocked") - Number(a.state === "blocked"))}
      id={(m) => m.ctid}
      empty="No container has to move."
      columns={{
        Container: (m) => <ContainerLink of={m} />,
        Move: (m) => <Path from={m.from} to={m.to} />,
        State: (m) => (
          <>
            <Badge state={m.state} tone={m.state === "running" ? "busy" : undefined} />{" "}
            {m.fallback ?? (m.mode === "auto" ? "live" : m.mode)}
            {m.reason && <small>{m.reason}</small>}
            {progress(m)}
          </>
        ),
        Data: (m) => m.estimate && bytes((m.actual ?? m.estimate).bytes),
        "Est. downtime": (m) => m.estimate && duration(m.estimate.downtime),
        ...(preview ? {} : { Downtime: (m) => m.actual && duration(m.actual.downtime), "": (m) => <TimelineLink id={m.migration} /> }),
      }}
    />
  );
}

const fallbacks = { refuse: "Do not start", leave: "Leave it running here", restart: "Restart it elsewhere", stop: "Stop it" };
const restoreModes = { "to-origin": "Bring its containers back", rebalance: "Fill it by rebalancing", skip: "Move nothing" };

function Planner({ node, kind }: { node: string; kind: "evacuation" | "restore" }) {
  const [preview, setPreview] = useState<{ plan: Job; values: Values }>();
  const send = (v: Values, dry_run: boolean) => {
    const options = {
      fallback: v("fallback") as Job["options"]["fallback"],
      reason: v("reason"),
      max_downtime_ns: parseNumber(v("downtime") || "0", 1e6),
      bwlimit: parseSize(v("bwlimit") || "0"),
      no_throttle: !v("throttle"),
    };
    const mode = v("mode") as keyof typeof restoreModes;
    return kind === "restore"
      ? ok(api.POST("/v1/nodes/{node}/restore", { ...onNode(node), body: { options, dry_run, mode } }))
      : ok(api.POST("/v1/nodes/{node}/evacuate", { ...onNode(node), body: { options, dry_run } }));
  };
  const blocked = preview?.plan.moves?.filter((m) => m.state === "blocked").length ?? 0;
  return (
    <Card title={kind === "restore" ? "Return to service" : "Evacuate"}>
      <div onInput={() => setPreview(undefined)}>
        <Form submit={`Preview ${kind}`} run={async (values) => setPreview({ values, plan: await send(values, true) })}>
          {kind === "restore" ? (
            <Select label="Containers" name="mode" options={restoreModes} />
          ) : (
            <Select label="If one cannot move live" name="fallback" options={fallbacks} />
          )}
          <Field label="Downtime limit (ms)" name="downtime" hint="none" />
          <Field label="Bandwidth per second" name="bwlimit" hint="no limit, or 50M" />
          {kind === "evacuation" && <Field label="Reason" name="reason" />}
          <Check label="Slow down heavy writers" name="throttle" checked />
        </Form>
      </div>
      {preview && (
        <>
          <Alert
            error={blocked ? `Blocked by ${count(blocked, "container")}. Remove the cause, or choose a fallback.` : preview.plan.reason}
          />
          <Warnings of={preview.plan.warnings} />
          <MoveTable job={preview.plan} preview />
          <div class="actions">
            <Action
              label={`Start ${kind}`}
              kind="primary"
              disabled={blocked > 0}
              run={() => send(preview.values, false).then(() => setPreview(undefined))}
            />
          </div>
        </>
      )}
    </Card>
  );
}
