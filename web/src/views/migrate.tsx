import { useState } from "preact/hooks";
import { api, type Container, diagnosticOf, type Migration, ok, onContainer, type Schema } from "../api";
import { bytes, duration, parseNumber, parseSize, title } from "../format";
import { go, toError, useLoad, useSettled } from "../hooks";
import { lockOf } from "../orders";
import { Button } from "../ui/button";
import { Dialog } from "../ui/dialog";
import { Check, Field, More, Select } from "../ui/fields";
import { Hold, useValues, type Values } from "../ui/form";
import { Facts } from "../ui/layout";
import { Alert, Loading, Warnings } from "../ui/prose";
import { NodeSelect } from "./choices";

const modes = {
  auto: "Live",
  precopy: "Live, pre-copy",
  stopcopy: "Live, stop and copy",
  postcopy: "Live, post-copy",
  restart: "Restart it there",
};

export const describeBlocker = (b: Schema["Blocker"]) => `${b.pid ? `Process ${b.pid} (${b.command}) ` : ""}${b.reason}: ${b.remedy}`;

const send = (c: Container, v: Values, dry_run: boolean) => {
  const limits = { max_downtime_ns: parseNumber(v("downtime") || "0", 1e6), bwlimit: parseSize(v("bwlimit") || "0") };
  const body = { to: v("node"), close_sessions: !!v("close"), throttle: !!v("throttle"), ...limits, dry_run };
  return ok(api.POST("/v1/containers/{container}/migrate", { ...onContainer(c.ctid), body: { ...body, mode: v.choice("mode") } }));
};

export function MigrateDialog({ c }: { c: Container }) {
  const running = c.state === "running";
  return (
    <Dialog
      label="Migrate"
      title={`Migrate ${title(c)} from ${c.node}`}
      needs="operator"
      locked={lockOf(c)}
      run={async (v) => go(`migrations/${(await send(c, v, false)).id}`)}
    >
      <NodeSelect label="To node" except={c.node} />
      <Select label="Mode" name="mode" options={running ? modes : { cold: "Copy its files" }} />
      <Forecast c={c} />
      <More>
        {running && <Field label="Downtime limit (ms)" name="downtime" hint="Empty: none" />}
        <Field label="Bandwidth per second" name="bwlimit" hint="Empty: no limit. Or 50M" />
        {running && <Check label="Slow it down if it writes too fast" name="throttle" checked />}
        {running && <Check label="Close open terminals" name="close" />}
      </More>
    </Dialog>
  );
}

type Verdict = { plan?: Migration; problems: string[] };

/** The dry run decides. If it is refused for the container's processes, the check names them one by one. */
async function forecast(c: Container, v: Values): Promise<Verdict> {
  try {
    const plan = await send(c, v, true);
    const warnings = [plan.stats.identity_warning, plan.no_way_back && `It has no live way back: ${plan.no_way_back}`];
    return { plan, problems: warnings.flatMap((w) => w || []) };
  } catch (e) {
    const refusal = toError(e).message;
    if (diagnosticOf(e)?.code !== "blocked") return { problems: [refusal] };
    const { items } = await ok(api.GET("/v1/containers/{container}/check", onContainer(c.ctid)));
    return { problems: items?.length ? items.map(describeBlocker) : [refusal] };
  }
}

/** Keeps the form from being sent until the move that it describes is known to be possible. */
function Forecast({ c }: { c: Container }) {
  const v = useValues();
  const [attempt, setAttempt] = useState(0);
  const asked =
    v("mode") && JSON.stringify([attempt, ...["node", "mode", "downtime", "bwlimit", "throttle", "close"].map((name) => v(name))]);
  const key = useSettled(asked);
  const loaded = useLoad(async () => (key ? forecast(c, v) : undefined), key);
  const { data, error } = key === asked ? loaded : { data: undefined, error: undefined };
  return (
    <section class="result" aria-label="Forecast" aria-live="polite">
      {!data?.plan && <Hold />}
      {!data && !error && <Loading>Looking for blockers…</Loading>}
      <Alert error={error ?? (data && !data.plan && "It cannot be moved this way now.")} />
      <Warnings of={data?.problems} />
      {data?.plan && <Estimate plan={data.plan} />}
      {(error || (data && !data.plan)) && (
        <div class="actions">
          <Button label="Check again" press={() => setAttempt(attempt + 1)} />
        </div>
      )}
    </section>
  );
}

function Estimate({ plan: { predicted, mode, target, max_downtime } }: { plan: Migration }) {
  const cost = predicted?.ways?.find((w) => w.way === mode) ?? predicted;
  const downtime =
    mode === "cold"
      ? "none, since it does not run"
      : mode === "restart"
        ? "its shutdown and boot"
        : cost && `about ${duration(cost.frozen)}`;
  return (
    <>
      <Facts
        of={{
          Blockers: "none",
          Target: target,
          Downtime: downtime,
          Duration: cost?.duration && `about ${duration(cost.duration)}`,
          Data: predicted?.bytes && `about ${bytes(predicted.bytes)}`,
        }}
      />
      {predicted?.guess && <small>Nothing was moved in this cluster yet, so the times are a guess.</small>}
      <Warnings
        of={[
          !!max_downtime &&
            !!cost &&
            cost.frozen > max_downtime &&
            "The estimate exceeds the downtime limit, so the migration may be given up.",
        ]}
      />
    </>
  );
}
