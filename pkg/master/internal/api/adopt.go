package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/lifecycle"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/recovery"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/store/snapfile"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// AdoptContainer implements the Cluster service. The new record is then looked for among the nodes, as a restored one is.
func (s *Server) AdoptContainer(ctx context.Context, r *vzpb.AdoptRequest) (*vzpb.ContainerResponse, error) {
	if err := cluster.ValidateCTID(r.Name); err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	storages := s.surveyStorages(ctx, r.Name)
	st, ctid, _, err := s.reserve(ctx, "AdoptContainer", r, func(t *Term, tx *placement.Txn, now time.Time) (string, error) {
		if err := record.RequireFormat(tx.State(), cluster.Format6, "adopt"); err != nil {
			return "", err
		}
		gone, wasKnown := tx.Gone().Get(r.Name)
		p := t.planner(nil, storages)
		replaced := func(ctid string) bool {
			was, _ := tx.Containers().Get(ctid)
			other, err := recordFromNodes(tx.State(), ctid, cluster.Gone{}, p)
			return (was.Adopt || was.Untraced) && err == nil && takeover.Replaces(was, other)
		}
		c, err := recordFromNodes(tx.State(), r.Name, gone, p)
		if was, exists := tx.Containers().Get(r.Name); exists && !replaced(r.Name) {
			if err != nil || !was.Adopt || takeover.MoreAccess(was, c) == "" {
				return "", rpcerr.Refuse("container %s has a record; %s lists what nodes have of it", record.Label(was), cluster.ContainerRef(was.CTID).Do("copies"))
			}
			was.Spec.Privileged, was.Spec.Binds, was.Spec.Devices = c.Spec.Privileged, c.Spec.Binds, c.Spec.Devices
			was.IDBase, was.AttachmentsBefore, was.Reason, was.Diagnostic = c.IDBase, c.AttachmentsBefore, "", cluster.Diagnostic{}
			c, err = was, tx.CheckRange(was)
		} else if err == nil {
			lifecycle.StoreRuling(tx.Tx, was, "", nil, now)
			c.Epoch, err = max(c.Epoch, was.Epoch+1), tx.CheckOrphan(c, replaced)
		}
		if err != nil {
			return "", rpcerr.Refuse("container %s cannot be adopted: %s", r.Name, rpcerr.Message(err))
		}
		if c.Changed = now; wasKnown {
			tx.Gone().Delete(c.CTID)
		}
		tx.PutContainer(c)
		return c.CTID, nil
	})
	if err != nil {
		return nil, err
	}
	out, err := s.containerNow(st, ctid)
	c, _ := st.Containers().Get(ctid)
	for _, name := range c.Spec.Net.Needs() {
		if _, ok := st.Networks().Get(name); !ok && name != cluster.DefaultNetwork {
			warn(out, cluster.CodeLeftOut, fmt.Sprintf("the masters do not have its network %s; run 'network create %[1]s' with its former flags, then 'restart %s'", name, ctid))
		}
	}
	return out, err
}

// recordFromNodes makes a container's record from the newest that a node has, or has left on shared storage.
func recordFromNodes(st *store.State, ctid string, gone cluster.Gone, p recovery.Planner) (c cluster.Container, err error) {
	var best cluster.CopyRecord
	var node string
	for _, name := range slices.Sorted(maps.Keys(p.Seen.Nodes)) {
		for _, rec := range cmp.Or(p.Seen.Nodes[name], &session.Report{}).Inventory.Records[ctid] {
			if rec.Role == cluster.HeldArriving { // it may never have been committed, so it must not outdate its source's copy
				rec.Epoch--
			}
			newer := rec.Epoch > best.Epoch || rec.Epoch == best.Epoch && (best.Role == cluster.HeldAsReplica || best.Role == cluster.HeldArriving)
			if rec.Container != nil && (!gone.Condemns(rec.Epoch) || gone.Spares(rec)) && newer {
				best, node = rec, name
			}
		}
	}
	for _, s := range p.Storages {
		if d, _ := s.Find(ctid); d.Container != nil && d.Container.Spec.AllShared() && d.Epoch > best.Epoch {
			best, node = cluster.CopyRecord{CopyName: cluster.CopyName{Epoch: d.Epoch}, Container: d.Container}, s.Node
			if _, known := st.Nodes().Get(d.Node); known {
				node = d.Node
			}
		}
	}
	if best.Container == nil {
		return c, rpcerr.Refuse("no upgraded node reports a record of it; %s lists the copies that have none here", diag.Do("verify"))
	}
	if best.Cut {
		return c, rpcerr.Refuse("the report of node %s has no room for its user data; adopt its containers with lower CTIDs first", node)
	}
	rec := *best.Container
	c = cluster.Container{CTID: ctid, Name: rec.Name, Node: node, Epoch: max(best.Epoch, gone.Epoch) + snapfile.Jump, Spec: rec.Spec, SpecGen: rec.SpecGen, IDBase: rec.IDBase,
		Digest: rec.Digest, Created: rec.Created, Want: cluster.WantStopped, State: cluster.ContainerStopped, RunGen: 1, Adopt: true,
		AttachmentsBefore: rec.AttachmentsBefore, ScheduleUnknown: true}
	if c.Name != "" {
		err = cluster.ValidateName(c.Name)
	}
	return c, cmp.Or(err, takeover.Check(rec))
}
