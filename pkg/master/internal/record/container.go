// Package record has the checks and helpers on stored records that controllers and the API share.
package record

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"
	"unsafe"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/store/snapfile"
)

// Label names a container for people.
func Label(c cluster.Container) string {
	if c.Name == "" {
		return c.CTID
	}
	return c.CTID + " (" + c.Name + ")"
}

// SameContainer tells whether nothing that is stored has changed.
func SameContainer(a, b cluster.Container) bool {
	// Controllers ask this of every container in every pass, nearly always about an untouched copy.
	type memory [unsafe.Sizeof(a)]byte
	if *(*memory)(unsafe.Pointer(&a)) == *(*memory)(unsafe.Pointer(&b)) {
		return true
	}
	x, errA := json.Marshal(a)
	y, errB := json.Marshal(b)
	return errA == nil && errB == nil && slices.Equal(x, y)
}

// Getter reads records: from a snapshot or inside a transaction.
type Getter[T any] interface{ Get(id string) (T, bool) }

// OpenMigration returns the container's open migration, nil if it has none.
func OpenMigration(migrations Getter[cluster.Migration], c cluster.Container) *cluster.Migration {
	if c.Migration == "" {
		return nil
	}
	m, ok := migrations.Get(c.Migration)
	if !ok || m.Closed {
		return nil
	}
	return &m
}

// Arrive gives c the storage and the standby copies that its committed migration leaves it with.
func Arrive(c *cluster.Container, m cluster.Migration) {
	c.Replica = c.ReplicaAfter(m)
	if m.Storage != nil {
		c.Spec = c.Spec.OnStorage(*m.Storage)
		c.SpecGen++
	}
}

// Unlocked refuses an order while a migration or task is open: one operation at a time for each container, the lock is the record.
func Unlocked(tx *store.Tx, c cluster.Container) error {
	n, _ := tx.Nodes().Get(c.Node)
	return unlocked(tx.Migrations(), c, n)
}

func unlocked(migrations Getter[cluster.Migration], c cluster.Container, n cluster.Node) error {
	if c.Task.Open || c.TaskInDoubt() && n.State.Reporting() && !c.Missing { // that is about to be opened again
		return diag.Mark(cluster.CodeLocked, cluster.ContainerRef(c.CTID),
			rpcerr.RefuseForNow("container %s: its %s is under way; wait for its end ('job show %s' says what it does), or abort it with 'cancel %s'",
				Label(c), c.Task.Title(), c.TaskJob(), c.CTID))
	}
	if c.Adopt {
		return rpcerr.RefuseForNow("container %s: the records were restored, and it is not known yet where it is (%s); wait until it is found, or see %s",
			Label(c), cmp.Or(c.Reason, "the nodes are being asked"), cluster.ContainerRef(c.CTID).Do("copies"))
	}
	if m := OpenMigration(migrations, c); m != nil {
		advice := fmt.Sprintf("wait for its end ('migrations %s' shows it)", m.ID)
		if !m.Phase.Decided() {
			advice += fmt.Sprintf(" or abort it with 'migrate %s --cancel'", c.CTID)
		} else if m.Checking() {
			advice += fmt.Sprintf("; its health check takes up to %v", m.HealthWait(c.Spec))
		} else if m.Phase == cluster.PhaseCommitted {
			advice += fmt.Sprintf("; if that node is lost, see 'copies %s'", c.CTID)
		}
		return diag.Mark(cluster.CodeLocked, cluster.ContainerRef(c.CTID),
			rpcerr.RefuseForNow("container %s: migration %s to %s is open (phase %s); %s", Label(c), m.ID, m.Target, m.Phase, advice))
	}
	return nil
}

// MissingFiles explains [cluster.Container.Missing].
func MissingFiles(c cluster.Container) string {
	if c.Untraced {
		return fmt.Sprintf("the masters do not know where it ran last; if no other host runs it, choose one of 'copies %s' and run 'failover %[1]s --from COPY --host-is-off'", c.CTID)
	}
	return fmt.Sprintf("node %s does not have its files; mount their disk, or see 'copies %s' for what it can go on from", c.Node, c.CTID)
}

// DiskSettled refuses what needs the root file system while the node converts or resizes it, or changes what is mounted in it.
func DiskSettled(c cluster.Container) error {
	if c.Missing {
		return rpcerr.Refuse("container %s: %s", Label(c), MissingFiles(c))
	}
	if c.Replica.Promote {
		return rpcerr.RefuseForNow("container %s: node %s has yet to create it from its replica; wait, or %s if that has failed",
			Label(c), c.Node, cluster.ContainerRef(c.CTID).Do("start"))
	}
	if c.DiskBefore != nil {
		return rpcerr.RefuseForNow("container %s: node %s is still changing its disk; wait until %s no longer says so", Label(c), c.Node, cluster.ContainerRef(c.CTID).Do("show"))
	}
	if c.AttachmentsBefore != nil {
		return rpcerr.RefuseForNow("container %s: node %s is still changing its mounts or devices; wait until %s no longer says so",
			Label(c), c.Node, cluster.ContainerRef(c.CTID).Do("show"))
	}
	return nil
}

// Unprotected refuses an action that would delete or replace the data of a protected container.
func Unprotected(c cluster.Container, action string) error {
	if c.Spec.Protect {
		return diag.Mark(cluster.CodeProtected, cluster.ContainerRef(c.CTID),
			rpcerr.Refuse("container %s: it is protected; to %s, 'set %s --protect no' first", Label(c), action, c.CTID))
	}
	return nil
}

// UntrustedTemplate is the refusal of an operator's template for a privileged container.
func UntrustedTemplate(t cluster.Template) error {
	return rpcerr.Refuse("template %s: an operator has imported it, and its files would run as root of the host; import a tar that you trust, as an admin", t.Name)
}

// NothingKept refuses to take away the record of a container that has kept copies.
func NothingKept(c cluster.Container) error {
	if nodes := c.KeptOn(); len(nodes) > 0 {
		return diag.Mark(cluster.CodeHasKeptCopy, cluster.ContainerRef(c.CTID),
			rpcerr.Refuse("container %s: a copy from before its failover is kept on %s; save what you need, then 'drop-kept %s'", Label(c), strings.Join(nodes, ", "), c.CTID))
	}
	return nil
}

// Usable refuses orders on what is being destroyed or never was complete.
func Usable(c cluster.Container) error {
	switch c.State {
	case cluster.ContainerDestroying:
		return rpcerr.Refuse("container %s: it is being destroyed", Label(c))
	case cluster.ContainerFailed:
		return rpcerr.Refuse("container %s: it could not be created (%s); destroy it", Label(c), c.Reason)
	}
	return nil
}

// Steady refuses, for now, a container that is in a [cluster.Container.Transition].
func Steady(c cluster.Container) error {
	if what := c.Transition(); what != "" {
		return rpcerr.RefuseForNow("container %s: it is %s; try again", Label(c), what)
	}
	return nil
}

// NothingGiven refuses what would cost c's replica a volume of which it has the only standby copy.
func NothingGiven(c cluster.Container) error {
	if len(c.Given) > 0 {
		g := c.Given[0]
		return rpcerr.RefuseForNow("container %s: its replica keeps the volume %s until that of container %s has it; wait for that, or give it up with %s",
			Label(c), g.Volume.Name, g.To, cluster.ContainerRef(c.CTID).Do(strings.TrimSuffix("drop-kept --node "+c.Replica.Node, " --node ")))
	}
	return nil
}

// Tombstone takes the place of c's record.
func Tombstone(st *store.State, c cluster.Container, now time.Time) cluster.Gone {
	gone := cluster.Gone{CTID: c.CTID, Epoch: c.Epoch, When: now, Failure: RestoreFailure(c), FirstEpoch: c.FirstEpoch}
	if c.FirstEpoch != 0 { // it may have the range of a forgotten container with its CTID
		gone.IDBase = c.IDBase
	}
	if c.Epoch-c.FirstEpoch >= snapfile.Jump && st.FormatInForce() >= cluster.Format6 {
		gone.Created = c.Created
	}
	return gone
}

// MigrationReason says what was lost by a migration, or else why it was aborted or cannot end.
func MigrationReason(m cluster.Migration) diag.Message {
	it := cluster.Ref{Kind: "migration", Name: m.ID}
	why := diag.Read(m.Reason, m.Diagnostic, cluster.CodeFailed)
	if why.Diagnostic.Code == cluster.CodeFailed {
		why.Diagnostic = cluster.Diagnose(cluster.CodeMoveFailed, it)
	}
	return cmp.Or(diag.About(cluster.CodeMemoryLost, it, m.Stats.Lost), why)
}

// Explain sets a container's reason; an empty text removes it.
func Explain(c *cluster.Container, code, text string) {
	c.Reason, c.Diagnostic = diag.About(code, cluster.ContainerRef(c.CTID), text).Parts()
}
