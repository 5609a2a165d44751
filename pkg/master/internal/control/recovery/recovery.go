// Package recovery decides from what, and on which node, a container comes back that has lost its node or its files.
package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/internal/takeover"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/ha"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/lifecycle"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// lacks tells whether c has lost files, whatever the state of its node.
func (p Planner) lacks(st *store.State, c cluster.Container) bool {
	return c.Missing || p.lostFiles(st, c) != ""
}

// Lost refuses a node that works and has all its containers. reports: it works.
func (p Planner) Lost(st *store.State, name string) (reports bool, err error) {
	n, ok := st.Nodes().Get(name)
	if !ok {
		return false, rpcerr.UnknownNode(name)
	}
	reports = n.State != cluster.NodeOffline
	if reports && !slices.ContainsFunc(slices.Collect(st.ContainersOn(name)), func(c cluster.Container) bool { return p.lacks(st, c) }) {
		err = rpcerr.RefuseForNow("node %s is %s, not offline; 'evacuate' empties a node that works", name, n.State)
	}
	return reports, err
}

// Planner has what a plan is made of.
type Planner struct {
	HA        *ha.Controller
	Lifecycle *lifecycle.Controller
	Backups   []cluster.StoredBackup // the newest first
	Storages  []Storage
	// AcceptOlder permits a backup although newer data may exist that cannot be used now.
	AcceptOlder bool
	Seen        session.Snapshot
	Now         time.Time
	Leeway      placement.Leeway // see [placement.Txn.Rescue]
	// Allowed refuses a step of [Planner.Plan] that the caller may not take. It may be nil.
	Allowed func(cluster.Container, Takeover) error
}

// Plan places the containers one after the other: first those with a replica, which have no choice of node. from has the operator's choices,
// by CTID. Do not store tx.
func (p Planner) Plan(tx *placement.Txn, node string, from map[string]string) []cluster.RecoveryStep {
	n, _ := tx.State().Nodes().Get(node)
	steps := []cluster.RecoveryStep{}
	defer tx.Rescue(p.Leeway)()
	bound := func(c cluster.Container) int { return min(len(c.Replica.Nodes()), 1) }
	for _, c := range slices.SortedFunc(tx.State().ContainersOn(node), func(a, b cluster.Container) int {
		return cmp.Or(bound(b)-bound(a), b.Spec.HAPriority-a.Spec.HAPriority, cmp.Compare(b.Spec.BootOrder, a.Spec.BootOrder), len(a.CTID)-len(b.CTID), cmp.Compare(a.CTID, b.CTID))
	}) {
		if record.Usable(c) != nil || n.State != cluster.NodeOffline && !p.lacks(tx.State(), c) {
			continue // it was given up, never had files, or has them
		}
		t, err := p.step(tx, c, from[c.CTID])
		if err == nil && p.Allowed != nil {
			err = p.Allowed(c, t)
		}
		t.notePaths(tx.State())
		t.noteWay(tx)
		step := t.RecoveryStep
		if err != nil {
			step = cluster.RecoveryStep{FailoverPlan: cluster.FailoverPlan{Age: -1, Loss: -1}, Problem: rpcerr.Message(err), Diagnostic: diag.Of(err)}
		} else {
			for _, s := range t.way.Room {
				other, _ := tx.State().Containers().Get(s.Container)
				tx.HoldOn(other, s.To)
			}
			c.Node, c.Spec, c.Replica = step.To, t.next.Spec, cluster.Replica{}
			tx.Hold(c)
		}
		step.CTID, step.Name, step.From = c.CTID, c.Name, node
		steps = append(steps, step)
	}
	return steps
}

func (p Planner) step(tx *placement.Txn, c cluster.Container, from string) (Takeover, error) {
	t, err := p.begin(tx, c, from != "")
	if err != nil {
		return t, err
	}
	if len(t.Silent) > 1 { // the operator's word is about one host
		return t, rpcerr.Refuse("it may be on %s; if all of them are off, 'failover %s --from %s --host-is-off'", strings.Join(t.Silent, " or "), c.CTID, from)
	}
	if from != "" {
		return p.named(tx, t, from)
	}
	taken, refused := p.present(tx, t)
	if strings.HasPrefix(taken.Copy, cluster.FromStorage) || t.found {
		return taken, refused
	}
	older, whole, err := p.fallBack(tx, t)
	switch {
	case refused == nil && err == nil && whole && older.Age >= 0 && older.Age < taken.Age:
		older.Warn(cluster.CodeOtherCopy, "its replica on "+taken.To+" is older, and is kept")
	case refused == nil:
		return taken, nil
	case taken.Copy == "" && !p.mayHaveNewer(tx, t):
	case err != nil:
		err = withChoice(refused, c)
	default:
		err = p.passOver(&older, rpcerr.Message(refused))
	}
	return older, err
}

func (p Planner) mayHaveNewer(tx *placement.Txn, t Takeover) bool {
	c := t.next
	return slices.ContainsFunc(t.copies, func(cp takeover.Copy) bool { return cp.Kind == cluster.FromSource && cp.Problem != "" }) || slices.ContainsFunc(c.Replica.Nodes(), func(name string) bool {
		n, _ := tx.State().Nodes().Get(name)
		r := p.Seen.Nodes[name]
		return r == nil || !n.State.Reporting() || r.ReplicaOf(c.CTID, p.Now).Of(c) || r.ReplicaOf(c.CTID, p.Now).Damage != ""
	})
}

// passOver leaves it to the operator whether to do without data that may be newer than the chosen copy.
func (p Planner) passOver(t *Takeover, why string) error {
	switch {
	case p.AcceptOlder:
		t.Warn(cluster.CodeOlderData, why)
		return nil
	case t.Source == cluster.FromBackup && t.Age >= 0:
		return rpcerr.Refuse("%s; --accept-older takes a backup that is %v old", why, t.Age.Round(time.Second))
	}
	return rpcerr.Refuse("%s; --accept-older takes the copy %s", why, t.Copy)
}

// fallBack plans with the newest backup, or with a copy that the container has left behind if that is newer. whole: it is a backup that
// leaves no files out.
func (p Planner) fallBack(tx *placement.Txn, t Takeover) (_ Takeover, whole bool, err error) {
	c := t.next
	last := c.LastBackup
	if c.Backups.LastSuccess.After(last.Taken) {
		last = cluster.BackupRef{Repository: c.Backups.Repository, Taken: c.Backups.LastSuccess}
	}
	missing := fmt.Sprintf("its backup of %s was not found in %s", last.Taken.UTC().Format(time.RFC3339), last.Repository)
	cp, noBackup := pick(c, t.copies, cluster.FromBackup)
	behind := slices.DeleteFunc(Usable(t.copies), func(o takeover.Copy) bool {
		return o.Node == "" || o.Doubtful || o.Epoch < c.FirstEpoch || o.Role == cluster.HeldAsReplica && len(o.Notes) == 0 && c.Replica.On(o.Node)
	})
	switch {
	case len(behind) > 0 && (noBackup != nil || behind[0].Age >= 0 && behind[0].Age < cp.Age):
		cp = behind[0]
	case noBackup != nil && last.Taken.IsZero():
		return t, false, rpcerr.Refuse("no replica and no backup of it were found; %s lists what is left", cluster.ContainerRef(c.CTID).Do("copies"))
	case noBackup != nil:
		return t, false, rpcerr.Refuse("%s; make sure that another node can read that repository", missing)
	}
	t, err = p.from(tx, t, cp)
	if !last.Taken.IsZero() && !slices.ContainsFunc(p.Backups, func(b cluster.StoredBackup) bool {
		return b.Of(c) && (last.ID != "" && strings.HasPrefix(b.ID, last.ID) || last.Taken.UnixMilli() <= b.Taken.UnixMilli())
	}) {
		err = cmp.Or(err, p.passOver(&t, missing))
	}
	return t, cp.Kind == cluster.FromBackup && len(cp.Notes)+len(cp.Missing) == 0, err
}
