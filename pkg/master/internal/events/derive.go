package events

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/declared"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// status is the part of a record whose change is an event.
type status struct {
	id, what, why string
	at            time.Time
}

// between returns the events that lead from one state to the next.
func between(old, st *store.State, now time.Time) []cluster.Event {
	all := slices.Concat(
		changes("node", old.Nodes(), st.Nodes(), nodeStatus),
		outages(old, st, now),
		crashes(old.Containers(), st.Containers()),
		changes("container", old.Containers(), st.Containers(), presentStatus(st, now)),
		changes("container", old.Containers(), st.Containers(), replicaStatus),
		oomKills(old.Containers(), st.Containers()),
		changes("migration", old.Migrations(), st.Migrations(), migrationStatus),
		healthChecks(old.Migrations(), st.Migrations()),
		changes("plan", old.Plans(), st.Plans(), planStatus),
		changes("batch", old.Batches(), st.Batches(), batchStatus),
		changes("maintenance", old.Maintenance(), st.Maintenance(), maintenanceStatus),
		changes("rolling", old.Rollings(), st.Rollings(), rollingStatus),
		changes("prune", old.Repositories(), st.Repositories(), pruneStatus),
		changes("container", old.Gone(), st.Gone(), func(g cluster.Gone) status { return status{id: g.CTID, what: "destroyed", at: g.When} }),
	)
	_, removed := st.Nodes().Since(old.Nodes())
	for _, name := range removed {
		all = append(all, cluster.Event{Index: uint64(st.Rev()), Time: now, Who: byCluster, Object: "node/" + name, What: "removed"})
	}
	requests := operations(old, st)
	callers := map[uint64]string{} // by index; creations of several callers can share a transaction
	for _, r := range requests {
		if who, ok := callers[r.Index]; ok && who != r.Who {
			r.Who = byCluster
		}
		callers[r.Index] = r.Who
	}
	for i := range all {
		all[i].Who = cmp.Or(callers[all[i].Index], byCluster)
	}
	all = append(requests, all...)
	slices.SortStableFunc(all, func(a, b cluster.Event) int { return cmp.Compare(a.Index, b.Index) })
	return all
}

const byCluster = "cluster"

func changes[T any](kind string, old, next store.Table[T], of func(T) status) (out []cluster.Event) {
	put, _ := next.Since(old)
	for _, rec := range put {
		is := of(rec)
		if is.what == "" {
			continue
		}
		if before, ok := old.Get(is.id); ok {
			if was := of(before); was.what == is.what && was.why == is.why {
				continue
			}
		}
		out = append(out, cluster.Event{Index: uint64(next.Rev(is.id)), Time: is.at.UTC(), Object: kind + "/" + is.id, What: is.what, Why: is.why})
	}
	return out
}

func operations(old, st *store.State) (out []cluster.Event) {
	put, _ := st.Operations().Since(old.Operations())
	for _, op := range put {
		if subject := declared.Subject(op); subject != "" {
			out = append(out, cluster.Event{Index: uint64(st.Operations().Rev(op.Key)), Time: op.Created, Who: cmp.Or(op.By, "unknown"),
				Object: subject, What: "requested " + op.Method, Request: declared.Named(op.Method).Operation.GetTitle()})
		}
	}
	return out
}

func nodeStatus(n cluster.Node) status {
	s := status{n.Name, string(n.State), n.CordonReason, n.Changed}
	if n.Maintenance.State != "" {
		s.what += ", " + string(n.Maintenance.State)
	} else if n.Cordoned {
		s.what += ", cordoned"
	}
	if n.State != cluster.NodeOnline {
		s.why = "its agent does not report"
	}
	return s
}

func containerStatus(c cluster.Container) status {
	s := status{c.CTID, string(c.State) + " on " + c.Node, c.Reason, c.Changed}
	if c.IsSuspended() {
		s.what = "suspended on " + c.Node
	}
	if c.NotRestarted() {
		s.what = "stays down on " + c.Node
	}
	switch t := c.Task; {
	case t.Open:
		s.what += ", " + t.Title() + " under way"
	case t.Error != "" && t.Ended.Equal(c.Changed):
		s.what, s.why = s.what+", "+t.Title()+" failed", t.Error
	}
	return s
}

func replicaStatus(c cluster.Container) status {
	if c.Replica.Since == 0 && c.KeepBelow == 0 {
		return status{id: c.CTID} // no event
	}
	s := status{id: c.CTID, what: "no replica", at: c.Changed}
	if c.Replica.Node != "" {
		s.what = "replica on " + c.Replica.Node
	}
	if c.Replica.Retained != "" {
		s.what += ", copy retained on " + c.Replica.Retained
	}
	if nodes := c.KeptOn(); len(nodes) > 0 {
		s.what += ", copy kept on " + strings.Join(nodes, " and ")
	}
	return s
}

func migrationStatus(m cluster.Migration) status {
	return status{m.ID, fmt.Sprintf("%s: %s from %s to %s", m.Outcome(), m.CTID, m.Source, m.Target), cmp.Or(m.Reason, m.Job), m.Changed}
}

func planStatus(p cluster.Plan) status {
	return status{p.ID, string(p.State), cmp.Or(p.Reason, p.Cause), p.Changed}
}

func maintenanceStatus(m cluster.Maintenance) status {
	state := string(m.State)
	if m.Paused {
		state = "paused"
	}
	return status{m.ID, state + ": " + m.Summary(), cmp.Or(m.Reason, m.Options.Reason), m.Changed}
}

func rollingStatus(r cluster.Rolling) status {
	return status{r.ID, string(r.State), r.Reason, r.Changed}
}

func pruneStatus(r cluster.Repository) status {
	switch p := r.Prune; {
	case p.Open:
		return status{r.Name, "running on " + p.Node, "", p.Began}
	case p.ID == 0:
		return status{id: r.Name} // no event
	case p.Interrupted != "":
		return status{r.Name, "interrupted", p.Interrupted, p.Ended}
	case p.Error != "":
		return status{r.Name, "failed on " + p.Node, p.Error, p.Ended}
	default:
		return status{r.Name, "done", fmt.Sprintf("%d backup(s) removed", p.Removed), p.Ended}
	}
}

func batchStatus(b cluster.Batch) status {
	return status{b.ID, string(b.State), cmp.Or(b.Reason, b.Error), b.Changed}
}
