# Every suite of tests. docs/testing.md says how they are run, and results.txt how each has last ended.
#
#   groups     `make test` runs the group test, and `make test-NAME` any suite or group
#   minutes    on two cores, beside other suites
#   load       waits: needs half a core or less. computes: needs a core or more. emulates: shares the machine only with other VMs. alone
#   packages   their tests, but for those that another suite names, and packages that another suite names more closely
#   tests      only these, of one package
#   again      it runs tests of other suites once more, in another way
#   flags, args, env   of go test, of the tests, and their environment
#   skips      tests that may be skipped, each with its message
#   command    runs in place of go test
#   guards     what it is about. It also guards its packages, all that they import, and what its needs are made of
#   uses       further packages that it runs
#   needs      of the table below, or of scripts/deps.sh
#
# A need has the words for scripts/deps.sh (setup), a command that follows, and its minutes with empty caches. Every suite needs base.

needs:
  base:
    setup: [compiler, page, runtime, test-tools, criu-stock, busybox]
    minutes: 3
    guards: [Makefile, third_party/criu/patches, third_party/criu/pkg-config.sh, scripts/common.sh, scripts/criu.sh, scripts/criu-source.sh,
      scripts/bridge-filter.sh, scripts/debian.sh, scripts/deps.sh, scripts/scratch-disk.sh, scripts/template*.sh, scripts/web.sh, web/package*.json]
  lab:
    setup: [bin/vzmaster, bin/vznode, bin/vzctl-cluster, bin/vzlab, bin/vzprobe, bin/vzwork, bin/vzmemcheck]
    minutes: 4
    uses: [./cmd/..., ./pkg/node/internal/vznode-helper, ./e2e/lab/vzlab, ./e2e/redisprobe/vzprobe, ./e2e/workload/vzwork, ./e2e/memcheck]
    guards: [scripts/build.sh]
  failpoints: {setup: [bin/failpoints/vzmaster, bin/failpoints/vznode], minutes: 1, needs: [lab]}
  race: {setup: [bin/race/vzmaster, bin/race/vznode], minutes: 7, guards: [scripts/build.sh]} # also compiles, once for all, what the race suites share
  etcd: {setup: [bin/vzetcd, bin/vzdemo], minutes: 1.5, needs: [lab], uses: [./e2e/lab/vzetcd, ./e2e/demo]}
  provider: {setup: [bin/terraform-provider-vzcluster], minutes: 1.5, uses: [./terraform-provider-vzcluster]}
  soak: {setup: [bin/vzsoak], minutes: 0.5, needs: [lab]}
  releases: {setup: [release-496292b, release-6a452d4, release-8d99bff0], minutes: 3, needs: [lab], guards: [scripts/release.sh]}
  released-provider: {command: [scripts/release.sh, 8d99bff0, provider], minutes: 1, needs: [releases, provider]}
  released-packages: {command: [scripts/release.sh, 8d99bff0, packages], minutes: 6, needs: [releases]}
  packages: {command: [scripts/package.sh], minutes: 3, needs: [lab], guards: [packaging, scripts/package.sh, scripts/install.sh]}
  restic: {setup: [restic], minutes: 0.5, guards: [scripts/restic.sh]}
  lxc: {setup: [lxc], minutes: 0.5, guards: [scripts/lxc.sh]}
  tofu: {setup: [tofu], minutes: 0.5, guards: [scripts/tofu.sh]}
  vm-12: {setup: [vm-debian-12], minutes: 3, needs: [vm-13]}
  vm-13: {setup: [vm-debian-13], minutes: 3, needs: [failpoints, debian-redis], guards: [packaging, scripts/vm-images.sh, scripts/install.sh]}
  vm-zfs: {setup: [vm-zfs], minutes: 12, needs: [failpoints], guards: [packaging, scripts/vm-images.sh, scripts/vm-zfs.sh]}

suites:
  # make test: without a lab.
  - name: others
    groups: [test, unit]
    minutes: 5
    load: computes
    packages: [./...]
    skips: {TestVictim: started by the other tests}
    guards: [cmd, internal, pkg, proto, docs, packaging]
  - name: master
    groups: [test, unit]
    minutes: 4
    load: computes
    packages: [./pkg/master/...]
    uses: [./cmd/...]
    guards: [pkg/master, docs/architecture.md, docs/cli.md, docs/routes.md]
  - name: node
    groups: [test, unit]
    minutes: 3.5
    load: computes
    packages: [./pkg/node/...]
    needs: [restic]
    guards: [pkg/node, docs/migration-audit.md]
  - name: migrate
    groups: [test, unit]
    minutes: 2.7
    load: computes
    packages: [./pkg/migrate/...]
    guards: [pkg/migrate]
  - name: movetest
    groups: [test, unit]
    minutes: 3.5
    load: waits
    packages: [./pkg/node/container/movetest]
    needs: [debian-redis]
    guards: [pkg/node]
  - name: models
    groups: [test, unit]
    minutes: 0.8
    load: computes
    packages: [./model/...]
    guards: [model, pkg/migrate, pkg/failover, pkg/master, pkg/node] # the mutants are patches of those
  - name: model-recovery
    groups: [test, unit]
    minutes: 0.3
    load: computes
    packages: [./model/recovery]
    guards: [internal/takeover, pkg/failover]
  - name: simulator-core
    groups: [test, unit]
    minutes: 1.5
    load: computes
    packages: [./e2e/sim]
    tests: [TestScenarios, TestDisasters, TestRecoveryTable, TestReplicasInMaintenance, TestRemovalOfANodeWithCopies, TestRollingStopsAndResumes]
    guards: [pkg/master, pkg/node/*.go, pkg/migrate/*.go]
  - name: provider
    groups: [test, unit]
    minutes: 0.2
    load: computes
    packages: [./terraform-provider-vzcluster/...]
    guards: [terraform-provider-vzcluster, docs/opentofu.md]
  - name: census-verdicts
    groups: [test, unit]
    minutes: 0.1
    load: computes
    packages: [./e2e/census/...]
    guards: [e2e/census, e2e/fidelity, e2e/vm/unlike_test.go, docs/design/state.md]
  - name: tools
    groups: [test, unit]
    minutes: 0.5
    load: computes
    packages: [./tools/...]
    guards: [tools]

  # make test: with real hosts, containers and CRIU.
  - name: real-core
    groups: [test]
    minutes: 2.5
    load: waits
    packages: [./e2e/real]
    tests: [TestLife, TestTerminal, TestAgentKilled, TestLauncherKilled, TestMigrateThereAndBack, TestStateTravels, TestPostCopy, TestRoles, TestStopAndCopy]
    needs: [lab, debian-redis, debian-postgres]
    guards: [pkg/migrate, pkg/node/internal/move, pkg/node/internal/checkpoint]
  - name: masters-core
    groups: [test]
    minutes: 1.3
    load: waits
    packages: [./e2e/masters]
    tests: [TestDamagedLog, TestGrowAndShrink, TestSnapshotRestore]
    needs: [lab]
    guards: [pkg/store, pkg/master/internal/peers, docs/masters.md]
  - name: ha
    groups: [test]
    minutes: 3.6
    load: waits
    packages: [./e2e/ha]
    needs: [failpoints]
    guards: [pkg/failover, pkg/node/guard, pkg/master/internal/control/ha]
  - name: fidelity-core
    groups: [test]
    minutes: 2.7
    load: waits
    packages: [./e2e/fidelity]
    tests: [TestCarried]
    needs: [failpoints]
    guards: [pkg/node/internal/carry, third_party/criu/patches]
  - name: guests-core
    groups: [test]
    minutes: 1.5
    load: waits
    packages: [./e2e/guests]
    tests: [TestSystemdMigrates/debian-13-systemd]
    needs: [lab, debian-12-systemd, debian-13-systemd]
    guards: [pkg/node/internal/guest, pkg/node/internal/guestnet]
  - name: storage
    groups: [test]
    minutes: 5.5
    load: waits
    packages: [./e2e/storage]
    needs: [failpoints]
    guards: [pkg/node/internal/storage, pkg/node/internal/cglimit, pkg/node/internal/account, pkg/node/internal/usage]
  - name: trees
    groups: [test]
    minutes: 2.2
    load: waits
    packages: [./e2e/trees]
    needs: [lab]
    guards: [internal/fstree, internal/tarfile, pkg/migrate/rootsync]
  - name: volumes
    groups: [test]
    minutes: 2.5
    load: waits
    packages: [./e2e/volumes]
    needs: [lab, debian-postgres, debian-12-systemd]
    guards: [pkg/node/internal/storage, pkg/node/internal/copies]
  - name: replica
    groups: [test]
    minutes: 3.3
    load: waits
    packages: [./e2e/replica]
    needs: [failpoints]
    guards: [pkg/node/internal/standby, pkg/node/internal/replicate, pkg/master/internal/control/replica]
  - name: sequence
    groups: [test]
    minutes: 1.5
    load: computes
    packages: [./e2e/sequence]
    args: [-shrink, 0s]
    needs: [failpoints, restic]
    guards: [pkg/failover, pkg/verify, pkg/master/internal/control, pkg/node/internal/copies, pkg/node/internal/standby]
  - name: backup-core
    groups: [test]
    minutes: 2
    load: waits
    packages: [./e2e/backup]
    tests: [TestOwnDisks/Snapshots/dir, TestOwnDisks/Archive/image]
    needs: [failpoints, restic, debian-redis]
    guards: [pkg/backup, pkg/node/internal/task, pkg/node/internal/capture, pkg/node/internal/restic, pkg/master/internal/control/schedule]
  - name: network
    groups: [test]
    minutes: 4
    load: waits
    packages: [./e2e/network]
    needs: [failpoints]
    guards: [pkg/node/network, pkg/node/internal/hostnet, pkg/node/internal/dnsmasq, pkg/master/internal/control/networks]
  - name: maintenance-core
    groups: [test]
    minutes: 1.2
    load: waits
    packages: [./e2e/maintenance]
    tests: [TestFullCluster]
    needs: [lab]
    guards: [pkg/master/internal/control/maintenance]
  - name: balance
    groups: [test]
    minutes: 0.7
    load: waits
    packages: [./e2e/balance]
    needs: [lab, debian-redis]
    guards: [pkg/balance, pkg/scheduler, pkg/master/internal/control/rebalance]
  - name: switching
    groups: [test]
    minutes: 3.3
    load: waits
    packages: [./e2e/switching]
    needs: [lab, lxc, debian-12-systemd]
    guards: [internal/frontend/importer, internal/frontend/foreign, internal/frontend/openvz, cmd/vzctl-cluster/internal/origin, docs/switching.md]
  - name: web-core
    groups: [test]
    minutes: 0.7
    load: waits
    packages: [./e2e/web]
    tests: [TestManual, TestFormatting]
    needs: [lab]
    guards: [web, pkg/master/internal/rest, docs/api.md, scripts/web.sh]
  - name: client
    groups: [test]
    minutes: 1.4
    load: waits
    packages: [./e2e/client]
    needs: [lab, ansible]
    guards: [pkg/client, docs/client.md, docs/ansible.md]
  - name: manual
    groups: [test]
    minutes: 3
    load: waits
    packages: [./e2e/manual]
    needs: [lab, restic]
    guards: [docs, README.md, cmd/vzctl-cluster]
  - name: lab
    groups: [test]
    minutes: 0.6
    load: waits
    packages: [./e2e/lab, ./e2e/demo, ./e2e/faultfs, ./e2e/bench/migrate]
    needs: [lab]
    guards: [e2e/lab, e2e/harness]
  - name: gossip
    groups: [test]
    minutes: 0.2
    load: alone
    packages: [./e2e/gossip]
    guards: [pkg/member]

  # The rest of those areas, and the others.
  - name: faults
    minutes: 5
    load: computes
    packages: [./e2e/faults]
    needs: [failpoints, debian-redis]
    guards: [pkg/migrate, pkg/failpoint, pkg/master/internal/control/migration]
  - name: tofu
    minutes: 5.4
    load: waits
    packages: [./e2e/tofu]
    needs: [lab, provider, tofu]
    guards: [terraform-provider-vzcluster, pkg/client, docs/opentofu.md]
  - name: generated
    minutes: 5.5
    load: waits
    packages: [./e2e/generated]
    needs: [failpoints, debian-12-systemd]
    guards: [pkg/node/internal/carry, third_party/criu/patches]
  - name: fidelity
    minutes: 4.3
    load: waits
    packages: [./e2e/fidelity]
    needs: [failpoints]
    guards: [pkg/node/internal/carry, third_party/criu/patches]
  - name: twins
    minutes: 4
    load: waits
    packages: [./e2e/fidelity]
    tests: [TestTwinsAreUpdated, TestTwinsAreMadeAnew, TestTwinsAreGivenUp, TestTwinsPayForTheirMemory, TestTwinsThatHaveSpoiledTheCopy,
      TestTwinsWhoseThawLosesAConnection, TestFaultsOfTwins, TestTwinsAfterARestartOfTheTarget, TestSysctlsChangeAfterTheReadAhead,
      TestTwinsOfAServerThatSpeaksFirst, TestSharedFilesAtTheFreeze, TestHalfOpenConnectionBehindRules]
    env: [VZCLUSTER_STANDBY=1]
    needs: [failpoints]
    guards: [pkg/node/internal/twins, third_party/criu/patches]
  - name: twins-cases
    minutes: 2.7
    load: waits
    packages: [./e2e/fidelity]
    again: true
    tests: [TestCarried]
    env: [VZCLUSTER_STANDBY=1]
    needs: [failpoints]
    guards: [pkg/node/internal/twins]
  - name: twins-programs
    minutes: 6
    load: waits
    packages: [./e2e/generated]
    again: true
    tests: [TestPrograms, TestMeddling]
    env: [VZCLUSTER_STANDBY=1]
    needs: [failpoints, debian-12-systemd]
    guards: [pkg/node/internal/twins]
  - name: census
    minutes: 6
    load: waits
    packages: [./e2e/fidelity]
    tests: [TestCensus]
    args: [-census]
    needs: [failpoints]
    guards: [e2e/census, pkg/node/internal/carry, third_party/criu/patches]
  - name: security-groups
    minutes: 2.5
    load: waits
    packages: [./e2e/network]
    tests: [TestSecurityGroupsAgainstAModel, TestSecurityGroupsUnderFaults]
    needs: [failpoints]
    guards: [pkg/node/internal/secgroup, pkg/node/network, pkg/node/internal/hostnet]
  - name: maintenance
    minutes: 5
    load: computes
    packages: [./e2e/maintenance]
    needs: [lab, debian-12-systemd]
    guards: [pkg/master/internal/control/maintenance]
  - name: nesting
    minutes: 4
    load: waits
    packages: [./e2e/nesting]
    needs: [lab, debian-12-systemd-nesting]
    guards: [pkg/node/internal/sandbox]
  - name: guests
    minutes: 6.7
    load: waits
    packages: [./e2e/guests]
    needs: [lab, debian-12-systemd, debian-13-systemd]
    guards: [pkg/node/internal/guest, pkg/node/internal/guestnet]
  - name: health
    minutes: 2.5
    load: waits
    packages: [./e2e/guests]
    tests: [TestHealthCheck]
    needs: [lab, debian-12-systemd, debian-13-systemd]
    guards: [internal/health, pkg/node/internal/enter]
  - name: writers
    minutes: 1
    load: alone
    packages: [./e2e/real]
    tests: [TestHeavyWriter, TestThrottled, TestLadderTakesPostCopy]
    needs: [lab, debian-redis, debian-postgres]
    guards: [pkg/migrate, pkg/node/memtrack, pkg/node/memcopy]
  - name: real
    minutes: 8.6
    load: waits
    packages: [./e2e/real]
    needs: [lab, debian-redis, debian-postgres]
    guards: [pkg/migrate, pkg/node/internal/move, pkg/node/internal/checkpoint]
  - name: masters
    minutes: 7
    load: waits
    packages: [./e2e/masters]
    needs: [etcd, debian-redis, debian-12-systemd]
    guards: [pkg/store, pkg/master/internal/peers, docs/masters.md]
  - name: backup
    minutes: 6
    load: computes
    packages: [./e2e/backup]
    needs: [failpoints, restic, debian-redis, debian-postgres, debian-12-systemd]
    guards: [pkg/backup, pkg/node/internal/task, pkg/node/internal/capture, pkg/node/internal/restic, pkg/master/internal/control/schedule]
  - name: web
    minutes: 9
    load: computes
    packages: [./e2e/web]
    needs: [lab, browser, restic]
    guards: [web, pkg/master/internal/rest, docs/api.md, scripts/web.sh]
  - name: simulator
    minutes: 11
    load: computes
    packages: [./e2e/sim]
    guards: [pkg/master, pkg/node/*.go, pkg/migrate/*.go]
  - name: upgrade
    minutes: 6.5
    load: waits
    packages: [./e2e/masters]
    tests: [TestUpgradeFromRelease, TestCommandsWithReleasedMasters]
    needs: [released-provider, tofu, debian-13-systemd]
    guards: [pkg/store, pkg/cluster, proto]

  # The race detector.
  - name: race-master
    groups: [race]
    minutes: 22
    load: computes
    packages: [./pkg/master/...]
    again: true
    flags: [-race]
    needs: [race]
    guards: [pkg/master]
  - name: race-node
    groups: [race]
    minutes: 12
    load: computes
    packages: [./pkg/node/...]
    again: true
    flags: [-race]
    needs: [race, restic, debian-redis]
    guards: [pkg/node]
  - name: race-migrate
    groups: [race]
    minutes: 8
    load: computes
    packages: [./pkg/migrate/...]
    again: true
    flags: [-race]
    needs: [race]
    guards: [pkg/migrate]
  - name: race-simulator
    groups: [race]
    minutes: 40
    load: computes
    packages: [./e2e/sim]
    args: [-short]
    again: true
    flags: [-race]
    needs: [race]
    guards: [pkg/master, pkg/node/*.go, pkg/migrate/*.go]
  - name: race-daemons
    groups: [race]
    minutes: 5
    load: computes
    packages: [./e2e/real]
    again: true
    env: [VZ_DAEMONS=race]
    tests: [TestLife, TestTerminal, TestAgentKilled, TestLeaderKilled, TestMigrateThereAndBack, TestPostCopy, TestStopAndCopy]
    needs: [lab, race, debian-redis, debian-postgres]
    guards: [pkg/master, pkg/node, pkg/migrate]

  # Tests of a minute or more.
  - name: real-long
    groups: [long]
    minutes: 4
    load: waits
    packages: [./e2e/real]
    tests: [TestMigrateRound]
    needs: [lab, debian-redis, debian-postgres]
    guards: [pkg/migrate, pkg/node/internal/move, pkg/node/internal/checkpoint]
  - name: ha-long
    groups: [long]
    minutes: 2.6
    load: waits
    packages: [./e2e/ha]
    tests: [TestNoMasters, TestWallClock, TestTargetDiesAfterCommit]
    needs: [failpoints]
    guards: [pkg/failover, pkg/node/guard, pkg/master/internal/control/ha]
  - name: masters-long
    groups: [long]
    minutes: 5.8
    load: waits
    packages: [./e2e/masters]
    tests: [TestLeaderKilledEtcd, TestEtcdMemberHangs, TestRollingUpgrade]
    needs: [etcd]
    guards: [pkg/store, pkg/master/internal/peers, docs/masters.md]
  - name: replica-long
    groups: [long]
    minutes: 15
    load: waits
    packages: [./e2e/replica]
    tests: [TestPowerCutAtEveryStep, TestRolesChangeAfterCrashes, TestTargetDiesAfterCommit, TestRemovedNode]
    needs: [failpoints, debian-postgres]
    guards: [pkg/node/internal/standby, pkg/node/internal/replicate, pkg/master/internal/control/replica]
  - name: models-long
    groups: [long]
    minutes: 1
    load: computes
    packages: [./model/recovery]
    tests: [TestEveryPromiseHoldsWithMoreFaults]
    guards: [internal/takeover, pkg/failover]
  - name: replica-files
    groups: [long]
    minutes: 3
    load: waits
    packages: [./e2e/replica]
    tests: [TestStoreBeforeTheFreezeIsInASnapshot, TestDeletionNeedsNoRoom, TestRoundThatDoesNotFitInPlace, TestChangeOnTheReplicasHost, TestChangedReplicaStartsOnlyByName, TestRoundsWithAReleasedAgent]
    needs: [failpoints, releases]
    guards: [pkg/node/internal/standby, pkg/migrate/rootsync]
  - name: sequence-written
    groups: [long]
    minutes: 6
    load: computes
    packages: [./e2e/sequence]
    tests: [TestWritten]
    flags: [-parallel, "3"]
    args: [-shrink, 0s]
    needs: [failpoints, restic]
    guards: [pkg/failover, pkg/verify, pkg/master/internal/control, pkg/node/internal/copies, pkg/node/internal/standby]
  - name: balance-long
    groups: [long]
    minutes: 1.3
    load: computes
    packages: [./e2e/balance]
    tests: [TestHotNode]
    needs: [lab, debian-redis]
    guards: [pkg/balance, pkg/scheduler, pkg/master/internal/control/rebalance]
  - name: placement
    groups: [long]
    minutes: 5
    load: computes
    packages: [./e2e/placement]
    needs: [lab, debian-postgres]
    guards: [pkg/master/internal/placement, pkg/master/internal/control/ha, pkg/master/internal/control/rebalance, pkg/node/internal/cgroup]
  - name: hot-node
    groups: [long]
    minutes: 7
    load: alone
    packages: [./e2e/placement]
    tests: [TestHotNodeWithDefaults]
    needs: [lab, debian-postgres, debian-12-systemd]
    guards: [pkg/balance, pkg/master/internal/control/rebalance]
  - name: spare
    groups: [long]
    minutes: 1
    load: computes
    packages: [./pkg/master]
    tests: [TestSpareAgreesWithTheAnswer]
    again: true
    args: [-nodes, "6"]
    guards: [pkg/master/internal/placement]
  - name: week
    groups: [long]
    minutes: 6
    load: computes
    packages: [./pkg/master/internal/control/rebalance]
    tests: [TestWeek]
    again: true
    args: [-nodes, "100", -days, "7"]
    guards: [pkg/master/internal/placement, pkg/master/internal/control/outlook, pkg/master/internal/control/ha]
  - name: disasters
    groups: [long]
    minutes: 3.6
    load: waits
    packages: [./e2e/backup]
    tests: [TestDisasters]
    needs: [failpoints, restic]
    guards: [pkg/backup, pkg/node/internal/task, pkg/node/internal/capture, pkg/node/internal/restic, pkg/master/internal/control/schedule, pkg/master/internal/control/recovery, pkg/master/internal/control/notify]
  - name: restarts
    groups: [long]
    minutes: 3.2
    load: waits
    packages: [./e2e/backup]
    tests: [TestRestarts]
    needs: [failpoints]
    guards: [pkg/node/internal/monitor, pkg/master/internal/control/lifecycle, pkg/master/internal/control/notify]
  - name: archives
    groups: [long]
    minutes: 4
    load: computes
    packages: [./e2e/archives]
    needs: [lab]
    guards: [internal/child, internal/frontend/rootfs, pkg/node/unpack, pkg/backup]
  - name: pull
    groups: [long]
    minutes: 5
    load: waits
    packages: [./e2e/pull]
    needs: [failpoints, image-servers, debian-13-systemd, debian-postgres]
    guards: [cmd/vzctl-cluster/internal/imageserver, scripts/image-servers.sh, pkg/node/internal/application, pkg/node/internal/task, pkg/node/internal/console]
  - name: bounds
    groups: [long]
    minutes: 10
    load: computes
    packages: [./e2e/bounds]
    needs: [failpoints, releases, debian-12-systemd]
    guards: [pkg/internal/census, pkg/node/internal/carry, pkg/node/internal/checkpoint, docs/limits.md]
  - name: guests-long
    groups: [long]
    minutes: 5
    load: alone # beside others, the estimate for 1,000 processes exceeds the limit of 30 s
    packages: [./e2e/guests]
    tests: [TestCorpus, TestThousandProcesses, TestPostgresAcrossFileSystems]
    needs: [lab, debian-12-systemd, debian-13-systemd, debian-12-systemd-postgres]
    guards: [pkg/node/internal/carry, third_party/criu/patches]
  - name: switching-long
    groups: [long]
    minutes: 6.5
    load: waits
    packages: [./e2e/switching]
    tests: [TestGuestOfLXCSeesTheSame, TestGuestWithCommandsForItsRoutesSeesTheSame, TestGuestOfIncusSeesTheSame, TestImportDatabaseOverSSH, TestImportFromRealIncus, TestImportPrivilegedOverSSH, TestImportLosesItsLastAnswer, TestImportOverSilentConnection]
    needs: [lab, lxc, incus, debian-12-systemd, debian-postgres]
    guards: [internal/frontend/importer, internal/frontend/foreign, internal/frontend/openvz, cmd/vzctl-cluster/internal/origin, docs/switching.md, scripts/incus.sh]

  # Many cases.
  - name: corpus-common
    groups: [corpus]
    minutes: 15 # with the building of its template
    load: alone
    packages: [./e2e/guests]
    again: true
    tests: [TestCorpus]
    args: [-services, common]
    needs: [lab, debian-12-systemd, debian-13-systemd]
    guards: [pkg/node/internal/carry, third_party/criu/patches]
  - name: corpus-network
    groups: [corpus]
    minutes: 15 # with the building of its template
    load: alone
    packages: [./e2e/guests]
    again: true
    tests: [TestCorpus]
    args: [-services, network]
    needs: [lab, debian-12-systemd, debian-13-systemd]
    guards: [pkg/node/internal/carry, third_party/criu/patches]
  - name: corpus-applications
    groups: [corpus]
    minutes: 15 # with the building of its template
    load: alone
    packages: [./e2e/guests]
    again: true
    tests: [TestCorpus]
    args: [-services, applications]
    needs: [lab, debian-12-systemd, debian-13-systemd]
    guards: [pkg/node/internal/carry, third_party/criu/patches]
  - name: corpus-dovecot
    groups: [corpus]
    minutes: 2
    load: computes
    packages: [./e2e/guests]
    tests: [TestDovecot]
    needs: [lab, debian-12-systemd, debian-13-systemd]
    guards: [pkg/node/internal/carry/files, pkg/node/internal/storage]
  - name: outside-python
    groups: [outside]
    minutes: 20
    load: alone
    packages: [./e2e/outside]
    tests: [TestCPython]
    args: [-moves, "100"]
    needs: [lab, debian-13-outside]
    guards: [pkg/node/internal/carry, third_party/criu/patches]
  - name: outside-stress
    groups: [outside]
    minutes: 20
    load: alone
    packages: [./e2e/outside]
    tests: [TestStressNG]
    args: [-moves, "100"]
    needs: [lab, debian-13-outside]
    guards: [pkg/node/internal/carry, third_party/criu/patches]
  - name: outside-postgres
    groups: [outside]
    minutes: 20
    load: alone
    packages: [./e2e/outside]
    tests: [TestPostgreSQL]
    args: [-moves, "100"]
    needs: [lab, debian-13-outside]
    guards: [pkg/node/internal/carry, third_party/criu/patches]
  - name: twins-python
    groups: [outside]
    minutes: 25
    load: alone
    packages: [./e2e/outside]
    again: true
    tests: [TestCPython]
    args: [-standby, -moves, "30"]
    needs: [lab, debian-13-outside]
    guards: [pkg/node/internal/twins]
  - name: twins-stress
    groups: [outside]
    minutes: 25
    load: alone
    packages: [./e2e/outside]
    again: true
    tests: [TestStressNG]
    args: [-standby, -moves, "30"]
    needs: [lab, debian-13-outside]
    guards: [pkg/node/internal/twins]
  - name: twins-postgres
    groups: [outside]
    minutes: 20
    load: alone
    packages: [./e2e/outside]
    again: true
    tests: [TestPostgreSQL]
    args: [-standby, -moves, "20"]
    needs: [lab, debian-13-outside]
    guards: [pkg/node/internal/twins]
  - name: churn
    minutes: 28
    load: computes
    packages: [./e2e/guests]
    again: true
    tests: [TestCorpus, TestConstantForking]
    args: [-services, nginx, -churn, "100"]
    needs: [lab, debian-12-systemd, debian-13-systemd]
    guards: [pkg/node/internal/carry, third_party/criu/patches]
  - name: published
    minutes: 33
    load: computes
    packages: [./e2e/guests]
    again: true
    tests: [TestPublished]
    args: [-published]
    needs: [lab, debian-12-systemd, debian-13-systemd]
    guards: [pkg/node/internal/guest, pkg/node/internal/guestnet]
  - name: published-more
    minutes: 2.5
    load: waits
    packages: [./e2e/guests]
    tests: [TestPublishedCloudInit, TestPublishedWithoutRunlevel]
    args: [-published]
    needs: [lab, debian-12-systemd, debian-13-systemd]
    guards: [pkg/node/internal/guest, pkg/node/internal/guestnet]
  - name: programs
    minutes: 33
    load: computes
    packages: [./e2e/generated]
    again: true
    tests: [TestPrograms]
    args: [-seeds, "500"]
    needs: [failpoints, debian-12-systemd]
    guards: [pkg/node/internal/carry, third_party/criu/patches]
  - name: without
    minutes: 15
    load: computes
    packages: [./e2e/generated]
    again: true
    tests: [TestWithout]
    args: [-without, all]
    needs: [failpoints, debian-12-systemd]
    guards: [pkg/node/internal/carry, third_party/criu/patches]
  - name: sim
    minutes: 29
    load: computes
    packages: [./e2e/sim]
    again: true
    tests: [TestRandom, TestRandomReplicas, TestRandomEvacuations, TestRandomGateways, TestPlannerIsComplete, TestRoomHints, TestPlansFromDisorder]
    args: [-seeds, "2000", -fleets, "1000"]
    guards: [pkg/master, pkg/node/*.go, pkg/migrate/*.go]
  - name: sequence-1
    groups: [sequences]
    minutes: 8.5
    load: alone
    packages: [./e2e/sequence]
    again: true
    tests: [TestDrawn]
    flags: [-parallel, "4"]
    args: [-first, "1", -seeds, "24"]
    needs: [failpoints, restic]
    guards: [pkg/failover, pkg/verify, pkg/master/internal/control, pkg/node/internal/copies, pkg/node/internal/standby]
  - name: sequence-2
    groups: [sequences]
    minutes: 8.5
    load: alone
    packages: [./e2e/sequence]
    again: true
    tests: [TestDrawn]
    flags: [-parallel, "4"]
    args: [-first, "25", -seeds, "24"]
    needs: [failpoints, restic]
    guards: [pkg/failover, pkg/verify, pkg/master/internal/control, pkg/node/internal/copies, pkg/node/internal/standby]
  - name: sequence-3
    groups: [sequences]
    minutes: 8.5
    load: alone
    packages: [./e2e/sequence]
    again: true
    tests: [TestDrawn]
    flags: [-parallel, "4"]
    args: [-first, "49", -seeds, "24"]
    needs: [failpoints, restic]
    guards: [pkg/failover, pkg/verify, pkg/master/internal/control, pkg/node/internal/copies, pkg/node/internal/standby]
  - name: soak
    minutes: 32
    load: alone
    command: [bin/vzsoak]
    uses: [./e2e/soak]
    needs: [soak]
    guards: [e2e/soak, pkg/migrate, pkg/failover]
  - name: mutants
    minutes: 12
    load: computes
    command: [scripts/mutants.sh]
    uses: [./e2e/sim, ./model/...]
    guards: [model, scripts/mutants.sh, pkg/migrate, pkg/master, pkg/node, e2e/sim]
  - name: fuzz
    minutes: 50
    load: alone
    command: [scripts/fuzz.sh]
    uses: [./...]
    guards: [cmd, internal, pkg, model, tools, e2e/internal, scripts/fuzz.sh]

  # Debian's kernels in QEMU.
  - name: vm-short
    minutes: 3
    load: emulates
    packages: [./e2e/vm]
    again: true
    tests: [TestCgroupV2]
    args: [-vm, -short]
    needs: [vm-13]
    guards: [pkg/node/internal/cgroup]
  - name: vm-cgroup2
    groups: [vm]
    minutes: 24
    load: alone
    packages: [./e2e/vm]
    tests: [TestCgroupV2]
    args: [-vm]
    needs: [vm-13]
    guards: [pkg/node/internal/cgroup]
  - name: vm-memory
    groups: [vm]
    minutes: 7
    load: alone # its guests grow by the clock, and a move has to be quicker
    packages: [./e2e/vm]
    tests: [TestOvercommit]
    args: [-vm]
    needs: [vm-13]
    guards: [pkg/node/internal/cgroup, pkg/node/internal/usage, pkg/master/internal/control/rebalance]
  - name: vm-limits
    groups: [vm]
    minutes: 6.5
    load: emulates
    packages: [./e2e/vm]
    tests: [TestQuotasAndLimits]
    args: [-vm]
    needs: [vm-13]
    guards: [pkg/node/internal/storage, pkg/node/internal/cglimit]
  - name: vm-systemd
    groups: [vm]
    minutes: 20
    load: emulates
    packages: [./e2e/vm]
    tests: [TestSystemdGuest]
    args: [-vm]
    needs: [vm-13, debian-13-systemd]
    guards: [pkg/node/internal/guest, pkg/node/internal/guestnet]
  - name: vm-kernel
    groups: [vm]
    minutes: 12.5
    load: emulates
    packages: [./e2e/vm]
    tests: [TestKernelUpgrade]
    args: [-vm]
    needs: [vm-12, debian-12-systemd]
    guards: [pkg/master/internal/control/maintenance]
  - name: vm-twins
    groups: [vm]
    minutes: 6
    load: alone # twins are given up after 25 s
    packages: [./e2e/vm]
    tests: [TestTwins]
    args: [-vm]
    needs: [vm-12, debian-12-systemd]
    guards: [pkg/node/internal/twins, pkg/node/internal/ahead, internal/kernel]
  - name: vm-unlike
    groups: [vm]
    minutes: 12
    load: alone
    packages: [./e2e/vm]
    tests: [TestUnlikeHosts]
    args: [-vm]
    needs: [vm-12, debian-12-systemd]
    guards: [e2e/census/probes, e2e/fidelity/testdata/template.sh, pkg/node/internal/rlimit, pkg/node/internal/carry/tcp]
  - name: vm-cpus
    groups: [vm]
    minutes: 5
    load: emulates
    packages: [./e2e/vm]
    tests: [TestUnlikeCPUs]
    args: [-vm, -short]
    needs: [vm-13]
    guards: [pkg/node/internal/cpuid, pkg/cluster/cpu*.go]
  - name: vm-networks
    groups: [vm]
    minutes: 4.5
    load: emulates
    packages: [./e2e/vm]
    tests: [TestNetworks]
    args: [-vm]
    needs: [vm-13]
    guards: [pkg/node/network]
  - name: vm-groups
    groups: [vm]
    minutes: 3
    load: emulates
    packages: [./e2e/vm]
    tests: [TestSecurityGroups]
    args: [-vm]
    needs: [vm-12]
    guards: [pkg/node/internal/secgroup]
  - name: vm-apparmor
    groups: [vm]
    minutes: 9.5
    load: emulates
    packages: [./e2e/vm]
    tests: [TestAppArmor]
    args: [-vm]
    needs: [vm-12]
    guards: [internal/apparmor]
  - name: vm-config
    groups: [vm]
    minutes: 7.5
    load: emulates
    packages: [./e2e/vm]
    tests: [TestConfiguration]
    args: [-vm]
    needs: [vm-12]
    guards: [internal/envfile]
  - name: vm-nesting
    groups: [vm]
    minutes: 5.5
    load: emulates
    packages: [./e2e/vm]
    tests: [TestNesting]
    args: [-vm]
    needs: [vm-13, debian-12-systemd-nesting]
    guards: [pkg/node/internal/sandbox]
  - name: vm-identity
    groups: [vm]
    minutes: 9.5
    load: alone
    packages: [./e2e/vm]
    tests: [TestFileIdentity]
    args: [-vm]
    needs: [vm-13, debian-samba]
    guards: [pkg/node/internal/storage]
  - name: vm-zfs
    groups: [vm]
    minutes: 12
    load: emulates
    packages: [./e2e/vm]
    tests: [TestZFS]
    args: [-vm]
    needs: [vm-zfs]
    guards: [pkg/node/internal/storage, internal/durable, internal/fstree, pkg/migrate/rootsync, pkg/migrate/fswatch, cmd/vznode/internal/hostcheck]
  - name: vm-zfs-data
    groups: [vm]
    minutes: 6
    load: emulates
    packages: [./e2e/vm]
    tests: [TestZFSData]
    args: [-vm]
    needs: [vm-zfs]
    guards: [pkg/node/internal/storage, internal/fstree, pkg/node/internal/carry/files/unlinked.go]
  - name: vm-packages
    groups: [vm]
    minutes: 17
    load: alone
    packages: [./e2e/vm]
    tests: [TestPackages]
    args: [-vm]
    needs: [vm-12, packages]
    guards: [packaging]
  - name: vm-upgrade
    groups: [vm]
    minutes: 16
    load: alone
    packages: [./e2e/vm]
    tests: [TestPackageUpgrade]
    args: [-vm]
    needs: [vm-12, packages, released-packages]
    guards: [packaging]
  - name: vm-conversion
    groups: [vm]
    minutes: 5
    load: alone
    packages: [./e2e/vm]
    tests: [TestConversion]
    args: [-vm]
    needs: [vm-13, packages]
    guards: [packaging]
  - name: vm-density
    groups: [vm]
    minutes: 14
    load: alone
    packages: [./e2e/vm]
    tests: [TestHundredGuests]
    args: [-vm]
    needs: [vm-13, packages, debian-13-systemd]
    guards: [packaging/sysctl]
  - name: vm-shared
    groups: [vm]
    minutes: 18
    load: alone
    packages: [./e2e/vm]
    tests: [TestSharedStorage]
    args: [-vm]
    needs: [vm-13, storage-servers]
    guards: [pkg/node/internal/storage, scripts/storage-servers.sh]
