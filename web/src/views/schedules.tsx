// Backup schedules: a container's own, and the policies for many.
import { api, type Container, ok, onContainer, type Schema } from "../api";
import { parseNumber, time, title } from "../format";
import { useMay, usePoll } from "../hooks";
import { Dialog } from "../ui/dialog";
import { Field, Lines } from "../ui/fields";
import type { Values } from "../ui/form";
import { Card, Facts } from "../ui/layout";
import { Alert } from "../ui/prose";
import { Table } from "../ui/table";
import { RepositorySelect } from "./choices";

type Policy = Schema["BackupPolicy"];

const periods = ["last", "hourly", "daily", "weekly", "monthly", "yearly"] as const;

const describeKeep = (keep: Schema["Retention"] = {}) =>
  periods.flatMap((p) => (keep[p] ? (p === "last" ? `the last ${keep[p]}` : `${keep[p]} ${p}`) : [])).join(", ") || "all";

export const describeSchedule = (s?: Schema["BackupSchedule"]) => (s?.schedule ? `${s.schedule} to ${s.repository}` : "not scheduled");

const ScheduleFields = ({ of }: { of?: Policy }) => (
  <>
    <RepositorySelect value={of?.repository} />
    <Field
      label="Schedule"
      name="schedule"
      value={of?.schedule || "@daily"}
      hint="@daily, @every 6h, or cron in UTC: 30 2 * * *"
      required
    />
    <fieldset>
      <legend>Backups to keep. Without a number, all stay</legend>
      {periods.map((p) => (
        <Field key={p} label={p.charAt(0).toUpperCase() + p.slice(1)} name={p} value={String(of?.keep?.[p] ?? "")} />
      ))}
    </fieldset>
    <Lines label="Paths to leave out" name="exclude" value={of?.exclude?.join("\n")} hint="One on each line: /var/cache, *.tmp" />
  </>
);

const scheduleOf = (v: Values) => ({
  repository: v("repository"),
  schedule: v("schedule"),
  keep: Object.fromEntries(periods.map((p) => [p, parseNumber(v(p) || "0")])),
  exclude: v("exclude")
    .split(/\s*\n\s*/)
    .filter(Boolean),
});

export function Schedule({ c }: { c: Container }) {
  const s = c.backups;
  const put = (body: Partial<ReturnType<typeof scheduleOf>> & { skip?: boolean }) =>
    ok(api.PUT("/v1/containers/{container}/backup-schedule", { ...onContainer(c.ctid), body }));
  const own = s?.skipped || (s?.schedule && !s.policy);
  return (
    <Card
      title="Schedule"
      actions={
        <>
          <Dialog label="Set schedule" title={`Backup schedule of ${title(c)}`} submit="Save" run={async (v) => put(scheduleOf(v))}>
            <ScheduleFields of={s} />
          </Dialog>
          {own && (
            <Dialog label="Follow the policies" title={`Remove the schedule of ${title(c)}`} submit="Remove" run={() => put({})}>
              <p>It then follows the policy of its pool, or that of all containers. Without either it gets no backups.</p>
            </Dialog>
          )}
          {s?.schedule && (
            <Dialog label="Stop backups" title={`Stop the backups of ${title(c)}`} kind="danger" run={() => put({ skip: true })}>
              <p>No policy applies to it either. Its existing backups stay.</p>
            </Dialog>
          )}
        </>
      }
    >
      <Alert error={s?.last_error && `The last scheduled backup failed: ${s.last_error}`} />
      <Facts
        of={{
          Backups: s?.skipped ? "not scheduled, and left out of the policies" : describeSchedule(s),
          "Set by": s?.policy && `the policy for ${s.policy === "all" ? "all containers" : s.policy.replace("/", " ")}`,
          Keeps: s?.schedule && describeKeep(s.keep),
          "Leaves out": s?.exclude?.join("\n"),
          Next: s?.schedule && time(s.next),
          "Last backup": c.last_backup && `${time(c.last_backup.taken)}, in ${c.last_backup.repository}`,
        }}
      />
    </Card>
  );
}

const covers = (p: Policy) => (p.pool ? `pool ${p.pool}` : "all containers");

export function Policies() {
  const { data, error } = usePoll(async () => (await ok(api.GET("/v1/backup-policies"))).items ?? [], "", 10000);
  const put = async (pool: string | undefined, v: Values) => ok(api.PUT("/v1/backup-policies", { body: { pool, ...scheduleOf(v) } }));
  const add = async (v: Values) => {
    const taken = data?.find((p) => (p.pool ?? "") === v("pool"));
    if (taken) throw new Error(`There is a policy for ${covers(taken)} already. Edit that one.`);
    return put(v("pool"), v);
  };
  const actions = (p: Policy) => (
    <>
      <Dialog label="Edit" title={`Backup policy for ${covers(p)}`} submit="Save" run={(v) => put(p.pool, v)}>
        <ScheduleFields of={p} />
      </Dialog>
      <Dialog
        label="Remove"
        title={`Remove the policy for ${covers(p)}`}
        kind="danger"
        run={() => ok(api.DELETE("/v1/backup-policies", { params: { query: { pool: p.pool } } }))}
      >
        <p>Containers that have no other schedule get no more backups. Existing backups stay.</p>
      </Dialog>
    </>
  );
  return (
    <Card
      title="Policies"
      actions={
        <Dialog label="New policy" title="New backup policy" needs="admin" submit="Save" run={add}>
          <Field label="Pool" name="pool" hint="Empty: all containers that have no schedule of their own" wide />
          <ScheduleFields />
        </Dialog>
      }
    >
      <Table<Policy>
        rows={data}
        error={error}
        id={covers}
        empty="There is no policy, so only containers with a schedule of their own get backups."
        actions={useMay("admin") && actions}
        columns={{
          For: covers,
          Repository: (p) => p.repository,
          Schedule: (p) => p.schedule,
          Keeps: (p) => describeKeep(p.keep),
          "Leaves out": { cell: (p) => p.exclude && <span class="prose">{p.exclude.join(", ")}</span> },
        }}
      />
    </Card>
  );
}
