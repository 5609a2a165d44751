package backup

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// site is a lab, as one test uses it.
type site struct {
	*harness.Cluster
	t      *testing.T
	ctx    context.Context
	restic string // the nodes' --restic-dir
}

func newSite(t *testing.T, cfg lab.Config, templates ...string) site {
	restic, err := os.MkdirTemp("/var/tmp", "vzrestic") // hosts have their own /tmp
	harness.Check(t, err)
	t.Cleanup(func() { os.RemoveAll(restic) })
	cfg.NodeArgs = []string{"--restic-dir", restic}
	return site{harness.Suite{Lab: cfg, Traps: "failpoints", Templates: templates}.Start(t), t, harness.Context(t, 25*time.Minute), restic}
}

// test runs a subtest. Its containers are destroyed after it, and must leave nothing on any node.
func (s site) test(name string, f func(site)) {
	s.t.Run(name, func(t *testing.T) {
		s.t = t
		defer s.clear()
		f(s)
	})
}

func (s site) clear() {
	nodes, err := s.Nodes(s.ctx)
	harness.Check(s.t, err)
	for _, ctid := range strings.Fields(s.run(0, "list -a -1")) {
		s.await("destroy "+ctid, func() error {
			_, err := s.Must(s.ctx, "destroy", ctid, "--force")
			return err
		})
	}
	for _, n := range nodes {
		s.await("an empty node", func() error { return s.Residue(n.Name) })
		s.awaitFiles(n.Name, "/vz/private/.images/*.img", 0)
		for _, dir := range []string{"/vz/private/.tasks", "/vz/snapshots", "/vz/lib/tasks", "/run/vzcluster/paused"} {
			s.awaitFiles(n.Name, dir, 0)
		}
	}
}

func (s site) await(what string, f func() error) {
	s.t.Helper()
	harness.Check(s.t, harness.Poll(s.ctx, what, 2*time.Minute, f))
}

// path is a file of a host that is on.
func (s site) path(host, file string) string {
	hosts, err := s.Lab.Hosts()
	harness.Check(s.t, err)
	for _, h := range hosts {
		if h.Name == host {
			return fmt.Sprintf("/proc/%d/root%s", h.Pid, file)
		}
	}
	s.t.Fatalf("no host %s", host)
	return ""
}

func (s site) awaitFiles(host, dir string, want int) {
	s.t.Helper()
	s.await(fmt.Sprintf("%d files in %s of %s", want, dir, host), func() error {
		pattern := s.path(host, dir)
		if !strings.Contains(dir, "*") {
			pattern += "/*"
		}
		if found, _ := filepath.Glob(pattern); len(found) != want {
			return fmt.Errorf("it has %v", found)
		}
		return nil
	})
}

// run runs the CLI with the words of line and args, expects an exit code, and returns its stdout, or stderr if that is not 0.
func (s site) run(exit int, line string, args ...string) string {
	s.t.Helper()
	return s.start(line, args...)(exit)
}

// start is run in two steps.
func (s site) start(line string, args ...string) (wait func(exit int) string) {
	args = append(strings.Fields(line), args...)
	var r harness.Result
	done := make(chan error, 1)
	go func() {
		var err error
		r, err = s.CLI(s.ctx, args...)
		done <- err
	}()
	return func(exit int) string {
		s.t.Helper()
		harness.Check(s.t, <-done)
		s.t.Logf("$ vzctl-cluster %s\n%.1500s%.600s", strings.Join(args, " "), r.Stderr, r.Stdout)
		if r.Code != exit {
			s.t.Fatalf("exit code %d, want %d", r.Code, exit)
		}
		if exit != 0 {
			return r.Stderr
		}
		return strings.TrimSpace(r.Stdout)
	}
}

func (s site) contains(text, want string) {
	s.t.Helper()
	if !strings.Contains(text, want) {
		s.t.Fatalf("%q lacks %q", text, want)
	}
}

func (s site) equal(what, got, want string) {
	s.t.Helper()
	if got != want {
		s.t.Fatalf("%s: %q, want %q", what, got, want)
	}
}

// refused expects exit code 4 and a reason.
func (s site) refused(why, line string, args ...string) {
	s.t.Helper()
	s.contains(s.run(4, line, args...), why)
}

func (s site) sh(name, script string) string {
	s.t.Helper()
	return s.run(0, "exec "+name+" -- sh -ec", script)
}

func (s site) record(name string) cluster.Container {
	s.t.Helper()
	c, err := s.Container(s.ctx, name)
	harness.Check(s.t, err)
	return c
}

func (s site) awaitRecord(name, what string, ok func(cluster.Container) bool) (c cluster.Container) {
	s.t.Helper()
	s.await(what, func() (err error) {
		if c, err = s.Container(s.ctx, name); err == nil && !ok(c) {
			err = fmt.Errorf("%+v", c)
		}
		return err
	})
	return c
}

func (s site) status(name string) string { return s.run(0, "list -a -H -o status", name) }

// small starts a BusyBox container on n1. /data is on its disk, and /dev/shm/data only in its memory.
func (s site) small(name string, args ...string) (ctid string) {
	s.run(0, "create "+name+" --ostemplate busybox --cpus 0.1 --ram 64M --diskspace 128M --on n1 --start", args...)
	s.sh(name, "echo one >/data; echo one >/dev/shm/data")
	return s.record(name).CTID
}

// holds checks what small has written. A container that has booted has "none" in memory.
func (s site) holds(name, onDisk, inMemory string) {
	s.t.Helper()
	s.equal("disk and memory of "+name, s.sh(name, "echo $(cat /data) $(cat /dev/shm/data 2>/dev/null || echo none)"), onDisk+" "+inMemory)
}

func (s site) trap(host string, p failpoint.Point, action string) *failpoint.Trap {
	dir, err := s.Lab.RunPath(host, "failpoints")
	harness.Check(s.t, err)
	trap, err := failpoint.Dir(dir).Arm(p, "", 1, action)
	harness.Check(s.t, err)
	return trap
}

// revive starts an agent that has died, or a host that is off, and waits for its session.
func (s site) revive(host string) {
	starts := func() (n uint64, err error) {
		var node harness.Node
		err = s.JSON(s.ctx, &node, "node", "show", host)
		if err == nil && node.State != cluster.NodeOnline {
			return 0, nil
		}
		return node.AgentStarts, err
	}
	before, err := starts()
	harness.Check(s.t, err)
	s.await("the session of "+host, func() error {
		if err := s.Lab.Start(host); err != nil { // it does nothing while the old agent is still dying
			return err
		}
		if now, err := starts(); err != nil || now <= before {
			return fmt.Errorf("%d starts: %v", now, err)
		}
		return nil
	})
}

func (s site) file(name string) string { return filepath.Join(s.t.TempDir(), name) }

// Each node has a small disk, which loses what was not synced when its power goes.
func TestOwnDisks(t *testing.T) {
	t.Parallel()
	env := []string{"PATH=" + trixieRestic() + ":/usr/sbin:/usr/bin:/sbin:/bin"}
	s := newSite(t, lab.Config{Name: "backupdisks", Masters: 1, Nodes: 3, Unlike: true, DiskSize: 1 << 30, Env: env}, "busybox", "debian-redis")
	for _, layout := range layouts {
		s.test("Redis/"+layout.name, func(s site) { testRedis(s, layout.args) })
		s.test("Snapshots/"+layout.name, func(s site) { testSnapshots(s, layout.args) })
		s.test("Archive/"+layout.name, func(s site) { testArchive(s, layout.args) })
		s.test("FileSystems/"+layout.name, func(s site) { testFileSystems(s, layout.args) })
		s.test("KilledInRestore/"+layout.name, func(s site) { testKilledInRestore(s, layout.args) })
	}
	s.test("VolumeCopies", testVolumeCopies)
	s.test("VolumeSnapshots", testVolumeSnapshots)
	s.test("VolumeRollback", func(s site) { testVolumeRollback(s, ",layout=image") })
	s.test("Reflinks/XFS", func(s site) { testReflinks(s, "n2") })
	s.test("Reflinks/btrfs", func(s site) { testReflinks(s, "n3") })
	s.test("NamedList", func(s site) {
		s.small("list")
		s.contains(s.run(0, "backup list --output", s.file("list.tar.zst")), "paused for")
		s.contains(s.run(2, "backup list --keep-last 1 --output x"), "is for --repository")
	})
	s.test("Belongings", testBelongings)
	s.test("BadArchives", testBadArchives)
	s.test("DamagedSnapshots", testDamagedSnapshots)
	s.test("Killed", testKilled)
	s.test("KilledInResume", testKilledInResume)
	s.test("Blockers", testBlockers)
	s.test("HolesInMemory", testHolesInMemory)
	s.test("ChangedDevices", testChangedDevices)
	s.test("Unrestorable", testUnrestorable)
	s.test("ShmSize", testShmSize)
	s.test("ManyProcesses", testManyProcesses)
	s.test("ResumeAtProcessLimit", testResumeAtProcessLimit)
	s.test("PowerLossInSuspend", testPowerLossInSuspend)
	s.test("ResticLocks", testResticLocks)
	s.test("FullDisk", testFullDisk)
	s.test("Exclusion", testExclusion)
}

var layouts = []struct {
	name string
	args []string
}{{"dir", nil}, {"image", []string{"--layout", "image"}}}

func TestServices(t *testing.T) {
	t.Parallel()
	s := newSite(t, lab.Config{Name: "backup", Masters: 3, Nodes: 2, Unlike: true, SharedStorage: true}, "busybox", "debian-postgres", "debian-12-systemd")
	s.test("PostgreSQL", func(s site) { testPostgreSQL(s, false) })
	s.test("PostgreSQLOnVolume", func(s site) { testPostgreSQL(s, true) })
	s.test("VolumeRollback/shared", func(s site) { testVolumeRollback(s, ",storage="+lab.SharedStorageName) })
	s.test("VolumeRollback/sharedRoot", func(s site) { testVolumeRollback(s, ",storage=local", "--storage", lab.SharedStorageName) })
	s.test("Systemd", testSystemd)
	s.test("Pools", testPools)
	s.test("ClosedToUsers", testClosedToUsers)
	s.test("LeaderKilled", testLeaderKilled)
	s.test("AnotherCluster", testAnotherCluster)
	s.test("Restic", testRestic)
	s.test("Repository", testRepository)
	s.test("Failover", testFailover)
}

func TestDisasters(t *testing.T) {
	env := []string{"PATH=" + trixieRestic() + ":/usr/sbin:/usr/bin:/sbin:/bin"}
	s := newSite(t, lab.Config{Name: "disasters", Masters: 3, Nodes: 3, SharedStorage: true, Env: env}, "busybox")
	s.test("Notifications", testNotifications)
	s.test("RestoreFaults", testRestoreFaults)
	s.test("FailedRecovery", testFailedRecovery)
	s.test("LostNode", testLostNode)
}
