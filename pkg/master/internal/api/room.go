package api

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/recovery"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// roomRounds is how often an operator's failover waits for moves that make room.
const roomRounds = 8

// leeway is how far the caller's failover or recovery may go. It moves no container that the caller may not migrate.
func (t *Term) leeway(ctx context.Context, st *store.State, relax []string) (l placement.Leeway, err error) {
	l.Keep = t.HA.Spared(st, time.Now())
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return c.Spec.Privileged }) {
		if mayOrder(ctx, "Migrate", c) != nil {
			l.Keep[c.CTID] = true
		}
	}
	l.Relax, err = relaxOf(st, relax)
	return l, err
}

// makingRoom calls try until it is not refused for the sake of moves that make room. It queues those, and waits for them. If ctx ends
// they go on, and the same request finds their result. try returns its error twice: as the planner gave it, and for the caller.
func (s *Server) makingRoom(ctx context.Context, t *Term, try func() (planned, err error)) error {
	for round := 1; ; round++ {
		planned, refusal := try()
		room, ok := errors.AsType[*recovery.RoomError](planned)
		if !ok || refusal == nil || round == roomRounds {
			return refusal
		}
		var logged func()
		st, err := t.Allocator.Reserve(ctx, func(tx *placement.Txn) error {
			logged = t.HA.MakeRoom(tx, room.Moves, time.Now().UTC())
			return nil
		})
		if err != nil {
			return rpcerr.ToStatus(err)
		}
		logged()
		moves := slices.Collect(st.Migrations().Where(func(m *cluster.Migration) bool {
			return !m.Closed && (m.Job == cluster.JobFailover && m.Priority == cluster.PriorityEvacuation || m.Source == room.Node)
		}))
		for _, m := range moves {
			for now, ok := m, true; ok && !now.Closed && !now.Checking() && (!now.Phase.Decided() || now.Reason == "" || now.Phase == cluster.PhaseAborting); now, ok = st.Migrations().Get(m.ID) {
				if st, err = s.store.Wait(ctx, st.Rev()); err != nil {
					return rpcerr.ToStatus(err)
				}
			}
		}
	}
}
