package api

import (
	"context"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/gc"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// deletePatience is how long a removal waits for the node to delete copies. It outlasts the 5 s after which a silent node is no longer online.
const deletePatience = 8 * time.Second

// deleteRetained has a node that is about to be removed delete the copies that it has retained, and waits until it has deleted all that
// it was told to. Afterwards it could no longer be told, but it finishes what it has been. left names the containers of which it may
// still have files; unknown says that it has not told what it has now.
func (s *Server) deleteRetained(ctx context.Context, node string) (left []string, unknown bool, err error) {
	begin := time.Now()
	for {
		st, seen, err := s.fresh(ctx)
		if err != nil {
			return nil, false, err
		}
		n, _ := st.Nodes().Get(node)
		report := seen.Nodes[node]
		if report != nil && report.ListsRemains {
			left = nil
		}
		left, unknown = sortedSet(left, copiesOn(st, seen, node)), n.BootID != "" && (report == nil || n.State != cluster.NodeOnline)
		if n.State != cluster.NodeOnline || time.Since(begin) > deletePatience {
			return left, unknown, nil
		}
		if report != nil {
			spare := spareRetained(st, seen, node, begin)
			if len(spare)+len(session.Dropping(st, node, seen)) == 0 && allHeard(st, seen, left, begin) {
				return left, false, nil
			}
			if err := s.releaseRetained(ctx, spare, node); err != nil {
				return nil, false, err
			}
		}
		if err := wait.Sleep(ctx, 100*time.Millisecond); err != nil {
			return nil, false, rpcerr.ToStatus(err)
		}
	}
}

// allHeard tells whether this leader has had a report from each online owner of the containers since an instant.
func allHeard(st *store.State, seen session.Snapshot, ctids []string, since time.Time) bool {
	return !slices.ContainsFunc(ctids, func(ctid string) bool {
		c, _ := st.Containers().Get(ctid)
		owner, _ := st.Nodes().Get(c.Node)
		return owner.State == cluster.NodeOnline && !reportedSince(seen, c.Node, since)
	})
}

func reportedSince(seen session.Snapshot, node string, since time.Time) bool {
	r := seen.Nodes[node]
	return r != nil && r.At.After(since)
}

// spareRetained lists the containers whose retained copy is on the node, and which are known to be whole on their own. An earlier
// report than since is no proof: a dead host counts as online for some seconds.
func spareRetained(st *store.State, seen session.Snapshot, node string, since time.Time) (ctids []string) {
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return c.Replica.Retained == node }) {
		if reportedSince(seen, c.Node, since) && session.Settled(st, c, seen.Nodes[c.Node]) {
			ctids = append(ctids, c.CTID)
		}
	}
	return ctids
}

func (s *Server) releaseRetained(ctx context.Context, ctids []string, node string) error {
	t, err := s.leader()
	if err != nil {
		return err
	}
	for batch := range slices.Chunk(ctids, gc.BatchSize) {
		if _, err := t.Allocator.Reserve(ctx, func(tx *placement.Txn) error {
			for _, ctid := range batch {
				if c, ok := tx.Containers().Get(ctid); ok && c.Replica.Retained == node {
					c.Replica.Retained, c.Changed = "", time.Now().UTC()
					tx.PutContainer(c)
				}
			}
			return nil
		}); err != nil {
			return rpcerr.ToStatus(err)
		}
	}
	return nil
}

// copiesOn lists the containers of which a node has a copy, by the records or by its last report, without those that it owns.
func copiesOn(st *store.State, seen session.Snapshot, node string) []string {
	var ctids []string
	for c := range st.Containers().Where(func(c *cluster.Container) bool {
		return slices.Contains(c.Replica.Nodes(), node) || slices.Contains(c.KeptOn(), node)
	}) {
		ctids = append(ctids, c.CTID)
	}
	if r := seen.Nodes[node]; r != nil {
		for _, name := range r.Standby() {
			ctids = append(ctids, name.CTID)
		}
		for _, cp := range r.Copies {
			c, _ := st.Containers().Get(cp.CTID)
			onlyLinks := c.Spec.AllShared() && cp.State != cluster.CopyRetired && cp.State != cluster.CopyStaged
			if c.Node != node && !onlyLinks {
				ctids = append(ctids, cp.CTID)
			}
		}
	}
	return sortedSet(ctids)
}

func sortedSet(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}

// withReleased adds to the refusal of a removal that the node has lost retained copies since before.
func withReleased(refusal error, before, now *store.State, node string) error {
	for was := range before.Containers().Where(func(c *cluster.Container) bool { return c.Replica.Retained == node }) {
		if c, _ := now.Containers().Get(was.CTID); c.Replica.Retained != node && status.Code(refusal) == codes.FailedPrecondition {
			return rpcerr.Refuse("%s. Copies that the node had retained are already given up", rpcerr.Message(refusal))
		}
	}
	return refusal
}
