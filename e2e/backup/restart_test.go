package backup

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// killer returns kill -9 of a container's init, on its host.
func (s site) killer(name string) func() {
	c := s.record(name)
	var node harness.Node
	harness.Check(s.t, s.JSON(s.ctx, &node, "node", "show", c.Node))
	i := slices.IndexFunc(node.Live.Copies, func(cp cluster.CopyInfo) bool { return cp.CTID == c.CTID && cp.Pid > 1 })
	if i < 0 {
		s.t.Fatalf("%s has %+v", c.Node, node.Live.Copies)
	}
	return func() {
		_, err := s.Lab.Exec(s.ctx, c.Node, "sh", "-c", fmt.Sprint("kill -9 ", node.Live.Copies[i].Pid))
		harness.Check(s.t, err)
	}
}

// plain starts a container whose init is a script.
func (s site) plain(name, script, policy string) {
	s.small(name)
	s.sh(name, "cat >/init <<'END'\n#!/bin/sh\n"+script+"\nEND\nchmod +x /init; sync")
	s.run(0, "set "+name+" --init /init --restart", policy)
	s.run(0, "restart --force", name)
}

func (s site) awaitRestart(name string, nth uint64) cluster.Restarts {
	s.t.Helper()
	return s.awaitRecord(name, "its restart", func(c cluster.Container) bool { return c.Restarts.Total == nth && c.State == cluster.ContainerRunning }).Restarts
}

func (s site) awaitEnd(name string) string {
	s.t.Helper()
	return s.awaitRecord(name, "its end", func(c cluster.Container) bool { return c.Want == cluster.WantStopped }).Reason
}

func TestRestarts(t *testing.T) {
	s := newSite(t, lab.Config{Name: "restarts", Masters: 1, Nodes: 2}, "busybox")
	h := s.webhook()
	const onCue = "until rm /cue 2>/dev/null; do sleep 0.1; done; "
	cue := func(name string) {
		_, err := s.CLI(s.ctx, "exec", name, "--", "touch", "/cue") // it may be killed with its container
		harness.Check(t, err)
	}

	s.small("web", "--restart", "on-failure")
	s.killer("web")()
	s.equal("kill -9", s.awaitRestart("web", 1).LastCrash.How, "init was killed by SIGKILL")
	s.holds("web", "one", "none")
	h.told(cluster.TopicCrash, 1)

	s.small("plain")
	s.killer("plain")()
	s.contains(s.awaitEnd("plain"), "SIGKILL")
	h.told(cluster.TopicCrash, 2)

	s.plain("loop", "until [ -e /cue ]; do sleep 0.1; done; sleep 3; exit 3", "on-failure")
	cue("loop")

	// The monitor of a restored init tells as much, also to the next agent.
	s.run(0, "migrate web --to n2")
	s.plain("done", onCue+"exit 0", "on-failure")
	cue("done")
	s.contains(s.awaitEnd("done"), "exited with status 0")
	kill := s.killer("web")
	harness.Check(t, s.Lab.KillNow("n2"))
	kill()
	s.revive("n2")
	s.equal("without an agent", s.awaitRestart("web", 2).LastCrash.How, "init was killed by SIGKILL")

	s.sh("web", "poweroff -d 1 >/dev/null 2>&1 &")
	s.contains(s.awaitEnd("web"), "powered the container off")
	s.run(0, "set web --restart always")
	s.run(0, "start web")
	s.sh("web", "poweroff -d 1 >/dev/null 2>&1 &")
	s.equal("crashes after a poweroff", fmt.Sprint(s.awaitRestart("web", 3).Crashes), "2")

	s.plain("hog", onCue+`exec awk 'BEGIN { s = "x"; for (;;) s = s s }'`, "on-failure")
	cue("hog")
	s.contains(s.awaitRestart("hog", 1).LastCrash.How, "SIGKILL")
	s.contains(s.run(0, "show hog"), "SIGKILL")

	// In the last pause a snapshot is taken, and a move starts it once more.
	s.awaitRecord("loop", "its last pause", func(c cluster.Container) bool { return c.AwaitsRestart() && c.Restarts.Count == cluster.MaxRestarts-1 })
	s.run(0, "snapshot create loop paused")
	s.run(0, "migrate loop --to n2")
	s.contains(s.awaitRecord("loop", "the limit", cluster.Container.NotRestarted).Reason, "after 5 restarts in a row; the last time: init exited with status 3")
	h.told(cluster.TopicContainerDown, 1)
	s.contains(s.run(0, "list -a"), "stays down")
	findings, err := s.CLI(s.ctx, "verify")
	harness.Check(t, err)
	t.Log(findings.Stdout)
	for _, want := range []string{"not-restarted", "stays stopped", "was started again"} {
		s.contains(findings.Stdout, want)
	}

	s.lose("n1")
	h.told(cluster.TopicNodeOffline, 1)
	events := s.run(0, "events")
	for _, want := range []string{"crashed on n1", "stays down on n2", "unknown on the offline node n1"} {
		s.contains(strings.Join(strings.Fields(events), " "), want)
	}
}
