package provision

import (
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/reconcile"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Directories is the reconciler that gives a shared directory without an identity the one that its container's node reports.
func Directories(st *store.State, seen session.Snapshot, _ time.Time) (steps []reconcile.Step, wake time.Time) {
	if st.FormatInForce() < cluster.Format6 {
		return nil, wake
	}
	for c := range st.Containers().Where(func(c *cluster.Container) bool { return len(learned(c, seen)) > 0 }) {
		steps = append(steps, reconcile.Step{What: "shared directories of container " + c.CTID, Do: func(tx *store.Tx) (func(), error) {
			is, _ := tx.Containers().Get(c.CTID)
			if more := learned(&is, seen); len(more) > 0 {
				SetDirectories(&is, append(more, is.Directories...))
				tx.Containers().Put(is)
			}
			return nil, nil
		}})
	}
	return steps, wake
}

// SetDirectories changes c's identities. The node of one that runs stores them at once, for a reboot from inside.
func SetDirectories(c *cluster.Container, all []cluster.HostPath) {
	if c.Directories = all; c.State == cluster.ContainerRunning {
		c.SpecGen++
	}
}

func learned(c *cluster.Container, seen session.Snapshot) (found []cluster.HostPath) {
	if len(c.Spec.Binds) == 0 || c.Adopt || c.Migration != "" || c.Task.Open || c.AttachmentsBefore != nil || c.DiskBefore != nil || seen.Nodes[c.Node] == nil {
		return nil
	}
	for _, path := range c.Spec.SharedDirectories() {
		if cluster.FindPath(c.Directories, path).ID != "" {
			continue
		}
		reports := placement.Survey{}
		for name, n := range seen.Nodes {
			reports[name] = n.Info.Paths
		}
		if p, ok := reports.Identity(c.Node, path); ok {
			found = append(found, p)
		}
	}
	return found
}
