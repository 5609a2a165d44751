// Package twinning decides whether a migration is a stand-by restore. The source asks before the early dump, and the masters for their predictions.
package twinning

import (
	"errors"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Limit is how long the target may take to make twins.
const Limit = 25 * time.Second

const (
	// worth is the part of the pause that twins must save to be worth a further freeze.
	worth = .1
	// restoring is the part of the work on a container's state that the target does, and so what making twins takes.
	restoring = .5
	// scarce is the part of its memory that a source must have free to keep the container while twins are made.
	scarce = .1
)

// Move is what is known of a pre-copy before its first freeze.
type Move struct {
	Order    *bool // see [cluster.Migration.Twins]
	Policy   cluster.TwinsPolicy
	Obstacle error // why it can have none
	Work     cluster.FreezeWork
	Factor   float64 // see [cluster.Prediction]
	Misfits  bool    // see [cluster.TwinsPrediction]
	// Memory and Free are the source's, in bytes; Free includes swap. Only the source knows them.
	Memory, Free uint64
}

// Wanted tells whether it is to have twins, and if not, why they would not pay. An obstacle stops only those that nobody has asked for: the others
// are missed, and the record says why.
func (m Move) Wanted() (_ bool, unpaid error) {
	if m.Order != nil || m.Policy != cluster.TwinsAuto {
		return Considered(m.Order, m.Policy), nil
	}
	w := m.Work
	state, saved := m.Factor*float64(w.State), m.Factor*float64(w.State-w.Twinned)
	switch {
	case m.Obstacle != nil:
		return false, m.Obstacle
	case m.Misfits:
		return false, errors.New("those of its last moves did not fit")
	case float64(m.Free) < scarce*float64(m.Memory):
		return false, errors.New("the source is nearly out of memory, and they would keep the container there longer")
	case time.Duration(restoring*state)+w.Memory > Limit:
		return false, errors.New("making them would take too long")
	case saved <= worth*(state+float64(w.Memory+w.Transfer)):
		return false, errors.New("they would hardly shorten the freeze")
	}
	return true, nil
}

// Considered is false if a move gets no twins whatever the container is like.
func Considered(order *bool, p cluster.TwinsPolicy) bool {
	if order != nil {
		return *order
	}
	return p == cluster.TwinsAuto || p == cluster.TwinsAlways
}

// Obstacle tells what in a container's record rules twins out; nil: nothing.
func Obstacle(c cluster.Container) error {
	switch s := c.Spec; {
	case s.SharedStorage() != "" || len(s.HostDevices()) > 0:
		return errors.New("they would open shared storage or a device while the container uses it")
	case s.Replica != "" || len(c.Replica.Nodes()) > 0:
		return ErrReplica
	}
	return nil
}

// ErrReplica is the obstacle of files whose rounds may have to be rolled back.
var ErrReplica = errors.New("its files update a replica")
