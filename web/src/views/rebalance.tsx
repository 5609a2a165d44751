import { useState } from "preact/hooks";
import { api, ok, onID, type Schema } from "../api";
import {
  Alert,
  Badge,
  Card,
  ContainerLink,
  Empty,
  Facts,
  Heading,
  Meter,
  NodeLink,
  Path,
  Pending,
  Table,
  TimelineLink,
  Warnings,
} from "../components";
import { bytes, count, duration, parseNumber, time } from "../format";
import { Action, Check, Dialog, Field, Select } from "../forms";
import { useAdmin, usePoll } from "../hooks";

type Plan = Schema["Plan"];

export function RebalanceView() {
  const { data, error } = usePoll(() => ok(api.GET("/v1/rebalance", { params: { query: { history: true } } })));
  const [chosen, choose] = useState<string>();
  const [nothing, setNothing] = useState<string>();
  const admin = useAdmin();
  if (!data) return <Pending error={error} />;
  const { settings } = data;
  const plan = data.plans?.find((p) => p.id === chosen) ?? data.plans?.[0];
  const propose = async () => {
    const made = await ok(api.POST("/v1/plans", { body: {} }));
    choose(undefined);
    setNothing(made.steps?.length ? undefined : `No move is worth making: ${made.reason || "the cluster is balanced"}.`);
  };
  return (
    <>
      <Heading title="Rebalancing">
        <Action label="Make a plan" kind="primary" run={propose} />
      </Heading>
      <Alert error={error} />
      <Warnings of={nothing ? [nothing] : []} />
      <div class="columns">
        <div>
          {plan ? (
            <PlanCard plan={plan} />
          ) : (
            <Card title="Plan">
              <Empty>There is no plan. A new one moves nothing until it is approved.</Empty>
            </Card>
          )}
        </div>
        <div>
          <Card title="Settings" actions={admin && <Settings settings={settings} />}>
            <Facts
              of={{
                Mode: settings.mode,
                Verdict: data.verdict,
                Until: data.until && time(data.until),
                Waiting: data.waiting?.map((w) => `${w.name || w.ctid} ${w.why}${w.until ? `, until ${time(w.until)}` : ""}`).join("; "),
                "Hot above": `${settings.threshold}%`,
                Cooldown: duration(settings.cooldown),
                Budget: `${data.moved} of ${settings.budget} moves an hour`,
              }}
            />
          </Card>
          <Card title="Plans">
            <Table
              rows={data.plans}
              id={(p) => p.id}
              empty="None so far."
              columns={{
                Plan: (p) => (
                  <button type="button" class="link" onClick={() => choose(p.id)}>
                    {time(p.created)}
                  </button>
                ),
                Moves: (p) => p.steps?.length,
                State: (p) => <Badge state={p.state} />,
              }}
            />
          </Card>
        </div>
      </div>
    </>
  );
}

const Settings = ({ settings: s }: { settings: Schema["Rebalance"] }) => (
  <Dialog
    label="Change"
    title="Rebalancing settings"
    submit="Save"
    run={async (v) => {
      const settings = {
        mode: v("mode") as Schema["Rebalance"]["mode"],
        threshold: parseNumber(v("threshold")),
        cooldown: parseNumber(v("cooldown"), 60e9),
        budget: parseNumber(v("budget")),
        // Only a change is sent: an older leader refuses the name.
        ...(!v("throttle") !== !!s.no_throttle && { no_throttle: !v("throttle") }),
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
          <Badge state={plan.state} />
          {plan.state === "advised" && <Action label="Approve" kind="primary" run={control("approve")} />}
          {["advised", "running"].includes(plan.state) && (
            <Action label={plan.state === "advised" ? "Reject" : "Stop"} run={control("stop")} />
          )}
        </>
      }
    >
      <p>
        {count(plan.steps?.length ?? 0, "move")}: {plan.cause}. {plan.reason}
      </p>
      <Warnings of={plan.warnings} />
      <Table
        rows={plan.nodes}
        id={(n) => n.name}
        empty="This plan has no figures of its nodes."
        columns={{
          Node: (n) => <NodeLink name={n.name} />,
          "CPU load": (n) => <Change node={n} part={(f) => f.cpu_milli} of={n.capacity.cpu_milli} />,
          "Memory in use": (n) => <Change node={n} part={(f) => f.memory_bytes} of={n.capacity.memory_bytes} />,
          "Memory reserved": (n) => <Change node={n} part={(f) => f.reserved.memory_bytes} of={n.capacity.memory_bytes} />,
        }}
      />
      <Table
        rows={plan.steps}
        id={(s) => `${s.ctid} ${s.from} ${s.to}`}
        empty=""
        columns={{
          Container: (s) => <ContainerLink of={s} />,
          Move: (s) => <Path from={s.from} to={s.to} />,
          State: (s) => (
            <>
              <Badge state={s.state} />
              <small>{s.error || s.why}</small>
            </>
          ),
          Data: (s) => bytes(s.bytes ?? s.predicted.bytes),
          "Est. downtime": (s) => duration(s.predicted.frozen),
          Downtime: (s) => s.frozen && duration(s.frozen),
          "": (s) => <TimelineLink id={s.migration} />,
        }}
      />
    </Card>
  );
}
