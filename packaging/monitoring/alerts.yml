# Prometheus alert rules. They expect all masters of one cluster in the scrape job "vzcluster".
groups:
  - name: vzcluster
    rules:
      - alert: VzclusterNoLeader
        expr: (sum(vzcluster_master_is_leader{job="vzcluster"}) or vector(0)) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: No master leads. Containers run on, but nothing can be changed.
      - alert: VzclusterMasterDown
        expr: up{job="vzcluster"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Master {{ $labels.instance }} does not answer. See 'vzctl-cluster master list'.
      - alert: VzclusterNodeOffline
        expr: sum(vzcluster_nodes{job="vzcluster",state="offline"}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Nodes offline: {{ $value }}. See 'vzctl-cluster node list'."
      - alert: VzclusterNoFailover
        expr: vzcluster_node_failover_stuck{job="vzcluster"} > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "If {{ $labels.node }} dies, {{ $value }} of its containers with high availability stay down. See 'vzctl-cluster placement status'."
      - alert: VzclusterContainerFailed
        expr: sum(vzcluster_containers{job="vzcluster",state="failed"}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Containers that could not be created or started: {{ $value }}. See 'vzctl-cluster list -a'."
      - alert: VzclusterReplicaStale
        expr: >-
          max by (ctid) (vzcluster_container_replica_age_seconds{job="vzcluster"} and vzcluster_container_replica_stale{job="vzcluster"} == 1)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The replica of container {{ $labels.ctid }} is {{ $value | humanizeDuration }} old. See 'vzctl-cluster verify'."
      - alert: VzclusterReplicaMissing
        expr: max by (ctid) (vzcluster_container_replica_ready{job="vzcluster"}) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "Container {{ $labels.ctid }} has no replica that could be started. See 'vzctl-cluster verify'."
      - alert: VzclusterMigrationStuck
        # A queue in which migrations keep ending is not stuck.
        expr: >-
          sum(vzcluster_open_migrations{job="vzcluster",phase=~"committed|done|aborting"}) > 0
          unless sum(increase(vzcluster_migrations_total{job="vzcluster"}[2m])) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A decided migration does not end. See 'vzctl-cluster verify'.
      - alert: VzclusterMigrationLostMemory
        expr: sum(increase(vzcluster_migrations_total{job="vzcluster",outcome="lost"}[1h])) > 0
        labels: {severity: critical}
        annotations:
          summary: A container was restarted by a live migration. See 'vzctl-cluster history'.
      - alert: VzclusterMigrationsFailing
        expr: sum(increase(vzcluster_migrations_total{job="vzcluster",outcome="failed"}[30m])) >= 3
        labels: {severity: warning}
        annotations:
          summary: Several migrations were aborted within 30 minutes. See 'vzctl-cluster history'.
      - alert: VzclusterLongDowntime
        expr: histogram_quantile(0.9, sum by (le) (increase(vzcluster_migration_frozen_seconds_bucket{job="vzcluster"}[1h]))) > 2.5
        labels: {severity: warning}
        annotations:
          summary: Over a tenth of the last hour's migrations froze a container for more than 2.5 s. See 'vzctl-cluster history --stats'.
