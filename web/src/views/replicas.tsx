import type { Container } from "../api";
import { useMay, usePoll } from "../hooks";
import { allPages, containerPages } from "../lists";
import { containerColumn, durationColumn, nodeColumn, stateColumn } from "../ui/columns";
import { Card, Heading } from "../ui/layout";
import { Table } from "../ui/table";
import { FailoverDialog, KeptCopies, keptOf, replicaState } from "./availability";

export function ReplicasView() {
  const { data, error } = usePoll(() => allPages(containerPages()), "", 5000);
  const kept = data?.flatMap(keptOf) ?? [];
  return (
    <>
      <Heading title="Replicas" />
      <Card title="Standby copies">
        <Table<Container>
          rows={data?.filter((c) => c.spec.replica || c.replica_status?.node)}
          error={error}
          id={(c) => c.ctid}
          filter="Filter replicas"
          empty="No container has a replica. Set one under Availability on a container's page."
          actions={useMay() && ((c) => <FailoverDialog c={c} />)}
          columns={{
            Container: containerColumn((c) => c),
            Node: nodeColumn((c) => c.node),
            "Replica on": nodeColumn((c) => c.replica_status?.node),
            State: stateColumn(
              (c) => replicaState(c.replica_status),
              (c) => c.replica_status?.problem,
            ),
            Age: durationColumn((c) => c.replica_status?.age),
            "Fails over": (c) => (c.spec.ha ? "by itself" : "by hand"),
          }}
        />
      </Card>
      {kept.length > 0 && <KeptCopies rows={kept} />}
    </>
  );
}
