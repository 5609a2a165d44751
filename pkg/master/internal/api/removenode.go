package api

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/networks"
	"github.com/vzcluster/vzcluster/pkg/master/internal/pki"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// RemoveNode implements the Cluster service. The node's certificates are worth nothing from then on; every master and node cuts it off as soon as it
// hears of that.
func (s *Server) RemoveNode(ctx context.Context, r *vzpb.RemoveNodeRequest) (*vzpb.RemoveNodeResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	_, done := st.Operations().Get(r.OpKey)
	out := &vzpb.RemoveNodeResponse{CopiesUnknown: done} // the first answer is not stored
	if !done && r.Force {
		n, known := st.Nodes().Get(r.Name)
		switch {
		case !known:
			return nil, rpcerr.UnknownNode(r.Name)
		case n.State != cluster.NodeOffline:
			return nil, rpcerr.Refuse("node %s is %s: --force is for a host that is lost. Move its containers, or stop its agent first", r.Name, n.State)
		}
		if err := moving(st.Migrations().Where(func(m *cluster.Migration) bool { return !m.Closed && !waitsFor(st, *m, r.Name) }), r.Name); err != nil {
			return nil, err
		}
		if err := recovering(st.Containers().Values(), r.Name); err != nil {
			return nil, err
		}
		if err := s.checkGatewayRemoval(ctx, st, r.Name); err != nil {
			return nil, err
		}
		// Not in the one transaction that takes the node out: there may be more of them than it holds.
		if out.Forgotten, err = s.forgetContainers(ctx, st, r.Name); err != nil {
			return nil, err
		}
		for _, ctid := range out.Forgotten {
			c, _ := st.Containers().Get(ctid)
			out.Warnings = append(out.Warnings, record.PortsLost(st, c)...)
		}
	}
	if !done {
		// Nothing is deleted for a removal that would be refused now.
		if _, _, _, err := s.mutate(ctx, "RemoveNode", r, func(tx *store.Tx, _ time.Time) (string, error) {
			return "", cmp.Or(removable(tx, r), record.ErrDryRun)
		}); err != nil && !errors.Is(err, record.ErrDryRun) {
			return nil, err
		}
		left, unknown, err := s.deleteRetained(ctx, r.Name)
		if err != nil {
			return nil, err
		}
		out.CopiesLeft = slices.DeleteFunc(left, func(ctid string) bool { return slices.Contains(out.Forgotten, ctid) })
		out.CopiesUnknown = unknown
	}
	_, name, _, err := s.mutate(ctx, "RemoveNode", r, func(tx *store.Tx, now time.Time) (string, error) {
		if err := removable(tx, r); err != nil {
			return "", err
		}
		tx.Nodes().Delete(r.Name)
		pki.Revoke(tx, identity.Node, r.Name, now)
		return r.Name, nil
	})
	if err != nil {
		return nil, withReleased(err, st, s.store.View(), r.Name)
	}
	if t := s.term.Load(); t != nil {
		t.Registry.Forget(name)
	}
	slog.Info("node removed", "node", name, "forgotten", out.Forgotten, "copies_left", out.CopiesLeft, "copies_unknown", out.CopiesUnknown)
	return out, nil
}

// removable refuses a node that the cluster still needs.
func removable(tx *store.Tx, r *vzpb.RemoveNodeRequest) error {
	if _, known := tx.Nodes().Get(r.Name); !known {
		return rpcerr.UnknownNode(r.Name)
	}
	open := slices.DeleteFunc(slices.Collect(tx.Migrations().All()), func(m cluster.Migration) bool { return r.Force && waitsFor(tx.State(), m, r.Name) })
	if err := moving(slices.Values(open), r.Name); err != nil {
		return err
	}
	if err := recovering(tx.Containers().All(), r.Name); err != nil {
		return err
	}
	var owned []string
	for c := range tx.Containers().All() {
		if c.Node == r.Name {
			owned = append(owned, c.CTID)
		}
	}
	if len(owned) > 0 {
		return rpcerr.Refuse("node %s has %d containers (%s): migrate or destroy them first. If the host is permanently lost, --force forgets them: data that is only on its disk is lost",
			r.Name, len(owned), some(owned))
	}
	tx.Networks().Watch()
	return networks.CheckRemoval(tx.State(), r.Name, r.Force)
}

// moving refuses while the node is part of a migration, which ends by itself.
func moving(migrations iter.Seq[cluster.Migration], node string) error {
	for m := range migrations {
		if !m.Closed && (m.Source == node || m.Target == node) {
			return rpcerr.Refuse("node %s: migration %s of container %s is under way there; wait until it has ended", node, m.ID, m.CTID)
		}
	}
	return nil
}

// some names the first few.
func some(ids []string) string {
	if len(ids) > 10 {
		ids = append(slices.Clone(ids[:10]), "...")
	}
	return strings.Join(ids, ", ")
}
