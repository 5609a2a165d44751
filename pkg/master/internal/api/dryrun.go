package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// preflight asks nodes for the checks that they would make of an order.
type preflight struct {
	*Server
	relieved map[string]bool // nodes that other moves leave, so that their free memory says nothing

	mu       sync.Mutex
	warnings []string // what could not be found out
}

func (s *preflight) warn(format string, args ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if text := fmt.Sprintf(format, args...); !slices.Contains(s.warnings, text) {
		s.warnings = append(s.warnings, text)
	}
}

// refuseBlocked ends a dry run in the way that the source would end the migration, or gives m the source's warning.
func (s *preflight) refuseBlocked(ctx context.Context, m *cluster.Migration) error {
	c, n, err := s.onNode(ctx, m.CTID)
	live := cluster.Live(m.Mode)
	if err != nil || !live && c.State != cluster.ContainerRunning {
		return err
	}
	found, warning, err := s.peers.Conns.Blockers(ctx, n, c)
	if warning == "" && m.Storage != nil && !c.Spec.AllowInodeChange { // the agent has answered for the storage that it has now
		warning = "with --storage all files get other inode numbers, and a program that remembers those may fail afterwards: migrate with --mode restart"
	}
	if live {
		m.Stats.IdentityWarning = warning
	}
	switch {
	case len(found.InAnyMode()) > 0:
		return rpcerr.Refuse("container %s cannot be moved: %v", record.Label(c), found.InAnyMode())
	case !live:
	case m.CloseSessions && slices.ContainsFunc(found, func(b cluster.Blocker) bool { return b.Code == cluster.BlockerSession }):
		// The other findings may be about the sessions' own processes.
	case len(found) > 0:
		return diag.Mark(cluster.CodeBlocked, cluster.ContainerRef(c.CTID), rpcerr.Refuse("container %s cannot be moved live: %v", record.Label(c), found))
	case status.Code(err) == codes.Unimplemented:
		s.warn("the agent of %s is too old to check for blockers", n.Name)
	case err != nil:
		return rpcerr.RefuseForNow("container %s cannot be checked: %s", record.Label(c), status.Convert(unreachable(n, err)).Message())
	}
	return nil
}

// refuseArrival ends a dry run in the way that the target would end the migration.
func (s *preflight) refuseArrival(ctx context.Context, m cluster.Migration) error {
	c, _ := s.store.View().Containers().Get(m.CTID)
	if cluster.Live(m.Mode) {
		return s.refuseStart(ctx, c, m.Target, vzpb.CheckStartRequest_NETWORKS)
	}
	if c.Want == cluster.WantRunning && m.Mode != cluster.ModeCold {
		if err := s.refuseStart(ctx, c, c.Node, vzpb.CheckStartRequest_INIT); err != nil {
			return err
		}
	}
	if m.Target == c.Node { // a list that has it twice
		return nil
	}
	if m.Storage != nil {
		c.Spec = c.Spec.OnStorage(*m.Storage)
	}
	return s.refuseStart(ctx, c, m.Target, vzpb.CheckStartRequest_TRIAL)
}

// startCheckTime is how long a node may take for [preflight.refuseStart].
const startCheckTime = 15 * time.Second

// refuseStart has a node make its checks of a start for a dry run.
func (s *preflight) refuseStart(ctx context.Context, c cluster.Container, node string, part vzpb.CheckStartRequest_Part) error {
	n, _ := s.store.View().Nodes().Get(node)
	raw, err := record.Encode(c)
	if err != nil {
		return err
	}
	const tooOld = "the agent of %s is too old to check whether a container would start there"
	if n.Info.Features.Format < cluster.Format6 {
		s.warn(tooOld, node)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, startCheckTime)
	defer cancel()
	if part == vzpb.CheckStartRequest_OWN {
		if have, answered := s.askForPaths(ctx, c.Spec, node)[node]; answered && len(c.PathBlockers(have...)) > 0 {
			return startRefused(c, ": %v", c.PathBlockers(have...))
		} else if !answered && len(c.Spec.SharedDirectories()) > 0 {
			return rpcerr.RefuseForNow("container %s cannot be checked: node %s has not described its shared directories; try again", record.Label(c), node)
		}
	}
	req := &vzpb.CheckStartRequest{ContainerJson: raw, Part: part}
	if t := s.term.Load(); t != nil && part == vzpb.CheckStartRequest_NETWORKS && !s.relieved[node] {
		req.MemoryBytes = cmp.Or(t.Queue.Usage(c), &cluster.Usage{}).AnonBytes
	}
	_, err = askNode(ctx, s.Server, n, func(agent vzpb.NodeClient) (*vzpb.CheckStartResponse, error) {
		return agent.CheckStart(ctx, req)
	})
	switch why := record.ClipText(status.Convert(err).Message()); status.Code(err) {
	case codes.OK:
		return nil
	case codes.Unimplemented:
		s.warn(tooOld, node)
		return nil
	case codes.FailedPrecondition:
		return startRefused(c, ", as node %s has found: %s", node, why)
	default:
		return rpcerr.RefuseForNow("container %s cannot be checked on node %s: %s", record.Label(c), node, why)
	}
}

func startRefused(c cluster.Container, format string, args ...any) error {
	return diag.Mark(cluster.CodeStartRefused, cluster.ContainerRef(c.CTID), rpcerr.Refuse("container %s would not start%s", record.Label(c), fmt.Sprintf(format, args...)))
}

// forPlan limits how long the nodes of a plan are asked in all.
func forPlan(ctx context.Context) (context.Context, context.CancelFunc) {
	limit := time.Minute
	if end, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(end)/2)
	}
	return context.WithTimeout(ctx, limit)
}

// trial is what a node has said of a start.
type trial struct {
	refusal   error
	unchecked []string
}

// tryStarts tries the starts of a plan's containers, whose nodes lack their files. The nodes work side by side.
func (s *Server) tryStarts(ctx context.Context, planned []cluster.Container) []trial {
	ctx, cancel := forPlan(ctx)
	defer cancel()
	trials, byNode := make([]trial, len(planned)), map[string][]int{}
	for i, c := range planned {
		if c.Want == cluster.WantRunning || c.Reboot {
			byNode[c.Node] = append(byNode[c.Node], i)
		}
	}
	var all sync.WaitGroup
	for node, own := range byNode {
		all.Go(func() {
			for _, i := range own {
				p := preflight{Server: s}
				err := p.refuseStart(ctx, planned[i], node, vzpb.CheckStartRequest_TRIAL)
				if rpcerr.Retryable(err) {
					p.warn("%s", rpcerr.Message(err))
					err = nil
				}
				trials[i] = trial{err, p.warnings}
			}
		})
	}
	all.Wait()
	return trials
}

// refuseStarts tries the start of like new containers, one on each of their nodes. It returns what could not be checked.
func (s *Server) refuseStarts(ctx context.Context, made []cluster.Container) (unchecked []string, err error) {
	samples := slices.SortedStableFunc(slices.Values(made), func(a, b cluster.Container) int { return cmp.Compare(a.Node, b.Node) })
	samples = slices.CompactFunc(samples, func(a, b cluster.Container) bool { return a.Node == b.Node })
	for i := range samples {
		samples[i].Want = cluster.WantRunning
	}
	for _, t := range s.tryStarts(ctx, samples) {
		unchecked, err = append(unchecked, t.unchecked...), cmp.Or(err, t.refusal)
	}
	return unchecked, err
}

// refuseBinds has the nodes of like new containers check their bind mounts. What cannot be checked is left to the creation.
func (s *Server) refuseBinds(ctx context.Context, made []cluster.Container) error {
	ctx, cancel := forPlan(ctx)
	defer cancel()
	p, asked := preflight{Server: s}, map[string]bool{}
	for _, c := range made {
		if len(c.Spec.Binds) > 0 && !asked[c.Node] {
			asked[c.Node] = true
			if err := p.refuseStart(ctx, c, c.Node, vzpb.CheckStartRequest_BINDS); err != nil && !rpcerr.Retryable(err) {
				return err
			}
		}
	}
	return nil
}

// refuseMoves finds a move or start of the plans that its node would refuse, and adds to their warnings. A job waits for a node that does not answer.
func (s *Server) refuseMoves(ctx context.Context, plans []cluster.Maintenance) error {
	t, err := s.leader()
	asking, cancel := forPlan(ctx)
	defer cancel()
	for i := 0; i < len(plans) && err == nil; i++ {
		p := preflight{Server: s, relieved: map[string]bool{}}
		for _, mv := range plans[i].Moves {
			p.relieved[mv.From] = true
		}
		var detours []string
		detours, err = t.Maintenance.TryMoves(ctx, plans[i], func(m cluster.Migration) error {
			if err := p.refuseArrival(asking, m); !rpcerr.Retryable(err) {
				return err
			}
			p.warn("not all moves from %s to %s were checked: a node has not answered in time", m.Source, m.Target)
			return nil
		})
		for _, start := range plans[i].Starts {
			part := vzpb.CheckStartRequest_OWN
			if slices.ContainsFunc(plans[i].Moves, func(mv cluster.PlannedMove) bool { return mv.CTID == start.CTID && mv.To != "" }) {
				part = vzpb.CheckStartRequest_INIT // its target has checked the rest
			}
			if c, ok := s.store.View().Containers().Get(start.CTID); ok && err == nil {
				err = p.refuseStart(asking, c, c.Node, part)
			}
		}
		slices.Sort(p.warnings)
		plans[i].Warn(blockerTarget, cluster.Ref{}, detours...)
		plans[i].Warn(cluster.CodeUnchecked, cluster.Ref{}, p.warnings...)
	}
	return err
}

// plannedContainer answers a dry run with the record that it would have stored, unless that has a start which would fail.
func (s *Server) plannedContainer(ctx context.Context, c cluster.Container, starts bool, part vzpb.CheckStartRequest_Part) (*vzpb.ContainerResponse, error) {
	p := preflight{Server: s}
	if starts {
		if err := p.refuseStart(ctx, c, c.Node, part); err != nil {
			return nil, err
		}
	}
	out, err := containerResponse(c)
	return warn(out, cluster.CodeUnchecked, p.warnings...), err
}
