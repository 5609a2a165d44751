package failover

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Standby is what is known of one node that has a standby copy by the record.
type Standby struct {
	Node string
	// Silent: it does not report, so it may have more than Held says.
	Silent bool
	// Busy: it has another copy of the container, which a migration is about to make a replica or to remove.
	Busy bool
	Held cluster.HeldReplica // with its age now
}

// Promotion is the choice of the replica from which a container goes on.
type Promotion struct {
	cluster.FailoverPlan
	// Manual says why only an operator may decide on it; empty if the masters may.
	Manual string
	passed []string      // nodes whose standby copy may be newer
	epoch  cluster.Epoch // see [cluster.KeptCopy.From]
}

// Unfenced says why nothing stops c when its node loses its lease; empty if the guard does.
func Unfenced(c cluster.Container, owner cluster.Node) string {
	switch {
	case !c.Spec.HA:
		return "it has no high availability"
	case c.Adopt:
		return "the records were restored since its node reported"
	case c.HAPending, c.Want == cluster.WantStopped && !c.Reboot && c.State == cluster.ContainerRunning:
		return "its node has not confirmed that it guards it"
	case owner.Parked:
		return "its node was shut down cleanly, or while failover was disarmed"
	}
	return ""
}

// Choose finds the newest replica of c. down is for how long c has certainly not run. The error says why there is none now.
func Choose(c cluster.Container, all []Standby, down time.Duration) (Promotion, error) {
	var best *Standby
	why := "it has no replica"
	for i, s := range slices.Backward(all) {
		switch {
		case s.Silent:
			why = "node " + s.Node + ", which has its replica, does not report"
		case s.Busy:
			return Promotion{}, fmt.Errorf("node %s has not cleaned up after its last move yet", s.Node)
		case !s.Held.Complete:
			why = "its replica on " + s.Node + " is not complete"
		case s.Held.Damage != "":
			why = "its replica on " + s.Node + " may be damaged: " + s.Held.Damage
		case !s.Held.Of(c):
			why = "its replica on " + s.Node + " is from before its last failover or restore"
		case best == nil || !newer(best.Held, s.Held):
			best = &all[i]
		}
	}
	if best == nil {
		return Promotion{}, errors.New(why)
	}
	p := promotion(c, best.Node, best.Held.Age, down)
	p.epoch = best.Held.Epoch
	c.RevertAttachments()
	if lacks := strings.Join(best.Held.Lacks(c.Spec), ", "); lacks != "" {
		p.Manual = "its replica on " + p.To + " lacks the volume " + lacks
		p.Warn(cluster.CodeLeftOut, "the replica lacks the volume "+lacks+", which is created empty")
	}
	for _, s := range all {
		outdated := s.Node == c.Replica.Retained && best.Held.Epoch == c.Epoch // it has had no round in this epoch
		if s.Node != p.To && !outdated && (s.Silent || s.Held.Of(c) && !newer(best.Held, s.Held)) {
			p.passed = append(p.passed, s.Node)
			p.Warn(cluster.CodeOtherCopy, "node "+s.Node+" may have a newer replica, which is kept")
		}
	}
	return p, nil
}

// newer tells whether a is known to be of a later instant than b.
func newer(a, b cluster.HeldReplica) bool {
	return a.Epoch > b.Epoch || a.Epoch == b.Epoch && a.Age >= 0 && a.Age < b.Age
}

// Back chooses the frozen source of a committed migration whose target has died: no replica is newer. age is the time since the commit.
func Back(c cluster.Container, m cluster.Migration, age, down time.Duration) Promotion {
	p := promotion(c, m.Source, age, down)
	if len(c.SnapshotFiles()) > 0 {
		p.Manual = "its snapshots may be lost if it returns to " + m.Source
		p.Warn(cluster.CodeOlderData, "there is no kept copy unless node "+m.Target+" has completed the migration")
	}
	return p
}

func promotion(c cluster.Container, to string, age, down time.Duration) Promotion {
	p := Promotion{FailoverPlan: cluster.FailoverPlan{CTID: c.CTID, From: c.Node, To: to, Source: cluster.FromReplica, Age: age, Loss: max(age-down, 0)}}
	if age < 0 {
		p.Loss, p.Manual = -1, "the age of its replica on "+to+" is not known"
	} else if p.Loss > c.Spec.MaxDataLoss {
		p.Manual = fmt.Sprintf("its replica on %s is too old for --max-data-loss %v", to, c.Spec.MaxDataLoss)
	}
	if n := len(c.Snapshots); n > 0 {
		p.Warn(cluster.CodeLeftOut, fmt.Sprintf("%d snapshot(s) are not replicated, and stay with the kept copy on %s", n, c.Node))
	}
	if c.IsSuspended() {
		p.Warn(cluster.CodeLeftOut, "its saved memory is not replicated, and stays with the kept copy on "+c.Node)
	}
	if c.Spec.UsesHost() {
		p.Warn(cluster.CodeOtherHostPath, "bind mounts and devices are not replicated: it gets those of "+to)
	}
	return p
}

// Promote is [Give] for a container that goes on from a replica. Every copy that may be newer is kept.
func Promote(c *cluster.Container, to cluster.Node, p Promotion, now time.Time) {
	for _, node := range p.passed {
		c.Keep(node, now)
		c.Kept[len(c.Kept)-1].Standby = true
	}
	c.Keep(c.Node, now)
	c.Kept[len(c.Kept)-1].From = p.epoch
	Give(c, to, now)
	if c.DiskBefore != nil { // no round has run since
		c.Spec, c.DiskBefore = c.Spec.WithDisk(*c.DiskBefore), nil
		c.SpecGen++
	}
	c.Replica = cluster.Replica{Since: c.Epoch, Promote: true}
	c.Snapshots, c.Suspended = nil, cluster.Snapshot{}
	c.Failover.Data = strings.Join(append([]string{p.Data()}, p.Warnings...), "; ")
	c.Reason += " with " + c.Failover.Data
}
