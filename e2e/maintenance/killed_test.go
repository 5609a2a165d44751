package maintenance

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const tiny = " --ostemplate busybox --cpus 0.1 --ram 64M --diskspace 64M --start"

// TestWorkOutlivesItsCommand kills the command line, or that and the leader, while a paused agent holds the work up.
func TestWorkOutlivesItsCommand(t *testing.T) {
	for _, victim := range []string{"command", "leader"} {
		t.Run(victim, func(t *testing.T) {
			s := &site{ctx: harness.Context(t, 5*time.Minute),
				Cluster: harness.Suite{Lab: lab.Config{Name: "killed-" + victim, Masters: 3, Nodes: 3}, Templates: []string{"busybox"}}.Start(t)}
			interrupt := func(paused, line string) { s.interrupt(t, paused, victim == "leader", line) }
			runOn := func(node string) {
				for _, name := range []string{"a", "b"} {
					c, err := s.Container(s.ctx, name)
					harness.Check(t, err)
					if on, err := s.OneCopy(s.ctx, c.CTID, time.Minute); err != nil || on != node {
						t.Fatalf("%s runs on %q, want %s: %v", name, on, node, err)
					}
				}
			}
			s.run(t, 0, "create a --on n1 --replica n3 --replica-interval 1s"+tiny)
			interrupt("n1", "create b --on n1 --replica n3 --replica-interval 1s"+tiny)

			s.run(t, 0, "exec a -- touch /dev/shm/before /kept")
			interrupt("n1", "restart a")
			s.run(t, 0, "exec a -- test ! -e /dev/shm/before")
			runOn("n1")

			interrupt("n1", "migrate a,b --to n2")
			runOn("n2")

			for _, name := range []string{"a", "b"} {
				_, err := s.Replicated(s.ctx, name, time.Minute)
				harness.Check(t, err)
			}
			harness.Check(t, s.Lab.Poweroff("n2"))
			s.await(t, "the loss of n2", func() bool { return s.node(t, "n2").State == cluster.NodeOffline })
			interrupt("n3", "node recover n2 --host-is-off --yes")
			runOn("n3")
			s.run(t, 0, "exec a -- test -e /kept")
		})
	}
}

func (s *site) interrupt(t *testing.T, paused string, killLeader bool, line string) {
	key, leader := strings.Fields(line)[0], s.leader(t)
	env, err := s.Lab.Environ()
	harness.Check(t, err)
	cmd := exec.CommandContext(s.ctx, s.Program(), strings.Fields(line+" --op-key "+key)...)
	cmd.Env, cmd.Stderr = append(os.Environ(), env...), t.Output()
	harness.Check(t, s.Lab.Kill(paused, lab.RoleNode, syscall.SIGSTOP))
	harness.Check(t, cmd.Start())
	s.await(t, "the order of "+line, func() bool { _, err := s.Must(s.ctx, "job", "show", key); return err == nil })
	harness.Check(t, cmd.Process.Kill())
	if err := cmd.Wait(); cmd.ProcessState.Exited() {
		t.Fatalf("%s had ended: %v", line, err)
	}
	if killLeader {
		harness.Check(t, s.Lab.Kill(leader, lab.RoleMaster, syscall.SIGKILL))
	}
	harness.Check(t, s.Lab.Kill(paused, lab.RoleNode, syscall.SIGCONT))
	s.run(t, 0, "job wait --wait 1m "+key)
	harness.Check(t, s.Lab.Start(leader))
	s.awaitMasters(t)
}
