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
      scripts/debian.sh, scripts/deps.sh, scripts/scratch-disk.sh, scripts/template*.sh]
  lab:
    setup: [bin/vzmaster, bin/vznode, bin/vzctl-cluster, bin/vzlab, bin/vzprobe, bin/vzwork, bin/vzmemcheck]
    minutes: 4
    uses: [./cmd/..., ./e2e/lab/vzlab, ./e2e/redisprobe/vzprobe, ./e2e/workload/vzwork, ./e2e/memcheck]
    guards: [scripts/build.sh]
  failpoints: {setup: [bin/failpoints/vzmaster, bin/failpoints/vznode], minutes: 1, needs: [lab]}
  race: {setup: [bin/race/vzmaster, bin/race/vznode], minutes: 5, needs: [lab]}
  etcd: {setup: [bin/vzetcd, bin/vzdemo], minutes: 1.5, needs: [lab], uses: [./e2e/lab/vzetcd, ./e2e/demo]}
  provider: {setup: [bin/terraform-provider-vzcluster], minutes: 1.5, uses: [./terraform-provider-vzcluster]}
  soak: {setup: [bin/vzsoak], minutes: 0.5, needs: [lab]}
  releases: {setup: [release-496292b, release-6a452d4, release-8d99bff0], minutes: 3, needs: [lab], guards: [scripts/release.sh]}
  released-provider: {command: [scripts/release.sh, 8d99bff0, provider], minutes: 1, needs: [releases, provider]}
  packages: {command: [scripts/package.sh], minutes: 3, needs: [lab], guards: [packaging, scripts/package.sh, scripts/install.sh]}
  vm-12: {setup: [vm-debian-12], minutes: 3, needs: [vm-13]}
  vm-13: {setup: [vm-debian-13], minutes: 3, needs: [failpoints, debian-redis], guards: [packaging, scripts/vm-images.sh, scripts/install.sh]}

suites:
  # Without a lab.
  - name: others
    groups: [test, unit]
    minutes: 4
    load: computes
    packages: [./...]
    skips: {TestVictim: started by the other tests} # the process that the tests of failpoints start and kill
    guards: [cmd, internal, pkg, proto, docs, packaging]
  - name: master
    groups: [test, unit]
    minutes: 3
    load: computes
    packages: [./pkg/master/...]
    guards: [pkg/master, docs/architecture.md, docs/cli.md, docs/routes.md]
    uses: [./cmd/...] # their imports are checked
  - name: migrate
    groups: [test, unit]
    minutes: 2
    load: computes
    packages: [./pkg/migrate/...]
    guards: [pkg/migrate]
  - name: node
    groups: [test, unit]
    minutes: 3
    load: computes
    packages: [./pkg/node/...]
    needs: [restic]
    guards: [pkg/node, docs/fidelity.md]
  - name: movetest
    groups: [test, unit]
    minutes: 2.5
    load: waits
    packages: [./pkg/node/container/movetest]
    needs: [debian-redis]
    guards: [pkg/node]
  - name: provider
    groups: [test, unit]
    minutes: 0.5
    load: computes
    packages: [./terraform-provider-vzcluster/...]
    guards: [terraform-provider-vzcluster, docs/opentofu.md]
  - name: models
    groups: [test, unit]
    minutes: 2
    load: computes
    packages: [./model/...]
    guards: [model, pkg/migrate, pkg/failover]
  - name: simulator
    groups: [test, unit]
    minutes: 8
    load: computes
    packages: [./e2e/sim]
    guards: [pkg/master, pkg/node/*.go, pkg/migrate/*.go]

  # With real hosts and containers.
  - {name: lab, groups: [test], minutes: 1, load: waits, packages: [./e2e/lab, ./e2e/demo, ./e2e/faultfs, ./e2e/bench/migrate], needs: [lab], guards: [e2e/lab]}
  - {name: real, groups: [test], minutes: 9, load: waits, packages: [./e2e/real], needs: [lab, debian-redis, debian-postgres], guards: [pkg/migrate, pkg/node]}
  - {name: masters, groups: [test], minutes: 10, load: waits, packages: [./e2e/masters], needs: [etcd, debian-redis, debian-12-systemd], guards: [pkg/store, docs/masters.md]}
  - {name: upgrade, minutes: 6, load: waits, packages: [./e2e/masters], tests: [TestUpgradeFromRelease], needs: [released-provider, tofu, debian-13-systemd], guards: [pkg/store, proto]}
  - {name: ha, groups: [test], minutes: 6, load: waits, packages: [./e2e/ha], needs: [lab], guards: [pkg/failover]}
  - {name: guests, groups: [test], minutes: 6, load: waits, packages: [./e2e/guests], needs: [lab, debian-12-systemd, debian-13-systemd], guards: [pkg/node/internal/guest]}
  - {name: nesting, groups: [test], minutes: 3, load: waits, packages: [./e2e/nesting], needs: [lab, debian-12-systemd-nesting], guards: [pkg/node/internal/sandbox]}
  - {name: storage, groups: [test], minutes: 3, load: waits, packages: [./e2e/storage], needs: [failpoints], guards: [pkg/node/internal/storage]}
  - {name: trees, groups: [test], minutes: 3, load: waits, packages: [./e2e/trees], needs: [lab], guards: [internal/fstree]}
  - {name: volumes, groups: [test], minutes: 3, load: waits, packages: [./e2e/volumes], needs: [lab, debian-postgres, debian-12-systemd], guards: [pkg/node/internal/storage]}
  - {name: replica, groups: [test], minutes: 3, load: waits, packages: [./e2e/replica], needs: [failpoints], guards: [pkg/node/internal/standby]}
  - {name: faults, groups: [test], minutes: 4, load: waits, packages: [./e2e/faults], needs: [failpoints, debian-redis], guards: [pkg/migrate]}
  - {name: backup, groups: [test], minutes: 11, load: computes, packages: [./e2e/backup], needs: [failpoints, restic, debian-redis, debian-postgres, debian-12-systemd], guards: [pkg/backup]}
  - {name: manual, groups: [test], minutes: 3, load: waits, packages: [./e2e/manual], needs: [lab, restic], guards: [docs, README.md]}
  - {name: fidelity, groups: [test], minutes: 3, load: waits, packages: [./e2e/fidelity], needs: [failpoints], guards: [pkg/node/internal/carry]}
  - {name: generated, groups: [test], minutes: 3, load: waits, packages: [./e2e/generated], needs: [failpoints, debian-12-systemd], guards: [pkg/node/internal/carry]}
  - {name: maintenance, groups: [test], minutes: 3, load: waits, packages: [./e2e/maintenance], needs: [lab, debian-12-systemd], guards: [pkg/master/internal/control/maintenance]}
  - {name: web, groups: [test], minutes: 9, load: waits, packages: [./e2e/web], needs: [lab, browser, restic], guards: [web, docs/api.md]}
  - {name: network, groups: [test], minutes: 3, load: waits, packages: [./e2e/network], needs: [failpoints], guards: [pkg/node/network]}
  - {name: balance, groups: [test], minutes: 2, load: waits, packages: [./e2e/balance], needs: [lab, debian-redis], guards: [pkg/balance]}
  - {name: switching, groups: [test], minutes: 3, load: waits, packages: [./e2e/switching], needs: [lab, lxc, debian-12-systemd], guards: [internal/importer, docs/switching.md]}
  - {name: client, groups: [test], minutes: 1, load: waits, packages: [./e2e/client], needs: [lab, ansible], guards: [pkg/client, docs/client.md, docs/ansible.md]}
  - {name: tofu, groups: [test], minutes: 1.5, load: waits, packages: [./e2e/tofu], needs: [lab, provider, tofu], guards: [terraform-provider-vzcluster, docs/opentofu.md]}
  - {name: writers, groups: [test], minutes: 2, load: alone, packages: [./e2e/real], tests: [TestHeavyWriter, TestThrottled, TestLadderTakesPostCopy], needs: [lab, debian-redis, debian-postgres], guards: [pkg/migrate]}
  - {name: gossip, groups: [test], minutes: 1, load: alone, packages: [./e2e/gossip], guards: [pkg/member]}

  - {name: real-long, groups: [long], minutes: 3, load: waits, packages: [./e2e/real], tests: [TestMigrateRound], needs: [lab, debian-redis, debian-postgres], guards: [pkg/migrate]}
  - {name: ha-long, groups: [long], minutes: 5, load: waits, packages: [./e2e/ha], tests: [TestNoMasters, TestWallClock, TestTargetDiesAfterCommit], needs: [lab], guards: [pkg/failover]}
  - {name: masters-long, groups: [long], minutes: 5, load: waits, packages: [./e2e/masters], tests: [TestLeaderKilledEtcd, TestEtcdMemberHangs, TestRollingUpgrade], needs: [etcd], guards: [pkg/store]}
  - {name: replica-long, groups: [long], minutes: 10, load: waits, packages: [./e2e/replica], tests: [TestPowerCutAtEveryStep, TestRolesChangeAfterCrashes, TestTargetDiesAfterCommit, TestRemovedNode], needs: [failpoints, debian-postgres], guards: [pkg/node/internal/standby]}
  - {name: balance-long, groups: [long], minutes: 3, load: computes, packages: [./e2e/balance], tests: [TestHotNode], needs: [lab, debian-redis], guards: [pkg/balance]}
  - {name: disasters, groups: [long], minutes: 6, load: waits, packages: [./e2e/backup], tests: [TestDisasters], needs: [failpoints, restic], guards: [pkg/backup]}
  - {name: pull, groups: [long], minutes: 2, load: waits, packages: [./e2e/pull], needs: [lab, image-servers, debian-13-systemd], guards: [cmd/vzctl-cluster/internal/imageserver]}
  - {name: guests-long, groups: [long], minutes: 6, load: computes, packages: [./e2e/guests], tests: [TestCorpus, TestThousandProcesses, TestPostgresAcrossFileSystems], needs: [lab, debian-12-systemd, debian-13-systemd, debian-12-systemd-postgres], guards: [pkg/node/internal/carry]}
  - {name: switching-long, groups: [long], minutes: 6, load: waits, packages: [./e2e/switching], tests: [TestImportDatabaseOverSSH, TestImportFromRealIncus, TestImportPrivilegedOverSSH, TestImportLosesItsLastAnswer, TestImportOverSilentConnection], needs: [lab, lxc, incus, debian-12-systemd, debian-postgres], guards: [internal/importer]}
  - {name: published, minutes: 20, load: waits, packages: [./e2e/guests], tests: [TestPublishedCloudInit, TestPublishedWithoutRunlevel], args: [-published], needs: [lab], guards: [pkg/node/internal/guest]}
  - {name: vm, minutes: 20, load: emulates, packages: [./e2e/vm], args: [-vm], needs: [vm-12], guards: [pkg/node]}
  - {name: compat, minutes: 1, load: computes, packages: [./tools/...], guards: [tools]}
