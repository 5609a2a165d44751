import { useState } from "preact/hooks";
import { api, ok, onJob, type Schema } from "../api";
import { useMay, usePoll } from "../hooks";
import { allPages } from "../lists";
import { proseColumn, timeColumn } from "../ui/columns";
import { Dialog } from "../ui/dialog";
import { Card, Heading, JobBadge } from "../ui/layout";
import { ObjectLink } from "../ui/links";
import { Prose } from "../ui/prose";
import { Table } from "../ui/table";

type Job = Schema["Job"];

export const isOpen = (job?: { state: string }) => job?.state === "running" || job?.state === "queued";

const kindOf = (job: { id: string }) => job.id.replace(/\/.*/, "");

/** A backup that is due cannot be cancelled. */
const effects: Record<string, string> = {
  migration: "The container stays on its node, unless it has been handed over already.",
  batch: "No more containers are created. Those that exist stay.",
  plan: "Moves that wait are dropped. Those in progress finish.",
  maintenance: "Moves in progress are aborted. Containers that have moved stay where they are.",
  rolling: "Nodes that are out of service stay so, until you return them to service.",
  task: "It ends without a result, unless it is nearly done.",
  prune: "It begins again after 15 minutes.",
};

export function CancelJob({ job }: { job: Pick<Job, "id" | "state" | "summary"> }) {
  const effect = effects[kindOf(job)];
  if (!isOpen(job) || !effect) return null;
  return (
    <Dialog
      label="Cancel"
      title="Cancel this job"
      kind="danger"
      submit="Cancel the job"
      run={() => ok(api.POST("/v1/jobs/{kind}/{number}/cancel", { ...onJob(job.id), body: {} }))}
    >
      <p>
        <b>
          <Prose text={job.summary} />
        </b>
      </p>
      <p>{effect}</p>
    </Dialog>
  );
}

/** The master lists them by ID, so the newest can be on any page. */
const loadJobs = (all: boolean) =>
  allPages(async (paging) => {
    const page = await ok(api.GET("/v1/jobs", { params: { query: { all, ...paging } } }));
    return { rows: page.jobs, next: page.next_page_token };
  });

export function JobsView() {
  const [all, setAll] = useState(false);
  const { data, error, current } = usePoll(() => loadJobs(all), String(all));
  const toggle = (
    <label class="check">
      <input type="checkbox" checked={all} onChange={(e) => setAll(e.currentTarget.checked)} />
      Also those that have ended
    </label>
  );
  return (
    <>
      <Heading title="Jobs" />
      <Card title="Work of the cluster" actions={toggle}>
        <Table<Job>
          rows={data}
          error={error}
          loading={!current}
          id={(job) => job.id}
          filter="Filter jobs"
          order={{ title: "Created", descending: true }}
          empty={all ? "There has been no job." : "No job is running or waiting."}
          actions={useMay() && ((job) => <CancelJob job={job} />)}
          columns={{
            Created: timeColumn((job) => job.created),
            Job: {
              by: (job) => job.id,
              cell: (job) => (["task", "backup"].includes(kindOf(job)) ? kindOf(job) : <ObjectLink object={job.id} />),
            },
            What: proseColumn(
              (job) => job.summary,
              (job) => job.reason,
            ),
            State: { by: (job) => job.state, cell: (job) => <JobBadge state={job.state} /> },
            Done: { cell: (job) => job.total > 1 && `${job.done} of ${job.total}` },
          }}
        />
      </Card>
    </>
  );
}
