import { api, ok, type Schema } from "../api";
import { count, duration, time } from "../format";
import { usePoll } from "../hooks";
import { Action } from "../ui/button";
import { containerColumn, nodeColumn, stateColumn } from "../ui/columns";
import { Dialog } from "../ui/dialog";
import { Field } from "../ui/fields";
import { Badge, Card, Facts, Heading } from "../ui/layout";
import { Alert, Note, Pending, Warnings } from "../ui/prose";
import { Table } from "../ui/table";

export function HAView() {
  const { data: ha, error } = usePoll(() => ok(api.GET("/v1/ha")));
  if (!ha) return <Pending error={error} />;
  const waiting = ha.waiting ?? [];
  const state = waiting.length ? (
    <Badge state={ha.disarmed ? "disarming" : "arming"} tone="busy" />
  ) : (
    <Badge state={ha.disarmed ? "disarmed" : "armed"} />
  );
  return (
    <>
      <Heading title="High availability" badges={state}>
        {ha.disarmed ? (
          <Action label="Arm failover" kind="primary" needs="admin" run={() => ok(api.PUT("/v1/ha", { body: { disarm: false } }))} />
        ) : (
          <Dialog
            label="Disarm failover"
            title="Disarm failover"
            kind="danger"
            needs="admin"
            run={(v) => ok(api.PUT("/v1/ha", { body: { disarm: true, reason: v("reason") } }))}
          >
            <p>
              No container fails over until it is armed again, and none is stopped for the loss of the masters. Do this before work on the
              masters or the network.
            </p>
            <Field label="Reason" name="reason" wide />
          </Dialog>
        )}
      </Heading>
      <Alert error={error} />
      <Warnings of={[waiting.length > 0 && `These nodes have not followed yet: ${waiting.join(", ")}.`, ...(ha.problems ?? [])]} />
      <Card title="State">
        <Facts
          of={{
            Reason: ha.reason,
            Changed: ha.changed && time(ha.changed),
            Quorum: count(ha.voters, "voting master"),
            "Failover begins": `${duration(ha.takeover)} after a node's last report`,
          }}
        />
      </Card>
      <Card title="Containers">
        <Table<Schema["HAContainer"]>
          rows={ha.containers ?? []}
          id={(c) => c.ctid}
          filter="Filter containers"
          empty="No container has high availability. Turn it on under Availability on a container's page."
          columns={{
            Container: containerColumn((c) => c),
            Node: nodeColumn((c) => c.node),
            State: stateColumn(
              (c) => c.state,
              (c) => c.problem,
            ),
            Priority: (c) => c.priority,
            Files: (c) => (c.replica ? `replica on ${c.replica.node ?? "no node"}` : c.storage),
            "Could start on": {
              by: (c) => c.others?.length ?? 0,
              cell: (c) => [c.others?.join(", ") || "no node", <Note key="why" text={c.no_target} />],
            },
          }}
          actions={(c) => <a href={`#/containers/${c.ctid}/availability`}>Settings</a>}
        />
      </Card>
    </>
  );
}
