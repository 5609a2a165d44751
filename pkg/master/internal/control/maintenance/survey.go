package maintenance

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Survey is what agents and masters have said. It is collected before a plan's transaction, which must not wait for the network.
type Survey struct {
	Blockers    map[string]cluster.Blockers // by CTID
	Unchecked   map[string]string           // by CTID: why its blockers are not known
	Warnings    map[string]string           // by CTID: see [cluster.CodeIdentityChanges]
	Masters     []cluster.MasterInfo
	Connections map[string]*cluster.GatewaySurvey // by network; nil: its gateway has not told

	rank map[string]int // [targetRanks] of a rolling job that is not stored yet
	end  time.Time      // of the asking
}

// checksAtOnce bounds the load that a survey puts on the agents.
const checksAtOnce = 8

// surveyLimit is how long a survey asks: less than a client waits for an answer. Migrations find the blockers of the containers that are left.
const surveyLimit = 16 * time.Second

// Survey asks about the containers that are to move, and about the masters.
func (ctl *Controller) Survey(ctx context.Context, st *store.State, containers []cluster.Container) (Survey, error) {
	if len(containers) > cluster.MaxMaintenanceMoves {
		return Survey{}, rpcerr.Refuse("%d containers would move, and one job takes at most %d; name fewer nodes, or migrate some first",
			len(containers), cluster.MaxMaintenanceMoves)
	}
	s := Survey{Blockers: map[string]cluster.Blockers{}, Unchecked: map[string]string{}, Warnings: map[string]string{}, end: time.Now().Add(surveyLimit)}
	s.Masters = ctl.Masters.List(ctx, st)
	s.Connections = ctl.countConnections(ctx, st)
	return s, ctl.ask(ctx, st, s, containers)
}

// SurveyBestEffort is [Controller.Survey] for a host that goes down anyway. A container whose check has not ended counts as unchecked, and
// its migration finds the blockers.
func (ctl *Controller) SurveyBestEffort(ctx context.Context, st *store.State, containers []cluster.Container) (Survey, error) {
	s, err := ctl.Survey(ctx, st, containers)
	if !rpcerr.Retryable(err) {
		return s, err
	}
	for ctid, found := range s.Blockers {
		if len(found) > 0 && found[0].Code == cluster.CodeUnchecked {
			s.Blockers[ctid], s.Unchecked[ctid] = nil, found[0].Reason
		}
	}
	return s, nil
}

// ask adds the containers' blockers to s. One whose agent does not answer gets a blocker, and the error names the first.
func (ctl *Controller) ask(ctx context.Context, st *store.State, s Survey, containers []cluster.Container) error {
	found, unchecked, warnings := make([]cluster.Blockers, len(containers)), make([]string, len(containers)), make([]string, len(containers))
	inTime, cancel := context.WithDeadline(ctx, s.end)
	defer cancel()
	g, asking := errgroup.WithContext(inTime)
	g.SetLimit(checksAtOnce)
	for i, c := range containers {
		n, _ := st.Nodes().Get(c.Node)
		if unchecked[i] = uncheckable(c, n); unchecked[i] != "" {
			continue
		}
		g.Go(func() (err error) {
			found[i], warnings[i], err = ctl.Blockers(asking, n, c)
			if err != nil && ctx.Err() == nil && !time.Now().Before(s.end) {
				unchecked[i] = "the checks of other containers took too long"
				return nil
			}
			switch status.Code(err) {
			case codes.OK:
			case codes.Unimplemented:
				unchecked[i] = "the agent of " + n.Name + " is too old"
			case codes.FailedPrecondition, codes.NotFound:
				unchecked[i] = "it has just stopped or left"
			case codes.Aborted:
				unchecked[i] = "its last change is still being applied"
			default:
				found[i] = cluster.Blockers{{Code: cluster.CodeUnchecked, Reason: "node " + n.Name + " could not check it", Remedy: "try again"}}
				return rpcerr.RefuseForNow("node %s could not check container %s (%s); try again", n.Name, record.Label(c), rpcerr.Message(err))
			}
			return nil
		})
	}
	err := g.Wait()
	for i, c := range containers {
		s.Blockers[c.CTID], s.Unchecked[c.CTID], s.Warnings[c.CTID] = found[i], unchecked[i], warnings[i]
	}
	return err
}

// uncheckable says why n cannot be asked about c's processes, or "".
func uncheckable(c cluster.Container, n cluster.Node) string {
	switch {
	case c.Migration != "":
		return "it is being migrated"
	case n.State != cluster.NodeOnline:
		return "its node is " + string(n.State)
	case c.State != cluster.ContainerRunning:
		return "it is " + cmp.Or(c.Transition(), string(c.State))
	}
	return ""
}

// Bounds of [Controller.Screen].
const (
	screenRounds     = 8
	screenNeighbours = 32
)

// Screen adds to s the containers that a plan would move beside those that were surveyed, until it moves no others. Where one has a
// blocker, it also asks about its neighbours, which are the next choice. An error of plan is left to the caller's own call of it.
func (ctl *Controller) Screen(ctx context.Context, s Survey, plan func(*placement.Txn, time.Time) (cluster.Maintenance, error)) {
	unasked := func(c cluster.Container) bool { _, asked := s.Blockers[c.CTID]; return !asked }
	for range screenRounds {
		var st *store.State
		var moved []cluster.Container
		err := ctl.Preview(ctx, func(tx *placement.Txn) error {
			job, err := plan(tx, time.Now())
			st, moved = tx.State(), nil
			for _, mv := range job.Moves {
				if c, ok := st.Containers().Get(mv.CTID); ok && unasked(c) {
					moved = append(moved, c)
				}
			}
			return err
		})
		if err != nil || len(moved) == 0 {
			return
		}
		_ = ctl.ask(ctx, st, s, moved) // the blocker says it
		moved = slices.DeleteFunc(moved, func(c cluster.Container) bool { return len(s.Blockers[c.CTID]) == 0 })
		if len(moved) == 0 {
			return
		}
		for _, c := range moved {
			others := slices.DeleteFunc(ContainersOn(st, []string{c.Node}), func(c cluster.Container) bool { return !unasked(c) })
			_ = ctl.ask(ctx, st, s, others[:min(len(others), screenNeighbours)])
		}
	}
}

// blocker says why c cannot migrate live, or "". note is about what the job expects to overcome.
func (s Survey) blocker(c cluster.Container, keepSessions bool) (why, note string) {
	if slices.ContainsFunc(s.Blockers[c.CTID], func(b cluster.Blocker) bool { return b.Code == cluster.BlockerNesting }) {
		return "it runs containers itself, so it moves only by restart", "" // the other findings are about those
	}
	var lasting cluster.Blockers
	for _, b := range s.Blockers[c.CTID] {
		switch {
		case b.Code == cluster.BlockerSession && !keepSessions:
			// The other findings may be about the session's own processes. The migration checks again.
			return "", "open sessions will be warned and closed"
		case b.Code != cluster.BlockerSession && b.Transient:
			note = cmp.Or(note, "may need a retry: "+b.String())
		default:
			lasting = append(lasting, b)
		}
	}
	return lasting.Error(), note
}
