package maintenance

import (
	"cmp"
	"context"
	"slices"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Survey is what agents and masters have said. It is collected before a plan's transaction, which must not wait for the network.
type Survey struct {
	Blockers    map[string]cluster.Blockers // by CTID
	Masters     []cluster.MasterInfo
	Connections map[string]*cluster.GatewaySurvey // by network; nil: its gateway has not told
}

// checksAtOnce bounds the load that a survey puts on the agents.
const checksAtOnce = 8

// Survey asks about the containers that are to move, and about the masters.
func (ctl *Controller) Survey(ctx context.Context, st *store.State, containers []cluster.Container) (Survey, error) {
	if len(containers) > cluster.MaxMaintenanceMoves {
		return Survey{}, rpcerr.Refuse("%d containers would move, and one job takes at most %d; name fewer nodes, or migrate some first",
			len(containers), cluster.MaxMaintenanceMoves)
	}
	s := Survey{Blockers: map[string]cluster.Blockers{}, Masters: ctl.Masters.List(ctx, st)}
	s.Connections = ctl.countConnections(ctx, st)
	found := make([]cluster.Blockers, len(containers))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(checksAtOnce)
	for i, c := range containers {
		n, _ := st.Nodes().Get(c.Node)
		if c.State != cluster.ContainerRunning || c.Migration != "" || n.State != cluster.NodeOnline {
			continue
		}
		g.Go(func() (err error) {
			found[i], err = ctl.Blockers(ctx, n, c.CTID)
			// An older agent cannot check, and the container may have stopped or left just now.
			if !slices.Contains([]codes.Code{codes.OK, codes.Unimplemented, codes.FailedPrecondition, codes.NotFound}, status.Code(err)) {
				return rpcerr.RefuseForNow("node %s could not check container %s (%s); try again", n.Name, record.Label(c), rpcerr.Message(err))
			}
			return nil
		})
	}
	err := g.Wait()
	for i, c := range containers {
		s.Blockers[c.CTID] = found[i]
	}
	return s, err
}

// blocker says why c cannot migrate live, or "". note is about what the job expects to overcome.
func (s Survey) blocker(c cluster.Container, keepSessions bool) (why, note string) {
	if c.Spec.FullSandbox {
		return "it has --sandbox full", ""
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
