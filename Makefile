# One definition of how Go is called. runc_nocriu: the agent drives CRIU itself, so libcontainer's own wrapper stays out.
# seccomp: containers get a filter. libcontainer's first steps in a new namespace are C: cgo is needed.
export GOTAGS := runc_nocriu,seccomp
export CGO_ENABLED := 1
# The same flags for programs, tests and checks: what is compiled with others is compiled once more.
# Debug information takes time to compile and link, and stack traces do not need it. DEBUG=1 keeps it for a debugger.
export GOFLAGS := $(strip $(shell go env GOFLAGS) -trimpath $(if $(DEBUG),,-gcflags=all=-dwarf=false))
# Property tests draw the same cases in every run. RAPID_SEED=0 draws new ones.
export RAPID_SEED ?= 1
VERSION := $(shell scripts/version.sh)
export GO_LDFLAGS := $(if $(DEBUG),,-w )-X github.com/vzcluster/vzcluster/pkg/cluster.Version=$(VERSION) \
	-X github.com/vzcluster/vzcluster/pkg/node/internal/helper.version=$(VERSION)
# Tests, and programs made for them, can have the code die, wait or fail at exact places: see pkg/failpoint.
TESTTAGS := $(GOTAGS),failpoints

# Each target names what it needs, and gets no more.
NEED := @scripts/deps.sh
PRODUCT := bin/vzmaster bin/vznode bin/vzctl-cluster
LAB := runtime criu $(PRODUCT) bin/vzlab bin/vzprobe

.DEFAULT_GOAL := help
# No two targets share the machine.
.NOTPARALLEL:
.PHONY: help deps web build build-failpoints provider install package cli-cross proto census check demo clean FORCE
.PHONY: test test-all test-due release-check suites model mutants fuzz soak
.PHONY: bench-migrate bench-containers bench-queue bench-backup bench-evacuate bench-replica bench-network bench-rootfs bench-trees bench-store
.PHONY: bench-scheduler bench-quality bench-web bench-failover bench-gap bench-counts

help: ## say what can be made
	@awk -F ':.*## ' '/^[a-z%-]+:.*## / {sub("%", "NAME", $$1); printf "  make %-17s %s\n", $$1, $$2}' $(MAKEFILE_LIST)

demo: ## a cluster of three on this machine; a Redis under systemd migrates, is evacuated and is restored (root)
	$(NEED) $(LAB) debian-12-systemd bin/vzdemo
	bin/vzdemo

NEEDS ?= runtime criu test-tools busybox debian-redis
deps: ## install what a lab needs, or the NEEDS that scripts/deps.sh lists (root; does nothing twice)
	$(NEED) $(NEEDS)

web: ## the web page, which vzmaster embeds
	$(NEED) page

build: ## bin/: the daemons, the CLI, and the lab
	$(NEED) page $(PRODUCT) bin/vzlab bin/vzprobe

build-failpoints: ## bin/failpoints: masters and agents for tests that do harm at exact places
	$(NEED) bin/failpoints/vzmaster bin/failpoints/vznode

provider: ## bin/terraform-provider-vzcluster: the provider for OpenTofu and Terraform
	$(NEED) bin/terraform-provider-vzcluster

PREFIX ?= /usr/local
install: ## programs, systemd units, man pages and completions into PREFIX (/usr/local); CRIU comes from make deps
	$(NEED) page $(PRODUCT)
	@PREFIX='$(PREFIX)' DESTDIR='$(DESTDIR)' scripts/install.sh cli daemons

package: ## dist/: Debian packages of the daemons, the CLI and CRIU (root)
	$(NEED) criu page $(PRODUCT)
	@scripts/package.sh

cli-cross: ## dist/: vzctl-cluster for macOS and for Linux on arm64
	@set -e; for t in darwin-arm64 darwin-amd64 linux-arm64; do \
		CGO_ENABLED=0 GOOS=$${t%-*} GOARCH=$${t#*-} go build -tags $(GOTAGS) -ldflags '$(GO_LDFLAGS)' -o dist/vzctl-cluster-$$t ./cmd/vzctl-cluster; \
	done

proto: ## proto/vzpb from proto/*.proto
	$(NEED) protoc
	@scripts/proto.sh

census: ## e2e/census/entries.txt from Debian's kernels (root)
	$(NEED) compiler vm-debian-12 vm-debian-13
	@scripts/census.sh

check: ## linters, generated code, alert rules, known vulnerabilities, and compatibility with the last release
	$(NEED) checks
	@scripts/check.sh

# e2e/suites.yaml lists the suites, and each installs what it needs.
RUNNER := bin/tools/runner
$(RUNNER): FORCE
	@CGO_ENABLED=0 go build -o $@ ./e2e/internal/runner

# make test-real GOTEST_ARGS='-run Migrate', make test-corpus-common SERVICES=mariadb,jvm RELEASE=debian-13, make test-programs SEEDS=100 FIRST=501
option = $(if $(filter command,$(origin $2)),$1 $($2))
ARGS = -- $(GOTEST_ARGS) $(call option,-services,SERVICES) $(call option,-release,RELEASE) $(call option,-seeds,SEEDS) $(call option,-first,FIRST)

test: $(RUNNER) ## the tests that every change must pass, with real containers and CRIU (root)
	@$(RUNNER) run test $(ARGS)

test-%: $(RUNNER) ## one suite, or a group: unit (needs no root), race, long, corpus, outside, vm
	@$(RUNNER) run $* $(ARGS)

test-all: $(RUNNER) ## every suite that has not passed on this code; it can be stopped, and goes on where it was (root)
	@$(RUNNER) due

test-due: $(RUNNER) ## the most urgent of those that end within MINUTES (15), or by the time UNTIL (root)
	@$(RUNNER) due -until $(or $(UNTIL),$$(($$(date +%s) + 60 * $(or $(MINUTES),15))))

release-check: $(RUNNER) ## name each suite that has not passed on this code
	@$(RUNNER) check

suites: $(RUNNER) ## list the suites
	@$(RUNNER) list

model: ## search the models of migrations and fail-over, and print what was searched
	go test -vet=off -tags $(TESTTAGS) -count=1 -v -run 'Promise|Rule' ./model/... | grep -E '(states|holds|FAIL)'

mutants: test-mutants ## plant known bugs one after the other, and print which test finds each

fuzz: test-fuzz ## run every fuzz test for FUZZTIME (30s)

# make soak MINUTES=10 SEED=7
soak: $(RUNNER) ## move containers about for MINUTES (30) while hosts, links and masters fail, and judge what comes of it (root)
	@$(RUNNER) run soak -- $(if $(MINUTES),-for $(MINUTES)m) $(call option,-seed,SEED)

BENCH := $(NEED) $(LAB) test-tools busybox

# make bench-migrate PLAN=quick, PLAN=estimates or PLAN=full
PLAN ?= short
bench-migrate: ## what a client sees of a migration, beside runc checkpoint + rsync + restore, and podman (root)
	$(BENCH) criu-stock debian-redis debian-postgres debian-12-systemd debian-12-systemd-postgres bin/vzbench $(if $(filter short full,$(PLAN)),podman)
	bin/vzbench -plan $(PLAN)

bench-queue: ## downtime of 20 migrations ordered at once, beside the same ones one by one (root)
	$(BENCH) bin/vzwork bin/vzbenchqueue
	bin/vzbenchqueue

bench-backup: ## the pause of a backup beside a migration's, and its memory and a snapshot's time at 10 GiB beside 1 GiB (root)
	$(BENCH) debian-postgres bin/vzbenchbackup
	bin/vzbenchbackup

bench-evacuate: ## an evacuation of 40 containers over capped links, beside bytes / link rate (root)
	$(BENCH) bin/vzbenchevacuate
	bin/vzbenchevacuate

bench-replica: ## moves with a replica beside those without; what rounds cost among many files and under pgbench (root)
	$(BENCH) debian-postgres bin/vzbenchreplica
	bin/vzbenchreplica -turns 1 $(call option,-release,RELEASE)

bench-gap: ## the gap of an idle Redis; RELEASE=COMMIT measures that one too, as for bench-replica (root)
	$(BENCH) criu-stock debian-redis bin/vzbench
	bin/vzbench -only vzcluster -sizes 0 -runs 15 $(call option,-release,RELEASE)

bench-counts: ## a check's CPU time and the freeze with 1, 10 and 100 times as much of each of the KINDS that a guest can multiply (root)
	$(BENCH) debian-12-systemd bin/vzbenchcounts
	bin/vzbenchcounts $(call option,-kinds,KINDS)

bench-network: ## the network drivers: gap of a migration, throughput beside a bare veth pair, rate limits (root)
	$(BENCH) bin/vzwork bin/vzbenchnetwork
	bin/vzbenchnetwork

bench-containers: ## a full node: the idle agent, 200 creations beside LXC, work in a container beside the host (root)
	$(BENCH) lxc bin/vzbenchcontainers
	bin/vzbenchcontainers

bench-rootfs: ## copying root file systems between agents, beside rsync (root)
	$(BENCH) debian-redis bin/vzbenchrootfs
	bin/vzbenchrootfs

bench-trees: ## how the CPU time of each path that a root takes grows with ten times the files, or the depth (root)
	$(NEED) compiler runtime
	scripts/scratch-disk.sh go test -vet=off -tags $(TESTTAGS) -run '^$$' -bench Scale -benchtime 1x ./pkg/node/internal/tartree

bench-store: ## the masters' agreement beside etcd: writes per second, fail-over, a state of 100,000 containers
	$(NEED) $(PRODUCT) bin/vzbenchstore
	bin/vzbenchstore

bench-scheduler: ## placements per second, and time and memory of plans, beside Ganeti's hbal and hail
	$(NEED) ganeti $(PRODUCT) bin/vzbenchsched
	bin/vzbenchsched scheduler

bench-web: ## what the web page's first view loads of 1,000 nodes and 20,000 containers, beside the full lists
	$(NEED) browser page $(PRODUCT) bin/vzbenchweb
	bin/vzbenchweb

bench-failover: ## verify, and a failover with and without ten open pages, at 100 and 1,000 nodes with 50 HA containers each
	$(NEED) $(PRODUCT) bin/vzbenchfailover
	bin/vzbenchfailover

bench-quality: ## rebalancing plans beside hbal's on the same clusters, judged by a referee
	$(NEED) $(PRODUCT) bin/vzbenchsched
	bin/vzbenchsched quality

clean: ## remove what was built (not the caches of make deps)
	rm -rf bin dist coverage.out web/node_modules tools/node_modules pkg/master/internal/webui/static/assets
