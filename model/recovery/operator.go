package recovery

import (
	"time"

	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func (m model) operator(s state, c *cluster.Container, emit emitter) {
	if c.Adopt || s.frozen {
		return
	}
	if s.hosts[index(c.Node)].gone || m.heldDown(&s, c) {
		m.recover(s, c, emit)
	}
	if c.Migration != "" {
		return
	}
	if next := *c; c.Want == cluster.WantStopped {
		next.Want = cluster.WantRunning
		m.store(s, next, "is told to start it", emit)
	}
	if s.orders == 0 {
		return
	}
	s.orders--
	if next := *c; c.Want == cluster.WantRunning {
		next.Want = cluster.WantStopped
		m.store(s, next, "is told to stop it", emit)
	}
	if next := *c; c.Spec.Replica != "" {
		next.AwaitGuard(!c.Spec.HA)
		next.HAPending = next.HAPending && (m.mutant != StopBelieved || c.Want == cluster.WantRunning)
		next.Spec.HA, next.SpecGen = !c.Spec.HA, c.SpecGen+1
		m.store(s, next, "high availability is switched", emit)
	}
	for i := range uint8(hosts) {
		to, t, next := &s.hosts[i], s, *c
		if from := &t.hosts[index(c.Node)]; from.runs && !to.cut && !to.late && to.live.epoch == 0 && !c.KeepsReplica(names[i], to.held()) && s.gate(c, i).Whole() {
			from.runs, from.source, t.frozen, t.target, t.staged, next.Migration = false, true, true, i, from.live, "1"
			m.store(t, next, "is frozen for a migration to "+names[i], emit)
		}
	}
}

// recover is `failover --from`, with each copy that `copies` offers.
func (m model) recover(s state, c *cluster.Container, emit emitter) {
	var reports []takeover.Host
	for i := range s.hosts {
		reports = append(reports, s.hosts[i].report(names[i]))
	}
	all := takeover.List(*c, reports, -1, time.Time{})
	for _, cp := range all {
		if cp.Problem != "" || cp.Kind == cluster.FromOwner || m.mutant == OnlyReplicas && cp.Kind != cluster.FromReplica {
			continue
		}
		t, next := s, *c
		if _, err := takeover.Start(&next, cp, all, cluster.Node{Name: cp.Node}, time.Time{}); err == nil {
			t.endMigration(&next)
			next.HAPending = false
			m.store(t, next, "gets the container from "+cp.ID, emit)
		}
	}
}

func (h *host) report(name string) takeover.Host {
	out := takeover.Host{Name: name, Silent: h.cut, Revives: true, Source: h.source, Held: h.held()}
	d := h.mounted()
	if e := cluster.Epoch(d.live.epoch); e != 0 {
		out.Copies = []cluster.CopyInfo{{Epoch: e, State: cluster.CopyStopped}}
		out.Records = []cluster.CopyRecord{{CopyName: cluster.CopyName{Epoch: e}, Role: cluster.HeldAsContainer}}
	}
	for _, f := range d.kept {
		if name := (cluster.CopyName{Epoch: cluster.Epoch(f.epoch)}); f.epoch != 0 {
			out.Kept, out.Records = append(out.Kept, cluster.KeptReport{CopyName: name}), append(out.Records, cluster.CopyRecord{CopyName: name, Role: cluster.HeldAsKept})
		}
	}
	return out
}
