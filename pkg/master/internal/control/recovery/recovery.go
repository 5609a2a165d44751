// Package recovery decides from what, and on which node, each container of a lost node comes back. It writes nothing.
package recovery

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
)

// Lost refuses a node that may still work.
func Lost(nodes record.Getter[cluster.Node], name string) error {
	switch n, ok := nodes.Get(name); {
	case !ok:
		return rpcerr.UnknownNode(name)
	case n.State != cluster.NodeOffline:
		return rpcerr.RefuseForNow("node %s is %s, not offline; 'evacuate' empties a node that works", name, n.State)
	}
	return nil
}

// Target chooses the node that makes c from a backup in a repository, or checks the node on.
func Target(tx *placement.Txn, c cluster.Container, seen session.Snapshot, repository, on string) (cluster.Node, error) {
	if c.Spec.AllShared() {
		return cluster.Node{}, rpcerr.Refuse("container %s: its files are on shared storage; 'failover %s' takes them over", record.Label(c), c.CTID)
	}
	if err := cmp.Or(record.Unlocked(tx.Tx, c), record.Usable(c)); err != nil {
		return cluster.Node{}, err
	}
	unfit := record.WithoutRepository(tx.State(), repository)
	for n := range tx.State().Nodes().Where(func(n *cluster.Node) bool { return n.State == cluster.NodeOnline }) {
		if r := seen.Nodes[n.Name]; r == nil {
			unfit[n.Name] = "has not reported to this leader"
		} else if len(r.CopiesOf(c.CTID)) > 0 || r.Replicas.Held[c.CTID].Complete {
			unfit[n.Name] = "has another copy of it"
		}
	}
	return tx.Choose(placement.Request{Container: c, Node: on, Exclude: unfit})
}

// Planner has what a plan is made of.
type Planner struct {
	// Failover plans for a container on shared storage or with a replica.
	Failover func(*placement.Txn, cluster.Container, session.Snapshot, time.Time) (failover.Promotion, error)
	Backups  []cluster.StoredBackup // the newest first
	// AcceptOlder permits a backup although newer data may exist that cannot be used now.
	AcceptOlder bool
	Seen        session.Snapshot
	Now         time.Time
}

// Plan places the containers one after the other: first those with a replica, which have no choice of node. Do not store tx.
func (p Planner) Plan(tx *placement.Txn, node string) []cluster.RecoveryStep {
	steps := []cluster.RecoveryStep{}
	bound := func(c cluster.Container) int { return min(len(c.Replica.Nodes()), 1) }
	for _, c := range slices.SortedFunc(tx.State().ContainersOn(node), func(a, b cluster.Container) int {
		return cmp.Or(bound(b)-bound(a), b.Spec.HAPriority-a.Spec.HAPriority, cmp.Compare(b.Spec.BootOrder, a.Spec.BootOrder), len(a.CTID)-len(b.CTID), cmp.Compare(a.CTID, b.CTID))
	}) {
		if record.Usable(c) != nil {
			continue // it was given up, or never had files
		}
		step, err := p.step(tx, c)
		if err != nil {
			step = cluster.RecoveryStep{FailoverPlan: cluster.FailoverPlan{Age: -1, Loss: -1}, Problem: rpcerr.Message(err)}
		} else {
			c.Node, c.Replica = step.To, cluster.Replica{}
			tx.Hold(c)
		}
		step.CTID, step.Name, step.From = c.CTID, c.Name, node
		steps = append(steps, step)
	}
	return steps
}

func (p Planner) step(tx *placement.Txn, c cluster.Container) (cluster.RecoveryStep, error) {
	taken, refused := p.Failover(tx, c, p.Seen, p.Now)
	if c.Spec.AllShared() {
		return cluster.RecoveryStep{FailoverPlan: taken.FailoverPlan}, refused
	}
	restored, whole, err := p.fromBackup(tx, c)
	switch {
	case refused == nil && err == nil && whole && restored.Age < taken.Age:
		restored.Warnings = append(restored.Warnings, "its replica on "+taken.To+" is older, and is kept")
	case refused == nil:
		return cluster.RecoveryStep{FailoverPlan: taken.FailoverPlan}, nil
	case !p.mayHaveReplica(tx, c):
	case err != nil:
		err = refused
	default:
		err = p.passOver(&restored, rpcerr.Message(refused))
	}
	return restored, err
}

func (p Planner) mayHaveReplica(tx *placement.Txn, c cluster.Container) bool {
	return slices.ContainsFunc(c.Replica.Nodes(), func(name string) bool {
		n, _ := tx.State().Nodes().Get(name)
		r := p.Seen.Nodes[name]
		return r == nil || !n.State.Reporting() || r.ReplicaOf(c.CTID, p.Now).Of(c)
	})
}

// passOver leaves it to the operator whether to do without data that may be newer than the step's backup.
func (p Planner) passOver(step *cluster.RecoveryStep, why string) error {
	if !p.AcceptOlder {
		return rpcerr.Refuse("%s; --accept-older takes a backup that is %v old", why, step.Age.Round(time.Second))
	}
	step.Warnings = append(step.Warnings, why)
	return nil
}

// fromBackup plans with c's newest backup. whole: that leaves no files out.
func (p Planner) fromBackup(tx *placement.Txn, c cluster.Container) (step cluster.RecoveryStep, whole bool, err error) {
	last := c.LastBackup
	if c.Backups.LastSuccess.After(last.Taken) {
		last = cluster.BackupRef{Repository: c.Backups.Repository, Taken: c.Backups.LastSuccess}
	}
	missing := fmt.Sprintf("its backup of %s was not found in %s", last.Taken.UTC().Format(time.RFC3339), last.Repository)
	i := slices.IndexFunc(p.Backups, func(b cluster.StoredBackup) bool { return b.Of(c) })
	switch {
	case i < 0 && last.Taken.IsZero():
		return step, false, rpcerr.Refuse("no replica and no backup of it were found; only its host has its files")
	case i < 0:
		return step, false, rpcerr.Refuse("%s; make sure that another node can read that repository", missing)
	}
	b := p.Backups[i]
	to, err := Target(tx, c, p.Seen, b.Repository, "")
	age := max(p.Now.Sub(b.Taken), 0)
	step.Backup = b.BackupRef
	step.FailoverPlan = cluster.FailoverPlan{To: to.Name, Source: cluster.FromBackup, Age: age, Loss: age, Unfenced: "a restore does not wait for fencing", Warnings: gaps(c, b)}
	if isLast := last.ID != "" && strings.HasPrefix(b.ID, last.ID); !isLast && last.Taken.UnixMilli() > b.Taken.UnixMilli() {
		err = cmp.Or(err, p.passOver(&step, missing))
	}
	return step, len(b.Excluded) == 0 && !slices.ContainsFunc(c.Spec.Volumes, func(v cluster.Volume) bool { return v.NoBackup }), err
}

// gaps names what c does not get from b.
func gaps(c cluster.Container, b cluster.StoredBackup) (out []string) {
	if len(b.Excluded) > 0 {
		out = append(out, "the backup was taken without "+strings.Join(b.Excluded, ", "))
	}
	for _, v := range c.Spec.Volumes {
		if v.NoBackup && v.Storage == "" {
			out = append(out, "the volume "+v.Name+" has backup=no, and is created empty")
		}
	}
	if c.Spec.SharedStorage() != "" {
		out = append(out, "its files on shared storage stay as they are, and so are newer than the rest")
	}
	if len(c.Snapshots) > 0 && c.Spec.Storage == "" {
		out = append(out, "its snapshots are not recovered")
	}
	if c.IsSuspended() {
		out = append(out, "its saved memory is discarded")
	}
	if c.Spec.UsesHost() {
		out = append(out, "it gets the bind mounts and devices of its new node")
	}
	return out
}
