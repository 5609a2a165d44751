package fidelity

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// alterAgent calls change with the pid of a node's agent. undo starts a new agent.
func alterAgent(t *testing.T, node string, change func(pid int) error) (undo func()) {
	pid, err := c.AgentPid(node)
	harness.Check(t, err)
	starts := func() uint64 {
		var n struct {
			Starts uint64 `json:"agent_starts"`
			State  string
		}
		if ctx := harness.Context(t, time.Minute); c.JSON(ctx, &n, "node", "show", node) != nil || n.State != "online" {
			return 0
		}
		return n.Starts
	}
	before := starts()
	harness.Check(t, change(pid))
	return func() {
		harness.Check(t, errors.Join(c.Lab.Kill(node, lab.RoleNode, syscall.SIGTERM), c.Lab.Start(node)))
		harness.Check(t, harness.Poll(t.Context(), "the agent is back", time.Minute, func() error {
			if starts() <= before {
				return errors.New("not yet")
			}
			return nil
		}))
	}
}

// The nodes differ in their limits from the start. n2's agent gets the other settings that a child inherits.
func TestGuestsInheritNothingOfTheirHost(t *testing.T) {
	defer alterAgent(t, "n2", func(pid int) error {
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", pid))
		for _, e := range threads { // one may have ended
			tid, _ := strconv.Atoi(e.Name())
			const ofThread, lowest = 1, 2<<13 | 7
			_ = unix.SchedSetAttr(tid, &unix.SchedAttr{Policy: unix.SCHED_BATCH, Nice: 1, Runtime: 5_000_000}, 0)
			_, _, _ = unix.Syscall(unix.SYS_IOPRIO_SET, ofThread, uintptr(tid), lowest)
			_ = os.WriteFile(fmt.Sprintf("/proc/%d/timerslack_ns", tid), []byte("70000"), 0)
		}
		return errors.Join(err, os.WriteFile(fmt.Sprintf("/proc/%d/oom_score_adj", pid), []byte("100"), 0))
	})()
	const show = `for p in 1 self; do cat /proc/$p/limits /proc/$p/timerslack_ns; cut -d' ' -f19,41 /proc/$p/stat; done
		cd /proc/1; cat coredump_filter oom_score_adj; ionice -p 1`
	g := newGuest(t)
	first := g.sh(show)
	for _, node := range []string{"n2", "n3"} {
		if got := newGuest(t, "--on", node).sh(show); got != first {
			t.Errorf("on n1 a guest begins with\n%s\nand on %s with\n%s", first, node, got)
		}
	}
	g.sh("(ulimit -Su 200; ulimit -Si 300; exec setsid sleep 1000) </dev/null >/dev/null 2>&1 & echo $! >/pid; until grep -q sleep /proc/$!/comm; do :; done")
	const all = show + "; cat /proc/$(cat /pid)/limits"
	before := g.sh(all)
	g.must("migrate", g.name, "--to", "n3", "--rehearse", "--audit")
	for range 3 {
		if g.migrate(); g.sh(all) != before {
			t.Fatalf("before:\n%s\non %s:\n%s", before, g.node, g.sh(all))
		}
	}
}

func lowerLimit(pid int) error {
	return unix.Prlimit(pid, unix.RLIMIT_LOCKS, &unix.Rlimit{Cur: 5000, Max: 5000}, nil)
}

func TestLimitThatTheTargetCannotGive(t *testing.T) {
	g := newGuest(t)
	defer alterAgent(t, "n2", lowerLimit)()
	if out := g.fails("migrate", g.name, "--to", "n2"); !strings.Contains(out, "hard limit locks=unlimited") || !strings.Contains(out, "can give 5000") {
		t.Errorf("not refused for the limit: %s", out)
	}
	if found := g.check(g.name); len(found) > 0 {
		t.Errorf("the refusal came after the freeze: %v", found)
	}
	g.must("migrate", g.name, "--to", "n3")
}

// Nobody is asked when memory is saved, so only CRIU can refuse.
func TestResumeKeepsLimitsOrFails(t *testing.T) {
	g := newGuest(t)
	before := g.sh("cat /proc/1/limits")
	g.must("suspend", g.name)
	func() {
		defer alterAgent(t, "n1", lowerLimit)()
		if out := g.fails("resume", g.name); !strings.Contains(out, "raise the hard limit") {
			t.Errorf("it has not failed for the limit: %s", out)
		}
	}()
	g.must("resume", g.name)
	if after := g.sh("cat /proc/1/limits"); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}

// without turns features of CRIU off on all nodes.
func without(t *testing.T, names ...string) {
	for _, node := range []string{"n1", "n2", "n3"} {
		dir, err := c.Lab.RunPath(node, trapDir)
		harness.Check(t, err)
		file := filepath.Join(dir, "without")
		harness.Check(t, errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(file, []byte(strings.Join(names, "\n")), 0o600)))
		t.Cleanup(func() { os.Remove(file) })
	}
}

// Without "vector-fields" CRIU treats the vector registers as it does those of AMX, APX and later processors.
func TestRegistersThatCRIUHasNoFieldFor(t *testing.T) {
	without(t, "vector-fields")
	g := newGuest(t)
	g.start("vector_registers")
	g.must("migrate", g.name, "--to", "n2", "--rehearse")
	g.journey()
	g.must("suspend", g.name)
	g.must("resume", g.name)
	g.finish("vector_registers")

	t.Run("without the patch even a rehearsal harms them", func(t *testing.T) {
		without(t, "vector-fields", "xsave-components")
		g := newGuest(t)
		g.start("vector_registers")
		g.must("migrate", g.name, "--to", "n2", "--rehearse")
		g.sh(`: >/migrated; cd /cases; until grep -qE '^(ok|failed)' vector_registers.out; do usleep 50000; done; grep memcmp vector_registers.out`)
	})
}

// Without "same-vdso" each restore makes a proxy, as one on another kernel does.
func TestVDSOOfAnotherKernel(t *testing.T) {
	without(t, "same-vdso")
	g := newGuest(t)
	g.start("clock_reader")
	g.must("migrate", g.name, "--to", "n2", "--rehearse", "--audit")
	for _, mode := range []string{"precopy", "stopcopy", "postcopy", "precopy"} {
		g.migrate("--mode", mode)
	}
	g.migrate("--audit")
	g.must("suspend", g.name)
	g.must("resume", g.name)
	if maps := g.sh("grep -F '[vdso]' /proc/1/maps"); strings.HasPrefix(maps, "7ff") {
		t.Errorf("there is no proxy: %s", maps)
	}
	without(t)
	g.migrate("--audit") // the proxy fits this kernel, and is replaced
	g.finish("clock_reader")
}

func TestProcessStoppedInTheVDSO(t *testing.T) {
	g := newGuest(t)
	g.start("stopped_in_vdso")
	g.migrate()
	without(t, "same-vdso")
	if out := g.fails("migrate", g.name, "--to", g.destination); !strings.Contains(out, "SIGCONT") {
		t.Errorf("not refused before the freeze: %s", out)
	}
	g.finish("stopped_in_vdso")
}
