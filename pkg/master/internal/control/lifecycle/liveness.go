package lifecycle

import (
	"log/slog"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/pki"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// nodeState is the liveness reconciler for one node: its record after what was reported, and when to look again.
func nodeState(n cluster.Node, r *session.Report, since, now time.Time, l session.Leases) (cluster.Node, time.Time) {
	if r != nil && r.At.Before(since) {
		r = nil
	}
	heard, silent := since, l.Expiry() // a new leader gives everybody a full lease
	if r != nil {
		heard, silent = r.At, l.Silent()
		if n.State != cluster.NodeOnline && now.Sub(heard) < silent {
			if n.Move(cluster.NodeOnline) != nil {
				return n, time.Time{}
			}
		}
		n.Parked = r.Parked
		if n.BootID != r.BootID || n.AgentStarts != r.Starts || !session.InfoEqual(n.Info, r.Info) {
			n.BootID, n.AgentStarts, n.Info = r.BootID, r.Starts, r.Info
		}
	}
	switch quiet := now.Sub(heard); {
	case quiet >= l.Expiry():
		if n.State == cluster.NodeOnline || n.State == cluster.NodeUnknown {
			_ = n.Move(cluster.NodeOffline) // an edge of the table from both
		}
		return n, time.Time{}
	case quiet >= silent:
		if n.State == cluster.NodeOnline {
			_ = n.Move(cluster.NodeUnknown)
		}
		return n, heard.Add(l.Expiry())
	}
	return n, heard.Add(silent)
}

// Nodes is the reconciler that writes node records: all of them but the cordon.
func (ctl *Controller) Nodes(st *store.State, seen session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	visit := func(name string, old cluster.Node, known bool) {
		n, w := nodeState(old, storable(seen.Nodes[name], st.FormatInForce()), seen.Since, now, ctl.Leases)
		wake = reconcile.Soonest(wake, w)
		if known && sameNode(old, n) {
			return
		}
		var unanswered map[string]time.Time
		if old.Parked && !n.Parked {
			// Until that is stored the node must not be told that it is parked: it may wish to be so again by now.
			unanswered = map[string]time.Time{name: seen.LastHeard(name)}
		}
		steps = append(steps, reconcile.Step{What: "node " + name, Fence: unanswered, Do: func(tx *store.Tx) (func(), error) {
			old, known := tx.Nodes().Get(name)
			if !known {
				old = cluster.Node{Name: name, Created: now}
			}
			n, _ := nodeState(old, storable(seen.Nodes[name], st.FormatInForce()), seen.Since, now, ctl.Leases)
			if known && sameNode(old, n) {
				return nil, nil
			}
			n.Changed = now
			tx.Nodes().Put(n)
			return func() { ctl.logNode(old, n) }, nil
		}})
	}
	for n := range st.Nodes().All() {
		visit(n.Name, n, true)
	}
	for name, r := range seen.Nodes {
		if _, known := st.Nodes().Get(name); !known && r != nil && !pki.NodeRemoved(st, name) {
			visit(name, cluster.Node{Name: name, Created: now}, false)
		}
	}
	return steps, wake
}

func sameNode(a, b cluster.Node) bool {
	return a.State == b.State && a.Parked == b.Parked && a.BootID == b.BootID && a.AgentStarts == b.AgentStarts && session.InfoEqual(a.Info, b.Info)
}

func (ctl *Controller) logNode(old, n cluster.Node) {
	switch {
	case old.State != n.State:
		why := map[cluster.NodeState]string{cluster.NodeOnline: "it reports", cluster.NodeUnknown: "no report", cluster.NodeOffline: "its lease has expired"}[n.State]
		slog.Info("node state", "node", n.Name, "from", old.State, "to", n.State, "reason", why, "boot", n.BootID, "term", ctl.Term)
	case old.Parked != n.Parked:
		slog.Info("node parked: its containers run on without a lease", "node", n.Name, "parked", n.Parked)
	case old.BootID != n.BootID:
		slog.Info("node booted", "node", n.Name, "from", old.BootID, "to", n.BootID)
	default:
		slog.Info("node changed", "node", n.Name, "agent_starts", n.AgentStarts, "version", n.Info.Version)
	}
}

// storable returns r without the host features that the format in force does not have.
func storable(r *session.Report, format int) *session.Report {
	if r == nil || format >= cluster.Format6 {
		return r
	}
	older := *r
	older.Info.Features.CPUID, older.Info.Twins, older.Info.Net.Host.NoDNS, older.Info.FoldsNames = nil, "", nil, false
	if older.Info.Paths, older.Info.Net.Stranded, older.Inventory.Lacks = nil, nil, nil; format == cluster.Format5 {
		return &older
	}
	older.Info.Net.Addresses, older.Info.Net.AntiSpoofing = "", false
	older.Info.Repositories, older.Info.Net.Host = nil, cluster.HostNet{}
	older.Info.Net.Gateways = cluster.NodeGateways{}
	older.Info.Replicas = false
	if format == cluster.Format4 {
		return &older
	}
	older.Info.Features.XSaveSize = 0
	older.Info.Net = cluster.NodeNet{}
	f := &older.Info.Features
	f.Format, f.CPUs, f.Quota, f.NoImage = 0, "", "", ""
	older.Info.Tasks = false
	return &older
}
