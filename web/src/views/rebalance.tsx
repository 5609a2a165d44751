import { useState } from "preact/hooks";
import { api, ok, onID, type Schema } from "../api";
import { count, duration, parseNumber, time, title } from "../format";
import { go, usePoll } from "../hooks";
import { Action } from "../ui/button";
import { bytesColumn, containerColumn, durationColumn, moveColumn, nodeColumn, stateColumn } from "../ui/columns";
import { Dialog } from "../ui/dialog";
import { Check, Field, Select } from "../ui/fields";
import { Card, Facts, Heading, JobBadge, Meter } from "../ui/layout";
import { TimelineLink } from "../ui/links";
import { Alert, Empty, Note, Pending, Prose, Warnings } from "../ui/prose";
import { Table } from "../ui/table";

type Plan = Schema["Plan"];

export function RebalanceView({ id }: { id: string }) {
  const { data, error } = usePoll(() => ok(api.GET("/v1/rebalance", { params: { query: { history: true } } })));
  const [nothing, setNothing] = useState<string>();
  if (!data) return <Pending error={error} />;
  const { settings } = data;
  const plan = data.plans?.find((p) => p.id === id) ?? data.plans?.[0];
  const propose = async () => {
    const made = await ok(api.POST("/v1/plans", { body: {} }));
    if (made.steps?.length) go("rebalance");
    setNothing(made.steps?.length ? undefined : `No move is worth making: ${made.reason || "the cluster is balanced"}.`);
  };
  return (
    <>
      <Heading title="Rebalancing">
        <Action label="Make a plan" kind="primary" run={propose} />
      </Heading>
      <Alert error={error} />
      <Warnings of={nothing ? [nothing] : []} />
      {plan ? (
        <PlanCard plan={plan} />
      ) : (
        <Card title="Plan">
          <Empty>There is no plan. A new one moves nothing until it is approved.</Empty>
        </Card>
      )}
      <div class="halves">
        <Card title="Settings" actions={<Settings settings={settings} />}>
          <Facts
            of={{
              Mode: settings.mode,
              Paused: data.paused,
              Verdict: <Prose text={data.verdict} />,
              Until: data.until && time(data.until),
              Waiting: data.waiting?.map((w) => `${title(w)} ${w.why}${w.until ? `, until ${time(w.until)}` : ""}`).join("; "),
              "Hot above": `${settings.threshold}%`,
              Cooldown: duration(settings.cooldown),
              Budget: `${data.moved} of ${settings.budget} moves an hour`,
            }}
          />
        </Card>
        <Card title="Plans">
          <Table<Plan>
            rows={data.plans ?? []}
            id={(p) => p.id}
            empty="None so far."
            columns={{
              Plan: { by: (p) => p.created, cell: (p) => <a href={`#/rebalance/${p.id}`}>{time(p.created)}</a> },
              Moves: (p) => p.steps?.length,
              State: { by: (p) => p.state, cell: (p) => <JobBadge state={p.state} /> },
            }}
          />
        </Card>
      </div>
    </>
  );
}

const Settings = ({ settings: s }: { settings: Schema["Rebalance"] }) => (
  <Dialog
    label="Change"
    needs="admin"
    title="Rebalancing settings"
    submit="Save"
    run={async (v) => {
      const downtime = parseNumber(v("downtime") || "0", 1e6);
      const settings: Schema["RebalanceInput"] = {
        mode: v.choice("mode"),
        threshold: parseNumber(v("threshold")),
        cooldown: parseNumber(v("cooldown"), 60e9),
        budget: parseNumber(v("budget")),
        // Only a change is sent: an older leader refuses the name.
        ...(!v("throttle") !== !!s.no_throttle && { no_throttle: !v("throttle") }),
        ...(downtime !== (s.downtime ?? 0) && { downtime }),
      };
      await ok(api.PATCH("/v1/rebalance", { body: { settings } }));
    }}
  >
    <Select
      label="Mode"
      name="mode"
      value={s.mode}
      options={{ off: "Off", advise: "Plans wait for approval", auto: "Plans run by themselves" }}
    />
    <Field label="Hot above (%)" name="threshold" value={String(s.threshold)} />
    <Field label="Cooldown (minutes)" name="cooldown" value={String(s.cooldown / 60e9)} />
    <Field label="Moves an hour" name="budget" value={String(s.budget)} />
    <Field label="Longest pause (ms)" name="downtime" value={s.downtime ? String(s.downtime / 1e6) : ""} hint="Empty: the masters' goal" />
    <Check label="Slow down heavy writers" name="throttle" checked={!s.no_throttle} />
  </Dialog>
);

const Change = ({ node, part, of }: { node: Schema["PlanNode"]; part: (fill: Schema["NodeFill"]) => number; of: number }) => (
  <>
    <Meter label="Before" value={part(node.before)} of={of} />
    <Meter label="After" value={part(node.after)} of={of} />
  </>
);

function PlanCard({ plan }: { plan: Plan }) {
  const control = (action: "approve" | "stop") => () => ok(api.POST(`/v1/plans/{id}/${action}`, { ...onID(plan.id), body: {} }));
  return (
    <Card
      title={`Plan ${plan.id}`}
      actions={
        <>
          <JobBadge state={plan.state} />
          {plan.state === "advised" && <Action label="Approve" kind="primary" run={control("approve")} />}
          {["advised", "running"].includes(plan.state) && (
            <Action label={plan.state === "advised" ? "Reject" : "Stop"} run={control("stop")} />
          )}
        </>
      }
    >
      <p>
        {count(plan.steps?.length ?? 0, "move")}: <Prose text={plan.cause} />.
        <Note text={plan.reason} />
      </p>
      <Warnings of={plan.warnings} diagnostics={plan.warning_diagnostics} />
      <Table<Schema["PlanNode"]>
        rows={plan.nodes ?? []}
        id={(n) => n.name}
        empty="This plan has no figures of its nodes."
        columns={{
          Node: nodeColumn((n) => n.name),
          "CPU load": { cell: (n) => <Change node={n} part={(f) => f.cpu_milli} of={n.capacity.cpu_milli} /> },
          "Memory in use": { cell: (n) => <Change node={n} part={(f) => f.memory_bytes} of={n.capacity.memory_bytes} /> },
          "Memory reserved": { cell: (n) => <Change node={n} part={(f) => f.reserved.memory_bytes} of={n.capacity.memory_bytes} /> },
        }}
      />
      <Table<Schema["PlanStep"]>
        rows={plan.steps ?? []}
        id={(s) => `${s.ctid} ${s.from} ${s.to}`}
        empty="It has no moves."
        actions={(s) => <TimelineLink id={s.migration} />}
        columns={{
          Container: containerColumn((s) => s),
          Move: moveColumn((s) => s),
          State: stateColumn(
            (s) => s.state,
            (s) => s.error || `${s.why}${s.one_way ? "; one way" : ""}`,
          ),
          Data: bytesColumn((s) => s.bytes ?? s.predicted.bytes),
          "Est. downtime": durationColumn((s) => s.predicted.frozen),
          Downtime: durationColumn((s) => s.frozen),
        }}
      />
    </Card>
  );
}
