package recovery

import (
	"fmt"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// RoomError refuses a takeover that lacks nothing but moves of other containers off a node. There are none if they are under way.
type RoomError struct {
	error
	Node  string
	Moves []scheduler.Step
}

func (e *RoomError) Unwrap() error { return e.error }

// noteWay warns of the rules that the takeover breaks, and of the moves that it waits for.
func (t *Takeover) noteWay(tx *placement.Txn) {
	t.way = tx.WayTo(t.CTID, t.To)
	if len(t.way.Relaxed) > 0 {
		t.next.Failover.Relaxed = t.way.Relaxed
		t.Warn(cluster.CodeSideMove, "it "+scheduler.Step{Relaxed: t.way.Relaxed}.Why())
	}
	var moves []string
	for _, s := range t.way.Room {
		c, _ := tx.State().Containers().Get(s.Container)
		moves = append(moves, fmt.Sprintf("%s to %s", record.Label(c), s.To))
	}
	if len(moves) > 0 {
		t.Warn(cluster.CodeSideMove, "to make room, these migrate first: "+strings.Join(moves, ", "))
	}
}

// lacksRoom is nil once the moves have ended.
func (t Takeover) lacksRoom() error {
	if !t.way.Waits {
		return nil
	}
	return &RoomError{rpcerr.RefuseForNow("container %s: node %s has no room for it until other containers have moved; try again", record.Label(t.next), t.To), t.To, t.way.Room}
}
