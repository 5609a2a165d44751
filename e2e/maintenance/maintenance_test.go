package maintenance

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// TestMaintenance takes one set of containers and four TCP connections through every kind of maintenance.
func TestMaintenance(t *testing.T) {
	s := newSite(t, "maintenance")
	s.addMasters(t, "n1", "n2")
	harness.Check(t, s.ImportTemplates(s.ctx, "debian-12-systemd"))
	s.populate(t)
	_ = t.Run("evacuate", s.evacuate) && t.Run("restore", s.restore) && t.Run("fallback", s.fallback) &&
		t.Run("close-sessions", s.closeSessions) && t.Run("rolling", s.rolling) && t.Run("unharmed", s.unharmed)
}

func (s *site) evacuate(t *testing.T) {
	s.await(t, "a leader on n1", func() bool {
		_, err := s.Must(s.ctx, "master", "step-down", "--to", "m-n1")
		return err == nil && s.leader(t) == "m-n1"
	})
	_, shell := s.background(t, "ready", "exec", "-t", "idle-1", "--", "sh", "-c", "echo ready; exec sh")
	contains(t, s.run(t, 4, "evacuate n1 --keep-sessions"), "idle-1", "session")
	contains(t, s.run(t, 4, "evacuate n1,n2,n3"), "no other node")
	contains(t, s.run(t, 0, "evacuate n1 --plan -m", "new kernel"), "12 of 12", "will be warned and closed", "--apply 1")

	cmd, output := s.background(t, "running", "evacuate", "--apply", "1")
	harness.Check(t, cmd.Process.Signal(os.Interrupt))
	contains(t, output(), "detached", "evacuate n1 --monitor")
	s.run(t, 0, "evacuate n1 --pause")
	contains(t, s.run(t, 0, "node list"), "draining")
	contains(t, s.run(t, 0, "evacuate n1 --resume"), "12 moved, 0 fell back, 0 failed, 0 left", "n1 is drained")
	contains(t, shell(), "this session closes in 5s")
	s.await(t, "a leader off n1", func() bool { return s.leader(t) != "m-n1" })
}

func (s *site) restore(t *testing.T) {
	boot := s.node(t, "n1").BootID
	harness.Check(t, s.Lab.Poweroff("n1"))
	s.run(t, 0, "evacuate n1")
	harness.Check(t, s.Lab.Start("n1"))
	s.awaitBoot(t, "n1", boot)
	contains(t, s.run(t, 0, "node list -o name,status,running,maintenance"), "drained")
	s.run(t, 4, "node uncordon n1")
	contains(t, s.run(t, 0, "restore n1 --to-origin"), "12 moved", "n1 is in service")
	s.run(t, 4, "evacuate n1 --monitor") // exit code 0 would say that n1 is empty
	var all []cluster.Container
	harness.Check(t, s.JSON(s.ctx, &all, "list", "-a"))
	for _, c := range all {
		if c.Node != "n1" || (c.State == cluster.ContainerStopped) != (c.Name == "archive") {
			t.Errorf("%s is %s on %s", c.Name, c.State, c.Node)
		}
	}
}

func (s *site) closeSessions(t *testing.T) {
	_, stubborn := s.background(t, "ready", "exec", "idle-2", "--", "sh", "-c", "trap '' HUP; echo ready; exec sleep 600")
	s.run(t, 0, "migrate idle-2 --to n2 --close-sessions")
	contains(t, stubborn(), "killed for a migration")
}

func (s *site) fallback(t *testing.T) {
	s.run(t, 0, "create build --count 2 --start --sandbox full --on n3 --cpus 0.1 --ram 32M --diskspace 64M --ostemplate busybox")
	contains(t, s.run(t, 4, "evacuate n3"), "2 of 2 containers cannot move")
	contains(t, s.run(t, 8, "evacuate n3 --fallback leave --fallback build-1=stop"), "1 fell back, 0 failed, 1 left", "NOT drained")
	s.run(t, 0, "set build-2 --fallback restart")
	s.run(t, 0, "evacuate n3")
	contains(t, s.run(t, 0, "restore n3 --skip"), "was started")
	s.run(t, 0, "destroy build-1 --force --yes")
	s.run(t, 0, "destroy build-2 --force --yes")
}

func (s *site) rolling(t *testing.T) {
	s.awaitMasters(t)
	s.run(t, 2, "rolling --nodes n1 --exec true --window 1-5")
	reboot := fmt.Sprintf(`%q --name %s poweroff "$VZ_NODE" && %[1]q --name %[2]s start "$VZ_NODE"`, s.program("vzlab"), s.Lab.Name())
	contains(t, s.run(t, 8, "rolling --nodes n3,n1,n2 --wait-reboot --min-healthy 1s --exec false"), "0 of 3 nodes done", "exit status 1")
	contains(t, s.run(t, 0, "rolling --resume --exec", reboot), "3 of 3 nodes done")
}

func (s *site) unharmed(t *testing.T) {
	for _, client := range s.clients {
		harness.Check(t, client.Answer(s.ctx))
		harness.Check(t, client.Err())
		if seen := client.Mark(); seen.Connections != 1 {
			t.Errorf("a client needed %d connections", seen.Connections)
		}
	}
	for i, p := range s.probes {
		sum, err := p.Stop()
		harness.Check(t, err)
		if sum.Reconnects > 0 || sum.Count == 0 {
			t.Errorf("Redis client: %+v", sum)
		}
		s.systemdRuns(t, fmt.Sprint("redis", i+1))
	}
	for ctid := range strings.FieldsSeq(s.run(t, 0, "list -1")) {
		_, err := s.OneCopy(s.ctx, ctid, time.Minute)
		harness.Check(t, err)
	}
}
