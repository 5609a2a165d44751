package placement

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Survey is what nodes have just said of the paths that a container needs, by node.
type Survey map[string][]cluster.HostPath

func (s Survey) of(n *cluster.Node) []cluster.HostPath { return slices.Concat(s[n.Name], n.Info.Paths) }

// mountPoints lists the nodes that seem to have only the mount point of a directory which another node has: a bare one of their own.
func (s Survey) mountPoints(path string) (nodes []string) {
	directories := 0
	for node := range s {
		if p, ok := s.Identity(node, path); p.IsDirectory() {
			if directories++; !ok {
				nodes = append(nodes, node)
			}
		}
	}
	if len(nodes) == directories {
		return nil
	}
	return nodes
}

// inUse lists the directories that the other containers of c's pool know at a path.
func (tx *Txn) inUse(c cluster.Container, path string) (known []cluster.HostPath) {
	for range tx.State().Containers().Where(func(o *cluster.Container) bool {
		if p := cluster.FindPath(o.Directories, path); p.ID != "" && o.CTID != c.CTID && o.Spec.Rules.Pool == c.Spec.Rules.Pool &&
			!slices.Contains(known, p) && slices.Contains(o.Spec.SharedDirectories(), path) {
			known = append(known, p)
		}
		return false // keeps none, so none is copied
	}) {
	}
	return known
}

func firstMet(needs, have []cluster.HostPath) int {
	return slices.IndexFunc(needs, func(p cluster.HostPath) bool { return p.UnmetBy(have...) == "" })
}

// WithoutPaths names the nodes that lack a directory or device of a new container, each with the reason.
func (tx *Txn) WithoutPaths(c cluster.Container, s Survey) map[string]string {
	unfit := map[string]string{}
	for _, path := range c.Spec.SharedDirectories() {
		known := tx.inUse(c, path)
		if len(known) == 0 {
			for _, node := range s.mountPoints(path) {
				unfit[node] = "nothing is mounted on " + path
			}
			continue
		}
		for n := range tx.State().Nodes().Where(func(n *cluster.Node) bool { return firstMet(known, s.of(n)) < 0 }) {
			unfit[n.Name] = path + " is not the same directory as that of the pool's other containers"
		}
	}
	for node, have := range s {
		if why := cluster.UnmetPaths(c.HostPaths(), have); why != "" {
			unfit[node] = why
		}
	}
	return unfit
}

// IdentifyDirectories gives each shared directory that c has, and was lacks, the identity that its pool knows, or else that on its node.
func (tx *Txn) IdentifyDirectories(c *cluster.Container, was cluster.Spec, s Survey) {
	if len(c.Spec.Binds)+len(c.Directories) == 0 || tx.State().FormatInForce() < cluster.Format6 {
		return
	}
	had := was.SharedDirectories() // these stay, since the node may refuse the change
	if c.AttachmentsBefore != nil {
		had = append(had, was.WithAttachments(*c.AttachmentsBefore).SharedDirectories()...)
	}
	c.Directories = slices.DeleteFunc(slices.Clone(c.Directories), func(p cluster.HostPath) bool { return !slices.Contains(had, p.Path) })
	n, _ := tx.State().Nodes().Get(c.Node)
	for _, path := range c.Spec.SharedDirectories() {
		if slices.Contains(had, path) {
			continue
		}
		p, ok := s.Identity(c.Node, path)
		if known := tx.inUse(*c, path); len(known) > 0 {
			p, ok = known[max(firstMet(known, s.of(&n)), 0)], true
		}
		if ok {
			c.Directories = append(c.Directories, cluster.HostPath{Path: path, ID: p.ID})
		}
	}
}

// unprovable finds what keeps c's node from proving to any target that both have c's shared directories.
func unprovable(c cluster.Container, n cluster.Node) (found cluster.Blockers) {
	for _, path := range c.Spec.SharedDirectories() {
		p := cluster.FindPath(n.Info.Paths, path)
		if found = append(found, c.PathBlockers(p)...); slices.Contains(strings.Split(p.Options, ","), "ro") {
			found = append(found, cluster.Blocker{Code: cluster.BlockerPinned, Remedy: "mount it writable on the node; the container's mount can stay ro",
				Reason: fmt.Sprintf("its node cannot write the proof that a target has the same %s (it is read-only)", path)})
		}
	}
	return found
}

// refuseOptions adds the nodes that have mounted a shared directory of c otherwise than its source.
func (tx *Txn) refuseOptions(c cluster.Container, source cluster.Node, refuse map[string]string) {
	for _, path := range c.Spec.SharedDirectories() {
		ours := cluster.FindPath(source.Info.Paths, path)
		for n := range tx.State().Nodes().Where(func(n *cluster.Node) bool {
			theirs := cluster.FindPath(n.Info.Paths, path)
			return ours.IsDirectory() && theirs.IsDirectory() && ours.UnmetBy(theirs) == "" && ours.Options != theirs.Options
		}) {
			refuse[n.Name] = path + " is mounted with other options (ro, nosuid, noexec, nodiratime)"
		}
	}
}
