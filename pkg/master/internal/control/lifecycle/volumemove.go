package lifecycle

import (
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// moving tells whether the latest tasks of two containers are the halves of one move of a volume.
func moving(giver, receiver cluster.Container) bool {
	return giver.Task.Open && giver.Task.To != "" && giver.Task.To == receiver.CTID && receiver.Task.From == giver.CTID
}

// endMove unlocks the giver of a volume, in the transaction that closes its receiver's task. Only a success that is recorded here
// lets the node delete the giver's files, so a volume is complete in at least one spec at any time.
func endMove(tx *store.Tx, receiver cluster.Container, now time.Time) {
	if receiver.Task.From == "" {
		return
	}
	giver, _ := tx.Containers().Get(receiver.Task.From)
	if !moving(giver, receiver) {
		return
	}
	result := cluster.TaskResult{Error: receiver.Task.Error}
	if receiver.TaskInDoubt() { // both are opened again
		result.Diagnostic = receiver.Task.Diagnostic
	}
	if giver.CloseTask(result, now.UTC()); receiver.Task.Error == "" {
		giver.OpenTask(cluster.Task{Kind: cluster.TaskDeleteVolume, Volume: giver.Task.Volume}, now.UTC())
		noteGiven(tx, &giver, receiver, now.UTC())
	}
	giver.Changed = now
	tx.Containers().Put(giver)
}

// noteGiven has the replica that has a moved volume keep it, until the receiver's has it.
func noteGiven(tx *store.Tx, giver *cluster.Container, receiver cluster.Container, now time.Time) {
	if tx.State().FormatInForce() < cluster.Format6 || receiver.Spec.Replica == "" {
		return
	}
	g := cluster.GivenVolume{Volume: *giver.Task.Volume, To: receiver.CTID, As: receiver.Task.Volume.Name, At: now}
	passedOn := func(o cluster.GivenVolume) bool { return o.To == giver.CTID && o.As == g.Volume.Name && !o.Lost }
	for earlier := range tx.State().Containers().Where(func(c *cluster.Container) bool { return slices.ContainsFunc(c.Given, passedOn) }) {
		earlier, _ = tx.Containers().Get(earlier.CTID)
		if i := slices.IndexFunc(earlier.Given, passedOn); i >= 0 {
			earlier.Given[i].To, earlier.Given[i].As, earlier.Given[i].At = g.To, g.As, now
			tx.Containers().Put(earlier)
		}
	}
	standby, known := tx.Nodes().Get(giver.Replica.Node)
	if g.Volume.MountPoint = ""; giver.Spec.Replica != "" && (!known || standby.Info.Features.Format >= cluster.Format6) {
		giver.Given = append(slices.DeleteFunc(giver.Given, func(o cluster.GivenVolume) bool { return o.Volume.Name == g.Volume.Name }), g)
	}
}

// giverNeedsStep tells whether c gives a volume away, and has lost its receiver or has a cancellation to pass on.
func giverNeedsStep(containers record.Getter[cluster.Container], c cluster.Container) bool {
	if !c.Task.Open || c.Task.To == "" {
		return false
	}
	receiver, _ := containers.Get(c.Task.To)
	return !moving(c, receiver) || !receiver.Task.Open || c.Task.Cancel && !receiver.Task.Cancel
}

func settleGiver(tx *store.Tx, ctid string, now time.Time) {
	giver, _ := tx.Containers().Get(ctid)
	if !giverNeedsStep(tx.Containers(), giver) {
		return
	}
	if receiver, _ := tx.Containers().Get(giver.Task.To); moving(giver, receiver) && (receiver.Task.Open || receiver.TaskInDoubt()) {
		if !receiver.Task.Open { // the giver was opened again first
			receiver.Task.Reopen()
		}
		record.CancelTask(tx.State(), &receiver, giver.Task.CancelledBy)
		tx.Containers().Put(receiver)
		return
	}
	giver.CloseTask(cluster.TaskResult{Error: "container " + giver.Task.To + " has not taken the volume over"}, now.UTC()) // as after its fail-over
	giver.Changed = now
	tx.Containers().Put(giver)
}
