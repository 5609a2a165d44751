package record

import (
	"cmp"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// OpenTask gives c a task, if it and its node can have one now. The caller stores c.
func OpenTask(tx *store.Tx, c *cluster.Container, t cluster.Task, now time.Time) error {
	n, _ := tx.Nodes().Get(c.Node)
	err := CanOpenTask(tx.State(), tx.Migrations(), *c, n, t.Kind)
	if err == nil && t.Stops() && t.Kind != cluster.TaskImport && c.State == cluster.ContainerRunning {
		err = HasItsGroups(tx.State(), *c)
	}
	if err == nil {
		t.PruneLater = t.Keep != cluster.Retention{} && prunedApart(tx.State(), t.Repository)
		if t.Kind == cluster.TaskBackup && tx.State().FormatInForce() >= cluster.Format6 {
			if ports := PortsOf(tx.State(), *c); len(ports) <= cluster.MaxForwards {
				t.Ports = &ports
			}
		}
		c.OpenTask(t, now)
	}
	return err
}

// CanOpenTask says why c, which is on n, cannot have a task now.
func CanOpenTask(st *store.State, migrations Getter[cluster.Migration], c cluster.Container, n cluster.Node, kind cluster.TaskKind) error {
	if err := cmp.Or(RequireFormat(st, cluster.Format4, string(kind)), unlocked(migrations, c, n), Usable(c), DiskSettled(c)); err != nil {
		return err
	}
	switch {
	case n.State != cluster.NodeOnline:
		return rpcerr.RefuseForNow("container %s: its node %s is %s; retry when the node is online", Label(c), c.Node, n.State)
	case c.SwapAbandoned():
		return rpcerr.RefuseForNow("container %s: its node %s has not taken it over yet; try again", Label(c), c.Node)
	case !n.Info.Tasks:
		return rpcerr.Refuse("container %s: the agent of its node %s is too old for a %s; upgrade it", Label(c), c.Node, kind)
	}
	return Steady(c)
}

// CancelTask asks c's node to end its open task. The caller stores c.
func CancelTask(st *store.State, c *cluster.Container, by string) {
	if !c.Task.Cancel && st.FormatInForce() >= cluster.Format5 {
		c.Task.CancelledBy = by
	}
	c.Task.Cancel = true
}

// Awake refuses a change that a suspended container's processes would not know of.
func Awake(c cluster.Container) error {
	if c.IsSuspended() {
		return diag.Mark(cluster.CodeSuspended, cluster.ContainerRef(c.CTID),
			rpcerr.Refuse("container %s: it is suspended; resume it first, or discard its memory with 'stop --force %s'", Label(c), c.CTID))
	}
	return nil
}

// WithoutRepository names the nodes that cannot restore from a repository, each with the reason. No repository rules out none.
func WithoutRepository(st *store.State, repository string) map[string]string {
	out := map[string]string{}
	if repository == "" {
		return out
	}
	for n := range st.Nodes().Where(func(n *cluster.Node) bool { return !n.KnowsRepository(repository) }) {
		out[n.Name] = "does not know the repository " + repository + ", or is not upgraded"
	}
	return out
}

// RestoreFailure says why c could not be made from a backup in a repository; empty if that is not so.
func RestoreFailure(c cluster.Container) string {
	if c.Task.Kind != cluster.TaskImport || c.Task.Source.ID == "" || c.Task.Lost.Node != "" {
		return ""
	}
	return c.Task.Error
}

// RestoreTask is the task that reads a backup from its repository.
func RestoreTask(kind cluster.TaskKind, b cluster.StoredBackup) cluster.Task {
	excluded, _ := cluster.ParseExclusions(b.Excluded) // they were checked when the backup was made
	return cluster.Task{Kind: kind, Source: b.BackupRef, Exclude: excluded}
}
