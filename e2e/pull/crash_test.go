package pull

import (
	"context"
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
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
