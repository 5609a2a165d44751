# One definition of how Go is called. runc_nocriu: the agent drives CRIU itself, so libcontainer's own wrapper stays out.
# seccomp: containers get a filter. libcontainer's first steps in a new namespace are C: cgo is needed.
export GOTAGS := runc_nocriu,seccomp
export CGO_ENABLED := 1
# The same flags for programs, tests and checks: what is compiled with others is compiled once more.
export GOFLAGS := $(strip $(shell go env GOFLAGS) -trimpath)
# Property tests draw the same cases in every run. RAPID_SEED=0 draws new ones.
export RAPID_SEED ?= 1
VERSION := $(shell git describe --tags --always --dirty 2>/dev/null || echo unknown)
MODULE := github.com/vzcluster/vzcluster
GOBUILD = go build -tags $(GOTAGS) -ldflags '-X $(MODULE)/pkg/cluster.Version=$(VERSION)'

# Every program: bin/NAME from its folder.
PROGRAMS := vzmaster=./cmd/vzmaster vznode=./cmd/vznode vzctl-cluster=./cmd/vzctl-cluster \
	vzlab=./e2e/lab/vzlab vzetcd=./e2e/lab/vzetcd vzprobe=./e2e/redisprobe/vzprobe vzdemo=./e2e/demo vzbench=./e2e/bench/migrate vzmemcheck=./e2e/memcheck \
	vzbenchstore=./e2e/bench/store vzbenchrootfs=./e2e/bench/rootfs vzbenchsched=./e2e/bench/scheduler \
	vzbenchbackup=./e2e/bench/backup vzbenchqueue=./e2e/bench/queue vzbenchevacuate=./e2e/bench/evacuate vzsoak=./e2e/soak \
	vzbenchnetwork=./e2e/bench/network

# make test GOTEST_ARGS='-run Migrate -v'
TEST_TIMEOUT ?= 40m
GOTEST_ARGS ?=
# Tests, and programs made for them, can have the code die, wait or fail at exact places: see pkg/failpoint.
TESTTAGS := $(GOTAGS),failpoints
# make check runs all of go vet.
GOTEST = scripts/test.sh -vet=off -tags $(TESTTAGS) -timeout $(TEST_TIMEOUT) $(GOTEST_ARGS)

.DEFAULT_GOAL := help
# deps comes before build, and no two targets share the machine.
.NOTPARALLEL:
.PHONY: web bench-web provider
.PHONY: help deps build build-failpoints install package cli-cross proto check test test-long test-unit test-corpus test-published test-generated test-churn test-sim test-vm test-vm-short model mutants fuzz soak demo bench-migrate bench-containers bench-queue bench-backup bench-evacuate bench-replica bench-network bench-rootfs bench-trees bench-store bench-scheduler bench-quality clean

help: ## say what can be made
	@awk -F ':.*## ' '/^[a-z-]+:.*## / {printf "  make %-15s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

deps: ## install what the machine lacks: packages, CRIU, the test templates (root; does nothing twice)
	@scripts/deps.sh

web: ## the web page, which vzmaster embeds
	@scripts/web.sh build

build: web ## bin/: every program
	@mkdir -p bin
	@go run ./pkg/auth/methods >/dev/null # a method that does not say who may call it ends the build
	@set -e; for p in $(PROGRAMS); do \
		$(GOBUILD) -o "bin/$${p%%=*}" "$${p#*=}"; \
	done
	@for p in vzctl vzlist vzmigrate; do ln -sf vzctl-cluster bin/$$p; done
	@CGO_ENABLED=0 $(GOBUILD) -o bin/vzwork ./e2e/workload/vzwork # runs in containers, which need not have a C library
	@echo "bin/: $(foreach p,$(PROGRAMS),$(firstword $(subst =, ,$(p)))) $(VERSION)"

build-failpoints: GOTAGS := $(GOTAGS),failpoints
build-failpoints: ## bin/failpoints: masters and agents for tests that do harm at exact places
	@mkdir -p bin/failpoints
	@set -e; for p in vzmaster vznode; do $(GOBUILD) -o "bin/failpoints/$$p" "./cmd/$$p"; done

# A module of its own, so that the programs do not depend on the plugin framework.
PROVIDER := terraform-provider-vzcluster
provider: ## bin/terraform-provider-vzcluster: the provider for OpenTofu and Terraform
	@cd $(PROVIDER) && $(GOBUILD) -o ../bin/$(PROVIDER) .

PREFIX ?= /usr/local
install: build ## programs, systemd units, man pages and completions into PREFIX (/usr/local); CRIU comes from make deps
	@PREFIX='$(PREFIX)' DESTDIR='$(DESTDIR)' scripts/install.sh cli daemons

package: deps build ## dist/: Debian packages of the daemons, the CLI and CRIU (root)
	@scripts/package.sh

cli-cross: ## dist/: vzctl-cluster for macOS and for Linux on arm64
	@set -e; for t in darwin-arm64 darwin-amd64 linux-arm64; do \
		CGO_ENABLED=0 GOOS=$${t%-*} GOARCH=$${t#*-} $(GOBUILD) -o dist/vzctl-cluster-$$t ./cmd/vzctl-cluster; \
	done

proto: ## proto/vzpb from proto/*.proto
	@scripts/proto.sh

check: ## vet, staticcheck, gofmt, generated code, go.mod, shellcheck, the OpenAPI document, the web page's linter and types, alert rules, govulncheck
	@scripts/check.sh

# Packages whose tests bring up real hosts and containers, the slowest first. Each has labs of its own, and waits much of its time, so SUITES of
# them run at once. They never come from the test cache, which does not know of bin/, CRIU and the kernel.
REAL := $(patsubst %,./e2e/%/...,masters real ha guests nesting storage trees volumes replica faults backup manual fidelity generated maintenance web network balance switching client tofu pull gossip lab demo bench/migrate faultfs)
SUITES ?= 2
# Tests that need the processors to themselves: three whose guest must write faster than a link carries, and one that does the work of 200 hosts.
ALONE := ^(TestHeavyWriter|TestThrottled|TestLadderTakesPostCopy|TestGossipConverges)$$
# Tests of a minute or more, for make test-long: many moves, long outages, slow rebalancing, a release that does not exist yet, services under load,
# and faults with etcd in the place of Raft.
LONG := ^(TestMigrateRound|TestNoMasters|TestWallClock|TestLeaderKilledEtcd|TestEtcdMemberHangs|TestRollingUpgrade|TestCorpus|TestPowerCutAtEveryStep|TestRolesChangeAfterCrashes|TestTargetDiesAfterCommit|TestRemovedNode|TestHotNode|TestDisasters|TestRealImageServers|TestThousandProcesses|TestPostgresAcrossFileSystems|TestImportDatabaseOverSSH|TestImportFromRealIncus|TestImportPrivilegedOverSSH|TestImportLosesItsLastAnswer|TestImportOverSilentConnection)$$
PACKAGES := go list -tags $(GOTAGS)

test: deps build build-failpoints provider test-unit ## the tests that a change must pass, with real containers and CRIU (root)
	$(GOTEST) -p $(SUITES) -count=1 -skip '$(ALONE)|$(LONG)' $(REAL)
	$(GOTEST) -p 1 -count=1 -run '$(ALONE)' ./e2e/real ./e2e/gossip

test-long: deps build build-failpoints ## the long tests that make test leaves out (root)
	@scripts/image-servers.sh
	@scripts/incus.sh
	$(GOTEST) -p $(SUITES) -count=1 -run '$(LONG)' ./e2e/replica ./e2e/backup ./e2e/pull ./e2e/masters ./e2e/ha ./e2e/real ./e2e/balance ./e2e/guests ./e2e/switching

# make test-corpus SERVICES=mariadb,jvm RELEASE=debian-13
SERVICES ?= all
RELEASE ?= debian-12
test-corpus: deps build ## Debian's services in a systemd guest migrate under client load; prints a table (root)
	go test -tags $(TESTTAGS) -timeout 2h -count=1 -v ./e2e/guests -run Corpus -services $(SERVICES) -release $(RELEASE)

test-published: deps build ## guests with each init system and network manager boot, migrate and stop; builds their templates (root)
	go test -tags $(TESTTAGS) -timeout 2h -count=1 -v ./e2e/guests -run Published -published $(GOTEST_ARGS)

# make test-generated SEEDS=100 FIRST=501
SEEDS ?= 500
FIRST ?= 1
test-generated: deps build build-failpoints ## generated programs migrate; then each carrying unit and patch is turned off, which must be noticed (root)
	go test -tags $(TESTTAGS) -timeout 2h -count=1 -v ./e2e/generated -first $(FIRST) -seeds $(SEEDS) -without all

test-churn: deps build ## 500 migrations under constant forking, and 100 of nginx under wrk (root)
	go test -tags $(TESTTAGS) -timeout 2h -count=1 -v ./e2e/guests -run 'Corpus|Forking' -services nginx -churn 100

test-sim: ## the simulator with 2000 random scenarios and 1000 random evacuations; make test runs 400 and 30
	go test -tags $(TESTTAGS) -timeout 2h -count=1 ./e2e/sim -seeds 2000 -fleets 1000

test-unit: TEST_TIMEOUT = 25m
test-unit: ## the tests without real hosts
	@unit=$$($(PACKAGES) ./... | grep -vxF "$$($(PACKAGES) $(REAL))") && set -x; $(GOTEST) $$unit
	go -C $(PROVIDER) test -vet=off -timeout $(TEST_TIMEOUT) $(GOTEST_ARGS) ./...

VMTEST = cd e2e/vm && go test -tags $(TESTTAGS) -count=1 -timeout 240m $(GOTEST_ARGS)
test-vm: package build-failpoints ## Debian 12 and 13 hosts in QEMU: stock kernels, systemd, cgroup v2, reboots (root)
	@scripts/vm-images.sh debian-12 debian-13
	@scripts/template-samba.sh
	@scripts/storage-servers.sh
	$(VMTEST) -vm

test-vm-short: TEST_TIMEOUT = 60m
test-vm-short: deps build build-failpoints ## the cgroup v2 checks of test-vm that CI runs (root)
	@scripts/vm-images.sh debian-13
	$(GOTEST) -count=1 -v ./e2e/vm -short -vm

model: ## search the models of migrations and fail-over, and print what was searched
	$(GOTEST) -count=1 -v -run 'Promise|Rule' ./model/... | grep -E '(states|holds|FAIL)'

mutants: ## plant known bugs one after the other, and print which test finds each
	@scripts/mutants.sh

fuzz: ## run every fuzz test for FUZZTIME (30s)
	@scripts/fuzz.sh

# make soak MINUTES=30 SEED=1
MINUTES ?= 30
soak: deps build ## move containers about for MINUTES (30) while hosts, links and masters fail, and judge what comes of it (root)
	bin/vzsoak -for $(MINUTES)m $(if $(SEED),-seed $(SEED))

demo: deps build ## a cluster of three on this machine; a Redis under systemd migrates, is evacuated and is restored (root)
	bin/vzdemo

# make bench-migrate PLAN=quick, PLAN=estimates or PLAN=full
PLAN ?= short
bench-migrate: deps build ## what a client sees of a migration, beside runc checkpoint + rsync + restore, and podman (root)
	$(if $(filter short full,$(PLAN)),@scripts/podman.sh)
	bin/vzbench -plan $(PLAN)

bench-queue: deps build ## downtime of 20 migrations ordered at once, beside the same ones one by one (root)
	bin/vzbenchqueue

bench-backup: deps build ## the pause of a backup beside a migration's, and its memory and a snapshot's time at 10 GiB beside 1 GiB (root)
	bin/vzbenchbackup

bench-evacuate: deps build ## an evacuation of 40 containers over capped links, beside bytes / link rate (root)
	bin/vzbenchevacuate

bench-replica: deps build ## moves with a replica beside those without; what rounds cost among many files and under pgbench (root)
	go run -tags $(GOTAGS) ./e2e/bench/replica

bench-network: deps build ## the network drivers: gap of a migration, throughput beside a bare veth pair, rate limits (root)
	bin/vzbenchnetwork

bench-containers: deps build ## a full node: the idle agent, 200 creations beside LXC, work in a container beside the host (root)
	go run -tags $(GOTAGS) ./e2e/bench/containers

bench-rootfs: deps build ## copying root file systems between agents, beside rsync (root)
	bin/vzbenchrootfs

bench-trees: ## how the CPU time of each path that a root takes grows with ten times the files, or the depth (root)
	scripts/scratch-disk.sh go test -vet=off -tags $(TESTTAGS) -run '^$$' -bench Scale -benchtime 1x ./pkg/node/internal/tartree

bench-store: build ## the masters' agreement beside etcd: writes per second, fail-over, a state of 100,000 containers
	bin/vzbenchstore

bench-scheduler: build ## placements per second, and time and memory of plans, beside Ganeti's hbal and hail
	@scripts/ganeti.sh
	bin/vzbenchsched scheduler

bench-web: deps build ## what the web page's first view loads of 1,000 nodes and 20,000 containers, beside the full lists
	go run -tags $(GOTAGS) ./e2e/bench/web

bench-quality: build ## rebalancing plans beside hbal's on the same clusters, judged by a referee
	bin/vzbenchsched quality

clean: ## remove what was built (not the caches of make deps)
	rm -rf bin dist coverage.out web/node_modules tools/openapi/node_modules pkg/master/internal/webui/static/assets
