package pull

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// killedAt runs a command during which the agent of n1 dies at a point, and is started again. It returns the exit code.
func (s *shell) killedAt(point failpoint.Point, args ...string) int {
	node := func() (n harness.Node) {
		harness.Check(s, s.c.JSON(s.Context(), &n, "node", "show", "n1"))
		return n
	}
	trap := must(failpoint.Dir(must(s.c.Lab.RunPath("n1", "failpoints"))).Arm(point, "", 1, failpoint.Kill))
	before, cmd := node().AgentStarts, s.command(args...)
	check(cmd.Start())
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	harness.Check(s, trap.Wait(ctx))
	s.await("the next agent", func() error {
		err := s.c.Lab.Start("n1") // it does nothing while the old one is still dying
		if n := node(); err != nil || n.State != cluster.NodeOnline || n.AgentStarts <= before {
			return fmt.Errorf("%s after %d starts: %v", n.State, n.AgentStarts, err)
		}
		return nil
	})
	_ = cmd.Wait()
	return cmd.ProcessState.ExitCode()
}

// testCrashes: a rebuild that is interrupted has either left the old root, or is finished and can be undone.
func testCrashes(p publisher) {
	p.run(0, "pulled", "template", "pull", p.push("tools/crash:new", reporterImage("new")))
	p.run(0, "runs", "create", "app", "--image", p.push("tools/crash:old", reporterImage("old")), dataVolume, "--on", "n1", "--start")
	restarts := 0
	after := func(point failpoint.Point, code int, release string, args ...string) {
		p.Helper()
		if got := p.killedAt(point, append([]string{"rebuild", "app"}, args...)...); got != code || p.record("app").Spec.Template != "crash-"+release {
			p.Fatalf("%v at %v: exit %d, and %+v", args, point, got, p.record("app"))
		}
		restarts++
		p.await("its start", func() error { return p.command("exec", "app", "true").Run() })
		p.run(0, fmt.Sprintf("^%s %d %d\n$", release, restarts+1, restarts), "exec", "app", "echo $(cat /release) $(wc -l <starts) $(cat stops 2>/dev/null | wc -l)")
	}
	after(failpoint.HostArchive.Before(), 4, "old", "--image", "crash-new")
	for _, point := range []failpoint.Point{failpoint.HostRetire.Before(), failpoint.HostLive.Before(), failpoint.HostLive.After()} {
		after(point, 0, "new", "--image", "crash-new")
		after(point, 0, "old", "--undo")
	}

	p.run(0, "", "set", "app", "--replica", "n2", "--replica-interval", "1s") // only now: its rounds pass the first of those points
	must(p.c.Replicated(p.Context(), "app", time.Minute))
	p.run(0, "rebuilt", "rebuild", "app", "--image", "crash-new")
	must(p.c.Replicated(p.Context(), "app", time.Minute))
	p.run(0, "", "migrate", "app", "--to", "n2", "--mode", "restart")
	p.run(0, "^new$", "exec", "app", "cat /release")
}

// testCancelled: the host dies in the middle of an exchange, and the operator cancels that. The record says what the root is.
func testCancelled(p publisher) {
	p.run(0, "pulled", "template", "pull", p.push("tools/cut:later", reporterImage("later")))
	old := p.push("tools/cut:earlier", reporterImage("earlier"))
	holdAt := func(name string, point failpoint.Point, args ...string) {
		trap := must(failpoint.Dir(must(p.c.Lab.RunPath("n1", "failpoints"))).Arm(point, p.record(name).CTID, 1, failpoint.Hold))
		p.run(0, "", append(args, "--detach")...)
		ctx, cancel := context.WithTimeout(p.Context(), time.Minute)
		defer cancel()
		harness.Check(p, trap.Wait(ctx))
	}
	hold := func(name string, point failpoint.Point, args ...string) {
		holdAt(name, point, append([]string{"rebuild", name}, args...)...)
	}
	runs := func(name, release, note string) {
		p.Helper()
		p.await(name+" runs", func() error { return p.command("exec", name, "true").Run() })
		p.run(0, "^"+release+note+"$", "exec", name, "cat /release; cat /note 2>/dev/null; true")
		if c := p.record(name); c.Spec.Template != "cut-"+release {
			p.Errorf("%s has the release %s, and its record is %+v", name, release, c)
		}
	}
	shared := map[string]failpoint.Point{"before": failpoint.HostRetire.Before(), "between": failpoint.HostLive.Before(), "after": failpoint.HostLive.After()}
	for name, point := range shared {
		p.run(0, "runs", "create", name, "--image", old, "--storage", lab.SharedStorageName, dataVolume+",storage="+lab.SharedStorageName, "--on", "n1", "--start")
		p.run(0, "", "exec", name, "printf kept >/note; sync")
		hold(name, point, "--image", "cut-later")
	}
	for _, name := range []string{"rebuilt", "undone", "replicated"} {
		p.run(0, "runs", "create", name, "--image", old, dataVolume, "--on", "n1", "--start")
		p.run(0, "", "exec", name, "printf kept >/note; sync")
	}
	hold("rebuilt", failpoint.HostLive.After(), "--image", "cut-later")
	p.run(0, "rebuilt", "rebuild", "undone", "--image", "cut-later")
	hold("undone", failpoint.HostRetire.Before(), "--undo")
	p.run(0, "", "set", "replicated", "--replica", "n2", "--replica-interval", "1s")
	must(p.c.Replicated(p.Context(), "replicated", time.Minute))
	hold("replicated", failpoint.HostLive.After(), "--image", "cut-later")

	// Its memory is discarded after the exchange, which the returning host must not try.
	p.run(0, "runs", "create", "asleep", "--image", old, "--storage", lab.SharedStorageName, dataVolume+",storage="+lab.SharedStorageName, "--on", "n1", "--start")
	p.run(0, "", "snapshot", "create", "asleep", "first")
	p.run(0, "", "suspend", "asleep")
	holdAt("asleep", failpoint.HostLive.After(), "snapshot", "restore", "asleep", "first", "--yes")

	check(p.c.Lab.Poweroff("n1"))
	p.await("n1 is offline", func() error {
		var n harness.Node
		if err := p.c.JSON(p.Context(), &n, "node", "show", "n1"); err != nil || n.State != cluster.NodeOffline {
			return fmt.Errorf("%s: %v", n.State, err)
		}
		return nil
	})
	for _, name := range []string{"rebuilt", "undone", "replicated", "asleep", "before", "between", "after"} {
		p.run(0, "", "cancel", name)
	}
	p.run(4, "may have restored that snapshot", "snapshot", "delete", "undone", cluster.UndoSnapshot, "--yes")
	for _, name := range []string{"before", "between", "after", "replicated", "asleep"} {
		p.await("the failover of "+name, func() error { return p.command("failover", name, "--host-is-off", "--yes").Run() })
		if name != "asleep" {
			runs(name, "earlier", "kept")
		}
	}

	check(p.c.Lab.Start("n1"))
	runs("undone", "earlier", "kept")
	runs("rebuilt", "later", "")
	p.run(0, "", "rebuild", "rebuilt", "--undo")
	runs("rebuilt", "earlier", "kept")
	p.run(0, "", "stop", "replicated")
	p.await("the way back", func() error { return p.command("failover", "replicated", "--from", "kept", "--yes").Run() })
	p.await("its start", func() error { return p.command("start", "replicated").Run() })
	runs("replicated", "later", "")
	p.run(0, "", "rebuild", "replicated", "--undo")
	runs("replicated", "earlier", "kept")
	p.run(0, "", "drop-kept", "replicated", "--yes")
	for name := range shared { // n1 has a journal by which it has rebuilt them
		p.run(0, "", "migrate", name, "--to", "n1", "--mode", "restart")
		runs(name, "earlier", "kept")
	}
}

// testSlowUndo: an agent that dies while the program saves its data does not cut that short.
func testSlowUndo(p publisher) {
	const saver = "trap 'echo saving; sleep 7; echo keys >/data/dump; exit' USR1; echo ready; while :; do sleep 0.1; done"
	image := p.push("tools/slow:1", reporterImage("earlier"))
	p.run(0, "created", "create", "slow", "--image", image, dataVolume, "--on", "n1", "--entrypoint", "sh", "--", "-c", saver)
	p.run(0, "rebuilt", "rebuild", "slow", "--image", image)
	p.run(0, "", "start", "slow")
	p.awaitLog("slow", "ready")
	p.run(0, "", "rebuild", "slow", "--undo", "--detach")
	p.awaitLog("slow", "saving")
	check(p.c.Lab.Kill("n1", lab.RoleNode, syscall.SIGKILL))
	p.await("its data", func() error {
		return errors.Join(p.c.Lab.Start("n1"), p.command("start", "slow").Run(), p.command("exec", "slow", "grep keys /data/dump").Run())
	})
	p.run(0, "", "stop", "slow", "--force")
}
