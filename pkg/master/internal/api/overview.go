package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/outlook"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// What an overview lists at most.
const (
	overviewNodes      = 60 // unless more are asked for
	overviewContainers = 24 // of each node
	overviewMoves      = 50
)

// Overview implements the Cluster service.
func (s *Server) Overview(ctx context.Context, r *vzpb.OverviewRequest) (*vzpb.OverviewResponse, error) {
	words, err := searchWords(r.Search)
	if err != nil {
		return nil, err
	}
	st, seen, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	all, err := s.summary(ctx, st)
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	out, now := cluster.Overview{Status: all.status, Nodes: []cluster.NodeSummary{}, Moves: openMoves(st, seen)}, s.present(st, seen)
	for n := range all.of.Nodes().Values() {
		sum := all.nodes[n.Name]
		if n.State == cluster.NodeOnline {
			out.Capacity, out.Reserved = out.Capacity.Add(sum.Capacity), out.Reserved.Add(sum.Reserved)
		}
		if words.node(&n) {
			out.Nodes = append(out.Nodes, *sum)
		}
	}
	slices.SortStableFunc(out.Nodes, func(a, b cluster.NodeSummary) int { return attention(b) - attention(a) })
	out.Matching = len(out.Nodes)
	out.Nodes = out.Nodes[:min(out.Matching, int(min(cmp.Or(r.Limit, overviewNodes), maxPage)))]
	for i := range out.Nodes {
		out.Nodes[i].Load = now.hostLoad(out.Nodes[i].Name)
	}
	return withJSON(&vzpb.OverviewResponse{}, out)
}

// summary is the part of an overview that takes a look at each container.
type summary struct {
	of     *store.State
	status cluster.Status
	nodes  map[string]*cluster.NodeSummary
}

// summary may be as old as a page's period of refresh in a large cluster.
func (s *Server) summary(ctx context.Context, st *store.State) (summary, error) {
	work := func() summary { return summary{st, s.status(st), summarizeNodes(st)} }
	if t := s.term.Load(); t != nil && st.Containers().Len() > outlook.Small {
		return t.summed.get(ctx, 3*time.Second, work)
	}
	return work(), nil
}

func summarizeNodes(st *store.State) map[string]*cluster.NodeSummary {
	all := map[string]*cluster.NodeSummary{}
	for n := range st.Nodes().Values() {
		all[n.Name] = &cluster.NodeSummary{Name: n.Name, State: n.State, Cordoned: n.Cordoned, Maintenance: n.Maintenance.State,
			Capacity: n.Info.Capacity, Containers: []cluster.ContainerSummary{}}
	}
	set := record.Placement(st)
	for c := range st.Containers().Values() {
		n := all[c.Node]
		if n == nil {
			continue
		}
		n.Reserved = n.Reserved.Add(set.Need(c.Spec))
		status := c.Status(n.State)
		if status == cluster.ContainerRunning {
			n.Running++
		}
		if n.Total++; n.Total <= overviewContainers {
			n.Containers = append(n.Containers, cluster.ContainerSummary{CTID: c.CTID, Name: c.Name, State: c.State, Status: status, Moving: c.Migration != ""})
		}
	}
	return all
}

// attention ranks how much a node needs to be seen.
func attention(n cluster.NodeSummary) int {
	switch {
	case n.State != cluster.NodeOnline:
		return 2
	case n.Cordoned || n.Maintenance != "":
		return 1
	}
	return 0
}

func openMoves(st *store.State, seen session.Snapshot) []cluster.MoveSummary {
	moves, queued := []cluster.MoveSummary{}, []cluster.MoveSummary{}
	for m := range st.Migrations().Where(func(m *cluster.Migration) bool { return !m.Closed }) {
		c, _ := st.Containers().Get(m.CTID)
		p := progressOf(m, seen)
		one := cluster.MoveSummary{ID: m.ID, Name: c.Name, MoveProgress: cluster.MoveProgress{CTID: m.CTID, From: m.Source, To: m.Target, Phase: m.Phase,
			What: p.GetWhat(), DoneBytes: p.GetDoneBytes(), TotalBytes: p.GetTotalBytes(), RateBPS: p.GetRateBps()}}
		if m.Phase == cluster.PhasePending {
			queued = append(queued, one)
		} else {
			moves = append(moves, one)
		}
	}
	moves = append(moves, queued...)
	return moves[:min(len(moves), overviewMoves)]
}

// GetUsageHistory implements the Cluster service.
func (s *Server) GetUsageHistory(ctx context.Context, r *vzpb.GetUsageHistoryRequest) (*vzpb.GetUsageHistoryResponse, error) {
	t, st, err := s.freshTerm(ctx)
	if err != nil {
		return nil, err
	}
	c, ok := st.FindContainer(r.Name)
	if !ok {
		return nil, rpcerr.UnknownContainer(r.Name)
	}
	return withJSON(&vzpb.GetUsageHistoryResponse{}, t.Meter.History(c.CTID))
}

// GetNodeUsageHistory implements the Cluster service.
func (s *Server) GetNodeUsageHistory(ctx context.Context, r *vzpb.GetUsageHistoryRequest) (*vzpb.GetUsageHistoryResponse, error) {
	t, st, err := s.freshTerm(ctx)
	if err != nil {
		return nil, err
	}
	if _, ok := st.Nodes().Get(r.Name); !ok {
		return nil, rpcerr.UnknownNode(r.Name)
	}
	return withJSON(&vzpb.GetUsageHistoryResponse{}, t.Meter.HostHistory(r.Name))
}
