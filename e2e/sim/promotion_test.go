//go:build failpoints

package sim

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// TestReplicaFailover begins with db on n1 and its replica on n2. during is what the hosts have 50 s later, after what when all are back.
func TestReplicaFailover(t *testing.T) {
	for _, c := range []struct{ name, script, during, after, reason string }{
		{"power", "power-off n1", "n1:stopped n2:runs n3:replica", "n1:kept n2:runs n3:replica", ""},
		{"partition", "cut n1 masters; cut n1 n2", "n1:stopped n2:runs n3:replica", "n1:kept n2:runs n3:replica", ""},
		{"with the leader", "power-off n1; crash leader 20s", "n1:stopped n2:runs n3:replica", "n1:kept n2:runs n3:replica", ""},
		{"too old", "cut n1 n2; wait 50s; power-off n1", "n1:stopped n2:replica", "n1:runs n2:replica", "too old"},
		{"ran on after its last report", "cut n1 n2; wait 36s; cut n1 masters", "n1:stopped n2:replica", "n1:runs n2:replica", "too old"},
		{"unknown age", "power-off n1; outage n2 2s", "n1:stopped n2:replica", "n1:runs n2:replica", "not known"},
		{"replica moves", "cut n1 n3; replicate db to n3; power-off n1", "n1:stopped n2:runs n3:replica", "n1:kept n2:runs n3:replica", ""},
		{"newer replica is silent", "cut n1 n3; replicate db to n3; wait 1s; cut n3 masters; heal n1 n3; wait 8s; power-off n1",
			"n1:stopped n2:runs n3:replica", "n1:kept n2:runs n3:replica", ""},
		{"newer replica was given up", "cut n1 n3; replicate db to n3; wait 1s; cut n3 masters; heal n1 n3; wait 8s; cut n1 n2; replicate db to n2; power-off n1",
			"n1:stopped n2:runs n3:replica", "n1:replica n1:kept n2:runs n3:replica", ""},
		{"source dies", "at n1 source.freeze.after: power-off n1\nmigrate db to n2", "n1:stopped n2:runs n3:replica", "n1:kept n2:runs n3:replica", ""},
		{"target dies", "at n3 target.release.before: power-off n3\nmigrate db to n3", "n1:runs n2:replica", "n1:runs n2:replica", ""},
		{"target had the replica", "at n2 target.release.after: power-off n2\nmigrate db to n2", "n1:runs n2:stopped n3:replica", "n1:runs n2:kept n3:replica", ""},
		{"both sides die", "at n3 target.release.before: power-off n1 n3\nmigrate db to n3", "n1:stopped n2:runs", "n1:replica n1:kept n2:runs n3:kept", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			replicating(t, func(o operator) {
				o.do("run db on n1 ha replica; wait 2s")
				for line := range strings.Lines(c.script + "\nwait 50s") {
					o.do(line)
				}
				o.copies("db", c.during)
				o.says(o.container("db").Reason, c.reason)
				o.do("boot n1; heal; wait 20s; restore; wait 20s; settle")
				o.copies("db", c.after)
				if o.container("db").KeepsStandby("n3") {
					o.refusal("kept copy")(o.client.migrate("db", "n3", ""))
					o.dropKept("db")
				}
			})
		})
	}
}

func (o operator) dropKept(name string) {
	o.truth.note(name, func(h *history) { h.givenUp = true })
	o.accepted(invoke[cluster.Container](o, vzpb.ClusterClient.DropKept, &vzpb.DropKeptRequest{Name: name}))
	o.until("the removal", func() bool { return len(o.container(name).Kept) == 0 })
}

func TestReplicaFailoverByHand(t *testing.T) {
	replicating(t, func(o operator) {
		o.run("nfs", "n1", 1, cluster.Spec{Storage: storageName})
		o.do("run db on n1 replica; run plain on n1; create off on n1 replica; settle; wait 2s")
		o.refusal("not offline")(o.client.failover(&vzpb.FailoverRequest{Name: "db", HostIsOff: true}))
		o.do("power-off n1; wait 17s")
		o.refusal("has a replica on n2")(o.remove("n1", true))
		p, err := o.client.failover(&vzpb.FailoverRequest{Name: "db", DryRun: true})
		o.equal(fmt.Sprintf("plan %+v, %v", p, err), p.To == "n2" && p.Source == cluster.FromReplica && p.Age > 17*time.Second && p.Loss == p.Age, true)
		o.refusal("--host-is-off")(o.client.failover(&vzpb.FailoverRequest{Name: "db"}))
		o.refusal("no replica")(o.client.failover(&vzpb.FailoverRequest{Name: "plain", HostIsOff: true}))
		for _, name := range []string{"db", "db", "nfs", "off"} {
			o.accepted(o.client.failover(&vzpb.FailoverRequest{OpKey: name, Name: name, HostIsOff: true}))
		}
		o.do("wait 10s")
		o.copies("off", "n1:stopped n2:replica n3:stopped")
		o.equal("nfs", o.container("nfs").State, cluster.ContainerRunning)
		o.equal("on n1", o.on("n1"), "plain")

		o.downgrade("n1", true)
		o.copies("db", "n1:stopped n2:runs n3:replica")
		o.downgrade("n1", false)
		o.reports("kept-copy")
		o.equal("kept", o.replicaOf("db").Kept[0].Where(), "n1:/kept/102.1")
		o.refusal("drop-kept")(nil, o.client.order("db", true, vzpb.ClusterClient.DestroyContainer))
		o.dropKept("db")
		o.copies("db", "n2:runs n3:replica")
		o.do("destroy db force")
	})
}

func TestReplicaLacksAVolume(t *testing.T) {
	replicating(t, func(o operator) {
		o.do("run db on n1 ha replica; cut n1 n2")
		o.accepted(o.change("db", cluster.Spec{Volumes: []cluster.Volume{{Name: "data", MountPoint: "/data", Bytes: 1 << 30}}}, cluster.FieldVolumes))
		o.do("wait 2s; power-off n1; wait 30s")
		o.says(o.container("db").Reason, "lacks the volume data")
		p, err := o.client.failover(&vzpb.FailoverRequest{Name: "db"})
		o.says(fmt.Sprint(p.Warnings, err), "data, which is created empty")
	})
}

func TestReplicaPromotionIsRetried(t *testing.T) {
	replicating(t, func(o operator) {
		o.breaks("n2", "promote", errors.New("input/output error"))
		o.do("run db on n1 ha replica; power-off n1; wait 30s; boot n1; wait 5s")
		o.says(o.container("db").Reason, "input/output error")
		o.copies("db", "n1:kept n2:replica")
		o.breaks("n2", "promote", nil)
		o.do("settle")
		o.equal("on n2", o.on("n2"), "db")
	})
}
