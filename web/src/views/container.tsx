import type { ComponentType } from "preact";
import { api, type Container, ok, onContainer, onJob } from "../api";
import { bytes, cpus, time, title } from "../format";
import { Needs, useMay, usePoll } from "../hooks";
import { remember } from "../names";
import { lockOf, taskName } from "../orders";
import { Card, Facts, Heading, Tabs } from "../ui/layout";
import { NetworkLink, NodeLink, TimelineLink } from "../ui/links";
import { Alert, Banner, Note, Pending, Warnings } from "../ui/prose";
import { Availability, FailoverDialog, HAState } from "./availability";
import { ContainerBackups } from "./backups";
import { ConsoleLog } from "./console";
import { addressesOf, StateBadges, Tags } from "./containers";
import { Findings, useFindings } from "./findings";
import { CancelJob } from "./jobs";
import { Limits } from "./limits";
import { MigrationList } from "./migrations";
import { Power } from "./power";
import { describeSchedule } from "./schedules";
import { describeRules, Settings } from "./settings";
import { Snapshots } from "./snapshots";
import { Terminal } from "./terminal";
import { Usage } from "./usage";
import { ContainerVolumes } from "./volumes";

type Props = { c: Container };

const tabs: { path: string; title: string; view: ComponentType<Props>; enters?: boolean }[] = [
  { path: "", title: "Summary", view: Summary },
  { path: "settings", title: "Settings", view: Settings },
  { path: "limits", title: "Limits", view: Limits },
  { path: "volumes", title: "Volumes", view: ContainerVolumes },
  { path: "snapshots", title: "Snapshots", view: Snapshots },
  { path: "backups", title: "Backups", view: ContainerBackups },
  { path: "availability", title: "Availability", view: Availability },
  { path: "migrations", title: "Migrations", view: ({ c }) => <MigrationList container={c.ctid} /> },
  { path: "console", title: "Console log", view: ConsoleLog, enters: true },
  { path: "terminal", title: "Terminal", view: Terminal, enters: true },
];

/** Root in a privileged container is root on its host. */
export const roleFor = (c: Container) => (c.spec.privileged ? "admin" : "operator");

export function ContainerView({ id, tab }: { id: string; tab: string }) {
  const load = async () => {
    const c = await ok(api.GET("/v1/containers/{container}", onContainer(id)));
    remember([c]);
    return c;
  };
  const { data: c, error } = usePoll(load, id);
  const may = useMay(c && roleFor(c));
  if (!c) return <Pending error={error} />;
  const allowed = tabs.filter((t) => may || !t.enters);
  const current = allowed.find((t) => t.path === tab);
  const View = current?.view ?? Summary;
  return (
    <Needs.Provider value={roleFor(c)}>
      <Heading title={c.name || `Container ${c.ctid}`} badges={<StateBadges c={c} />}>
        <Power c={c} />
      </Heading>
      <Alert error={error ?? c.reason} diagnostic={c.diagnostic} />
      {lockOf(c) && <Lock c={c} />}
      <Alert error={c.task?.error && `The last ${taskName(c.task)} did not succeed: ${c.task.error}`} />
      <Warnings of={[c.task?.warning, c.warning?.run_gen === c.run_gen && c.warning.text]} />
      {c.node_state === "offline" && (
        <Banner tone="warn" actions={<FailoverDialog c={c} />}>
          Its node <NodeLink name={c.node} /> is offline.
        </Banner>
      )}
      <Tabs base={`containers/${id}`} tabs={allowed} current={current?.path ?? ""} />
      <View c={c} />
    </Needs.Provider>
  );
}

/** Why the container takes no orders, how far that work is, and the way to end it. */
function Lock({ c }: Props) {
  const id = c.migration ? `migration/${c.migration}` : c.task?.open ? `task/${c.ctid}.${c.task.id}` : "";
  const { data: job, current } = usePoll(async () => (id ? ok(api.GET("/v1/jobs/{kind}/{number}", onJob(id))) : undefined), id);
  return (
    <Banner tone="busy" actions={current && job && <CancelJob job={job} />}>
      {lockOf(c)} {c.task?.cancel && "Its node has been asked to cancel that."} <TimelineLink id={c.migration} />
      <Note text={current && job && `Since ${time(job.created)}: ${job.reason ?? job.summary}`} />
    </Banner>
  );
}

function Summary({ c }: Props) {
  const { resources, tags } = c.spec;
  const crash = c.restarts?.last_crash;
  const load = () => ok(api.GET("/v1/containers/{container}/usage", onContainer(c.ctid)));
  const findings = useFindings(`${c.node} ${c.status} ${c.node_state}`, c.ctid);
  return (
    <>
      {(findings.items.length > 0 || findings.error) && <Findings findings={findings} />}
      <div class="columns">
        <Usage load={load} />
        <div>
          <Card title="Details">
            <Facts
              of={{
                CTID: c.ctid,
                Description: c.spec.description,
                Tags: tags?.length && <Tags of={tags} />,
                Node: <NodeLink name={c.node} />,
                Template: c.spec.template,
                "Host name": c.spec.hostname,
                Network: c.spec.net.bridge ? `the bridge ${c.spec.net.bridge}` : <NetworkLink name={c.spec.net.network} />,
                Addresses: addressesOf(c),
                CPUs: cpus(resources.cpu_milli),
                Memory: `${c.usage ? bytes(c.usage.memory_bytes) : "–"} of ${bytes(resources.memory_bytes)}`,
                Disk: `${c.usage ? bytes(c.usage.disk_bytes) : "–"} of ${bytes(resources.disk_bytes)}`,
                Processes: c.usage?.pids,
                Storage: c.spec.storage,
                Rules: describeRules(c.spec.rules),
                Backups: describeSchedule(c.backups),
                Replica: c.replica?.node && <NodeLink name={c.replica.node} />,
                "High availability": c.spec.ha && <HAState c={c} />,
                Crashes: crash && `${c.restarts?.crashes}, the last at ${time(crash.at)} on ${crash.node}: ${crash.how}`,
                Restarts: c.restarts?.total,
                Privileged: c.spec.privileged && `yes: only an admin may change or enter ${title(c)}`,
                Created: time(c.created),
              }}
            />
          </Card>
        </div>
      </div>
    </>
  );
}
