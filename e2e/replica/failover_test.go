package replica

import (
	"fmt"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// failsOver waits until the container runs on a node, and at each look has processes on at most one.
func (g guest) failsOver(to string) {
	g.Helper()
	g.await("the failover to "+to, func() error {
		r := g.record()
		copies, err := c.KernelCopies(g.ctid)
		if len(copies) > 1 {
			g.Fatalf("two copies: %v", copies)
		}
		if err == nil && (r.Node != to || r.State != cluster.ContainerRunning) {
			err = fmt.Errorf("%s on %s: %s", r.State, r.Node, r.Reason)
		}
		return err
	})
}

// The container already runs when it gets high availability. Its node is then cut off, and goes on writing.
func TestPartition(t *testing.T) {
	g := create(t, small+"--layout image --volume v,mp=/v,size=32M --ipadd 10.77.1.1/16")
	g.sh(writer)
	g.run("snapshot create ct first")
	g.run("set ct --replica n2 --replica-interval 1s --ha yes --max-data-loss 5m")
	g.replicated()
	g.check(c.Lab.Cut(g.ctx, []string{"n1"}, nil))
	g.failsOver("n2")
	g.sh(oneInstant)
	g.check(c.Lab.Heal(g.ctx))
	kept := g.awaitStatus(func(s cluster.ReplicaStatus) bool { return len(s.Kept) == 1 && s.Kept[0].Path != "" }).Kept[0]
	g.check(c.Lab.Poweroff("n1"))
	g.boot("n1")
	g.onHost("n1", fmt.Sprintf("cd %s; ls snapshots/*; [ $(cat root/a) -gt %[2]s ] && [ $(cat volumes/v/b) -gt %[2]s ]", kept.Path, g.sh("cat /a")))
	g.failsOver("n2")
	g.cheaply("migrate ct --to " + g.replicated().Node)
}

// The owner dies while a migration is writing into the replica.
func TestPowerCutInMigration(t *testing.T) {
	g := create(t, small+"--volume v,mp=/v,size=32M,layout=image --replica n3 --replica-interval 1s --ha yes --max-data-loss 5m")
	g.sh(bulk + writer)
	g.replicated()
	sum := g.sh("md5sum /bulk")
	round := g.hold("n1", failpoint.SourceRound.Before(), 1)
	g.run("migrate ct --to n3 --detach")
	g.reach(round)
	g.sh("mv /bulk /moved; echo x 1<>/moved; rm /etc/passwd")
	sent := g.hold("n1", failpoint.SourceRound.After(), 1)
	g.check(round.Release())
	g.reach(sent)
	g.check(c.Lab.Poweroff("n1"))
	g.failsOver("n3")
	if now := g.sh(oneInstant + "; test ! -e /moved; test -s /etc/passwd; test -z \"$(ls -a / | grep undo)\"; md5sum /bulk"); now != sum {
		t.Errorf("%s, want %s", now, sum)
	}
}

// The source's files are the newest that are left, although a subvolume would keep them from being a replica.
func TestTargetDiesAfterCommit(t *testing.T) {
	g := create(t, small+"--replica n3 --replica-interval 1s --ha yes --max-data-loss 5m")
	g.run("migrate ct --to n3")
	g.onHost("n3", "cd /vz/private/"+g.ctid+"; btrfs subvolume create sub; echo kept >sub/file; chown -R --reference=. sub")
	g.replicated()
	release := g.hold("n1", failpoint.TargetRelease.Before(), 1)
	g.run("migrate ct --to n1 --detach")
	g.reach(release)
	g.check(c.Lab.Poweroff("n1"))
	g.failsOver("n3")
	g.sh("grep kept /sub/file")
}

// Either agent dies, or its host, at each step by which replica and original change places.
func TestRolesChangeAfterCrashes(t *testing.T) {
	g := create(t, small+"--layout image --volume v,mp=/v,size=32M --replica n2 --replica-interval 1s")
	g.sh(bulk)
	for _, power := range []bool{false, true} {
		for _, step := range []struct {
			atTarget bool
			point    failpoint.Point
		}{
			{true, failpoint.TargetReserve.After()}, {true, failpoint.TargetSync.Before()}, {true, failpoint.TargetSync.After()},
			{true, failpoint.HostLive.After()}, {true, failpoint.TargetRelease.After()}, {false, failpoint.HostKill.After()},
		} {
			t.Logf("%s, power cut: %v", step.point, power)
			to, victim := g.replicated().Node, g.record().Node
			if step.atTarget {
				victim = to
			}
			sum := g.sh("date +%s | tee /v/b 1<>/bulk; sync; cat /bulk /v/b | md5sum")
			trap := g.hold(victim, step.point, 1)
			g.run("migrate ct --detach --to", to)
			if g.reach(trap); power {
				g.check(c.Lab.Poweroff(victim))
			} else {
				g.check(c.Lab.KillNow(victim))
			}
			g.boot(victim)
			g.await("the end of the migration", func() error {
				if r := g.record(); r.Migration != "" || r.State != cluster.ContainerRunning {
					return fmt.Errorf("%+v", r)
				}
				return nil
			})
			if g.sameFiles(); g.sh("cat /bulk /v/b | md5sum") != sum {
				t.Fatal("its files have changed")
			}
		}
	}
}
