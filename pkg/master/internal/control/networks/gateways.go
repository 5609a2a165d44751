package networks

import (
	"cmp"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// oldAgentDelay is how long an agent of an older release, which confirms nothing, is given to act on a directive.
const oldAgentDelay = 2 * time.Second

// Gateways places the gateways of overlays during one term, and takes each handover to its end. docs/design/fencing.md has the protocol.
type Gateways struct {
	Leases session.Leases

	holders map[uint64]sighting // by network ID
}

// sighting is when this leader first saw that a node has the role. No report that has arrived since can have prolonged another's right.
type sighting struct {
	since uint64
	at    time.Time
}

// Reconcile is the reconciler of gateways and forwards.
func (g *Gateways) Reconcile(st *store.State, seen session.Snapshot, now time.Time) (steps []reconcile.Step, wake time.Time) {
	if !managed(st) {
		return nil, wake
	}
	before := g.holders
	g.holders = map[uint64]sighting{}
	for was := range st.Networks().Where(func(d *cluster.NetworkDef) bool { return d.GatewayNode != "" }) {
		def := was.Clone()
		p := pass{Gateways: g, st: st, seen: seen, now: now, def: &def, sighted: before[def.ID].at}
		if s, ok := before[def.ID]; !ok || s.since != def.Role.Since {
			// The reports are older than the records, so only the next pass knows all those that were answered from earlier ones.
			g.holders[def.ID], wake = sighting{def.Role.Since, time.Now()}, now
			continue
		}
		g.holders[def.ID] = before[def.ID]
		why := p.advance()
		if wake = reconcile.Soonest(wake, p.wake); reflect.DeepEqual(def, was) {
			continue
		}
		steps = append(steps, reconcile.Step{What: "gateway of " + def.Name, Do: func(tx *store.Tx) (func(), error) {
			if stored, _ := tx.Networks().Get(def.Name); !reflect.DeepEqual(stored, was) {
				return nil, nil
			}
			if n, _ := tx.Nodes().Get(def.GatewayNode); def.GatewayNode != was.GatewayNode && n.Maintenance.State.OutOfService() && why != adopted {
				return nil, nil
			}
			tx.Networks().Put(def)
			return func() {
				slog.Info("gateway", "network", def.Name, "node", def.GatewayNode, "epoch", def.Role.Epoch, "witnesses", def.Role.Witnesses,
					"serving", def.Role.Serving, "reason", why)
			}, nil
		}})
	}
	return steps, wake
}

// pass is one look at one network.
type pass struct {
	*Gateways
	st      *store.State
	seen    session.Snapshot
	now     time.Time
	def     *cluster.NetworkDef
	sighted time.Time
	wake    time.Time
}

const adopted = "a node knows a later epoch than the records"

// advance changes def as far as is due, and says why if it begins a new epoch.
func (p *pass) advance() (why string) {
	def, r := p.def, &p.def.Role
	def.Forwards = record.LiveForwards(p.st, *def)
	if p.adopt() {
		return adopted
	}
	holder, known := p.st.Nodes().Get(def.GatewayNode)
	if r.Epoch == 0 {
		newEpoch(p.st, def, def.GatewayNode)
		return "it was named before gateways had epochs"
	}
	if r.Former = slices.DeleteFunc(r.Former, p.ended); len(r.Former) == 0 {
		r.Former = nil
	}
	if !r.Serving && def.MayAnswer(holder.Name) {
		report, current := p.reportOf(holder.Name)
		if current && report.Serving || !fenced(holder) && holder.State == cluster.NodeOnline && holder.Info.Net.Has(def.Name) {
			r.Serving, r.From, r.Lost = true, "", cmp.Or(r.Lost, record.ClipText(report.Lost))
		}
	}
	if why = p.mustLeave(holder, known); why != "" {
		if to := cmp.Or(Successor(p.st, *def), Successor(p.st, withoutDNS(*def))); to != "" {
			newEpoch(p.st, def, to)
			return why
		}
	}
	if holder.State != cluster.NodeOnline || len(r.Former) > 0 || !r.Serving && holder.Info.Net.Gateways.Leaving == "" && broken(*def, holder) == "" {
		return ""
	}
	witnesses, pinned := witnessesOf(p.st, *def)
	if r.Pinned = pinned; !slices.Equal(witnesses, r.Witnesses) {
		newEpoch(p.st, def, holder.Name)
		return "other witnesses"
	}
	return ""
}

// mustLeave says why the role is to be taken from its node.
func (p *pass) mustLeave(holder cluster.Node, known bool) string {
	answers := p.def.MayAnswer(holder.Name)
	switch {
	case !known:
		return "its node was removed"
	case holder.State == cluster.NodeOffline && (!answers || fenced(holder) && len(Unfenced(p.st, *p.def)) == 0):
		return "the lease of " + holder.Name + " has expired"
	case holder.State != cluster.NodeOnline || !fenced(holder):
		return ""
	case holder.Info.Net.Gateways.Leaving == cluster.LeavingHost:
		return holder.Name + " shuts down"
	}
	return broken(*p.def, holder)
}

// reportOf returns what a node has said in this term. current: it is about the record's epoch.
func (p *pass) reportOf(node string) (r cluster.GatewayReport, current bool) {
	if report := p.seen.Nodes[node]; report != nil {
		r = report.Gateways[p.def.ID]
	}
	return r, r.Epoch == p.def.Role.Epoch
}

// ended tells whether a node can no longer answer under a former tenure.
func (p *pass) ended(t cluster.GatewayTenure) bool {
	if _, current := p.reportOf(t.Node); current {
		return true
	}
	n, known := p.st.Nodes().Get(t.Node)
	if t.Node == p.def.GatewayNode { // it goes on, and has not confirmed its new terms
		return known && !fenced(n) && len(t.Witnesses) == 0 && len(p.def.Role.Witnesses) == 0
	}
	heard := p.seen.LastHeard(t.Node)
	if known && !fenced(n) && n.State == cluster.NodeOnline {
		p.wake = reconcile.Soonest(p.wake, p.now.Add(oldAgentDelay/2))
		return heard.Sub(p.sighted) >= oldAgentDelay
	}
	if heard.After(p.sighted) {
		heard = p.sighted
	}
	if expiry := heard.Add(p.Leases.Expiry()); p.now.Before(expiry) {
		p.wake = reconcile.Soonest(p.wake, expiry)
		return false
	}
	agree, undecided := 0, 0
	for _, name := range t.Witnesses {
		report, current := p.reportOf(name)
		if w, known := p.st.Nodes().Get(name); !known || current && !report.Promised {
			agree++
		} else if w.State != cluster.NodeOffline {
			undecided++
		}
	}
	if agree < cluster.WitnessesToReplace(len(t.Witnesses)) && (known && !t.Forced || undecided > 0) {
		return false
	}
	if p.def.Role.From == t.Node {
		p.def.Role.From, p.def.Role.Lost = "", t.Node+" has not handed them over"
	}
	return true
}

// adopt takes the role from the nodes if the records were restored from before its last change.
func (p *pass) adopt() (changed bool) {
	for _, name := range slices.Sorted(maps.Keys(p.seen.Nodes)) {
		report, _ := p.reportOf(name)
		if a := report.Ahead; a != nil && a.Role.Epoch > p.def.Role.Epoch {
			p.def.GatewayNode, p.def.Role, changed = a.Node, a.Role.Clone(), true
		}
	}
	if changed && !p.def.On(p.def.GatewayNode) {
		p.def.Nodes = append(p.def.Nodes, p.def.GatewayNode)
	}
	return changed
}
