# promtool test rules alerts_test.yml
rule_files: [alerts.yml]
tests:
  - name: a healthy, busy cluster raises nothing
    interval: 1m
    input_series:
      - {series: 'up{job="vzcluster",instance="m1"}', values: 1x20}
      - {series: 'vzcluster_master_is_leader{job="vzcluster",instance="m1"}', values: 1x20}
      - {series: 'vzcluster_master_is_leader{job="vzcluster",instance="m2"}', values: 0x20}
      - {series: 'vzcluster_nodes{job="vzcluster",state="offline"}', values: 0x20}
      - {series: 'vzcluster_containers{job="vzcluster",state="failed"}', values: 0x20}
      - {series: 'vzcluster_open_migrations{job="vzcluster",phase="done"}', values: 1x20}
      - {series: 'vzcluster_container_replica_age_seconds{job="vzcluster",ctid="101"}', values: 20x20}
      - {series: 'vzcluster_container_replica_stale{job="vzcluster",ctid="101"}', values: 0x20}
      - {series: 'vzcluster_container_replica_ready{job="vzcluster",ctid="101"}', values: 1x20}
      - {series: 'vzcluster_migrations_total{job="vzcluster",outcome="done"}', values: 0+5x20}
      - {series: 'vzcluster_migrations_total{job="vzcluster",outcome="lost"}', values: 1x20}
      - {series: 'vzcluster_migration_frozen_seconds_bucket{job="vzcluster",le="0.5"}', values: 0+5x20}
      - {series: 'vzcluster_migration_frozen_seconds_bucket{job="vzcluster",le="+Inf"}', values: 0+5x20}
    promql_expr_test:
      - {expr: ALERTS, eval_time: 20m, exp_samples: []}

  - name: each fault raises its alert
    interval: 1m
    input_series:
      - {series: 'up{job="vzcluster",instance="m1"}', values: 0x20}
      - {series: 'vzcluster_nodes{job="vzcluster",state="offline"}', values: 2x20}
      - {series: 'vzcluster_containers{job="vzcluster",state="failed"}', values: 1x20}
      - {series: 'vzcluster_open_migrations{job="vzcluster",phase="committed"}', values: 1x20}
      - {series: 'vzcluster_container_replica_age_seconds{job="vzcluster",ctid="101"}', values: 900x20}
      - {series: 'vzcluster_container_replica_stale{job="vzcluster",ctid="101"}', values: 1x20}
      - {series: 'vzcluster_container_replica_ready{job="vzcluster",ctid="101"}', values: 0x20}
      - {series: 'vzcluster_node_failover_stuck{job="vzcluster",node="n1",cause="room"}', values: 3x20}
      - {series: 'vzcluster_migrations_total{job="vzcluster",outcome="lost"}', values: 0 1x19}
      - {series: 'vzcluster_migrations_total{job="vzcluster",outcome="failed"}', values: 0 4x19}
      - {series: 'vzcluster_migration_frozen_seconds_bucket{job="vzcluster",le="2.5"}', values: 0 1x19}
      - {series: 'vzcluster_migration_frozen_seconds_bucket{job="vzcluster",le="5"}', values: 0 5x19}
      - {series: 'vzcluster_migration_frozen_seconds_bucket{job="vzcluster",le="+Inf"}', values: 0 5x19}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="VzclusterNoLeader"}', value: 1}
          - {labels: '{alertname="VzclusterMasterDown"}', value: 1}
          - {labels: '{alertname="VzclusterNodeOffline"}', value: 1}
          - {labels: '{alertname="VzclusterContainerFailed"}', value: 1}
          - {labels: '{alertname="VzclusterReplicaStale"}', value: 1}
          - {labels: '{alertname="VzclusterReplicaMissing"}', value: 1}
          - {labels: '{alertname="VzclusterNoFailover"}', value: 1}
          - {labels: '{alertname="VzclusterMigrationStuck"}', value: 1}
          - {labels: '{alertname="VzclusterMigrationLostMemory"}', value: 1}
          - {labels: '{alertname="VzclusterMigrationsFailing"}', value: 1}
          - {labels: '{alertname="VzclusterLongDowntime"}', value: 1}
