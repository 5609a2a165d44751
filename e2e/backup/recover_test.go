package backup

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

func (s site) lose(host string) {
	harness.Check(s.t, s.Lab.Poweroff(host))
	s.awaitOutput("offline", "node show "+host)
}

func (s site) awaitRunning(name string) {
	s.awaitOutput("up", "exec "+name+" -- echo up")
	s.awaitRecord(name, "its start", func(c cluster.Container) bool { return c.State == cluster.ContainerRunning })
}

func (s site) replica(name string) cluster.ReplicaStatus {
	var d struct {
		Status cluster.ReplicaStatus `json:"replica_status"`
	}
	harness.Check(s.t, s.JSON(s.ctx, &d, "show", name))
	return d.Status
}

// One command recovers ten containers of all three kinds. The first letter of a name is that of its source.
func testLostNode(s site) {
	s.repository("lost")
	h := s.webhook()
	fleet := map[string]string{
		"s1": "--storage shared", "s2": "--storage shared --ha yes",
		"r1": "--replica n2 --replica-interval 5s", "r2": "--replica n3 --replica-interval 5s --layout image", "r3": "--replica auto --replica-interval 5s",
		"b1": "--ipadd 10.77.9.1/16", "b2": "--layout image --volume a,mp=/a,size=16M", "bstopped": "",
		"bvolume": "--volume a,mp=/a,size=16M,storage=shared", "broot": "--storage shared --volume a,mp=/a,size=16M,storage=local",
	}
	for name, args := range fleet {
		s.small(name, strings.Fields(args)...)
		s.sh(name, "mkdir -p /a; echo one >/a/data")
		if name[0] == 'b' || name == "r1" {
			s.run(0, "backup --repository lost", name)
		}
		s.sh(name, "echo two | tee /data >/a/data; sync -f /data /a/data")
	}
	written := time.Now()
	s.run(0, "backup-schedule set b1 --repository lost --schedule", "0 0 29 2 *")
	s.run(0, "snapshot create b1 old")
	s.run(0, "stop bstopped")
	for _, name := range []string{"r1", "r2", "r3"} {
		s.await("a round of "+name, func() error {
			if since, r := time.Since(written), s.replica(name); !r.Ready || r.Age >= since {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
	}
	was := s.record("b1")
	s.refused("not offline", "node recover n1 --host-is-off")
	s.run(0, "node cordon n1") // so that high availability leaves s2 to the command
	s.lose("n1")
	h.told(cluster.TopicReplicaStale, 3)
	s.refused("--host-is-off", "node recover n1 --yes")
	s.contains(s.run(0, "node recover n1 --dry-run"), "snapshots are not recovered")

	var plan cluster.RecoveryPlan
	began := time.Now()
	harness.Check(s.t, json.Unmarshal([]byte(s.run(0, "node recover n1 --host-is-off -j")), &plan))
	s.t.Log("the recovery took", time.Since(began))
	s.equal("steps", fmt.Sprint(len(plan.Steps)), "10")
	s.equal("bstopped", s.status("bstopped"), "stopped")
	s.run(0, "start bstopped")
	for _, step := range plan.Steps {
		if step.Source[0] != step.Name[0] || step.Source == cluster.FromBackup && step.Age < began.Sub(written) || step.Source == cluster.FromReplica && step.Age <= 0 {
			s.t.Errorf("%+v", step)
		}
		want := map[string]string{"b1": "one one", "b2": "one one", "bstopped": "one one", "bvolume": "one two", "broot": "two one"}[step.Name]
		s.equal(step.Name, s.sh(step.Name, "echo $(cat /data /a/data)"), cmp.Or(want, "two two"))
	}
	if c := s.record("b1"); c.Backups != was.Backups || !reflect.DeepEqual(c.Spec, was.Spec) || len(c.Snapshots) > 0 {
		s.t.Errorf("b1 was %+v, and is %+v", was, c)
	}
	h.told(cluster.TopicFailover, 10)

	s.revive("n1")
	s.run(0, "node uncordon n1")
	for _, step := range plan.Steps {
		if step.Source != cluster.FromStorage {
			s.keptOnN1(step.Name)
		}
		s.oneCopy(step.CTID)
		s.equal("the node of "+step.Name, s.record(step.Name).Node, step.To)
	}
}

// keptOnN1 checks that the returned host has set a container's newer files aside, and drops them.
func (s site) keptOnN1(name string) {
	var kept []cluster.KeptStatus
	s.await("the kept copy of "+name, func() error {
		if kept = s.replica(name).Kept; len(kept) != 1 || kept[0].Node != "n1" || kept[0].Path == "" {
			return fmt.Errorf("%+v", kept)
		}
		return nil
	})
	if s.record(name).Spec.Layout != cluster.LayoutImage {
		s.contains(s.host("find", s.path("n1", kept[0].Path), "-name", "data", "-type", "f", "-exec", "cat", "{}", "+"), "two")
	}
	s.run(0, "drop-kept", name)
}

// A recovery that fails, or that the host's return overtakes, leaves the container to the host and its newer files.
func testFailedRecovery(s site) {
	dir := s.repository("failing")
	ctid := s.small("web", "--volume", "a,mp=/a,size=16M,storage=shared")
	s.small("bare")
	s.sh("web", "head -c 12000000 /dev/urandom >/big")
	s.run(0, "backup web --repository failing")
	s.run(0, "backup web --repository failing")
	s.host("sh", "-ec", "rm $0/snapshots/$1*", dir, s.record("web").LastBackup.ID)
	s.sh("web", "echo two | tee /data >/a/data; sync -f /data /a/data")
	s.run(0, "node cordon n3")
	s.lose("n1")

	const recoverAll = "node recover n1 --host-is-off -j"
	s.refused("node recover n1", "restore-backup --repository failing web --replace")
	plan := s.run(4, recoverAll)
	s.contains(plan, "--accept-older")
	s.contains(plan, "no replica and no backup")
	mend := s.damage(dir)
	s.contains(s.run(8, recoverAll+" --accept-older"), "restic dump")
	s.equal("its node", s.record("web").Node, "n1")
	mend()

	trap := s.trap("n2", failpoint.HostClaim.After(), failpoint.Hold)
	wait := s.start(recoverAll + " --accept-older")
	harness.Check(s.t, trap.Wait(s.ctx))
	s.refused("being recovered", "node remove n1 --force")
	s.revive("n1")
	s.contains(wait(8), "n1 is back")
	harness.Check(s.t, trap.Release())
	s.awaitRunning("web")
	s.equal("its node", s.record("web").Node, "n1")
	s.holds("web", "two", "none")
	s.equal("its shared volume", s.sh("web", "cat /a/data"), "two")
	s.oneCopy(ctid)
	s.run(0, "node uncordon n3")
}
