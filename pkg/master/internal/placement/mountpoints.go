package placement

import (
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
)

// Identity is the one way in which a node's directory becomes that of a shared bind mount. A bare one that no other node has may be
// only a mount point, and gives none.
func (s Survey) Identity(node, path string) (id cluster.HostPath, ok bool) {
	p := cluster.FindPath(s[node], path)
	ok = !p.Bare
	for other, have := range s {
		if ok {
			break
		}
		ok = other != node && cluster.FindPath(have, path).ID == p.ID
	}
	return cluster.HostPath{Path: path, ID: p.ID}, ok && p.IsDirectory()
}

// RefuseMountPoint is the error for a directory that gives no identity.
func RefuseMountPoint(c cluster.Container, path string) error {
	return rpcerr.Refuse("container %s: on its node %s, nothing is mounted on %s; mount it, or create a file in it if the empty directory is the right one",
		record.Label(c), c.Node, path)
}

// CheckNewDirectories refuses a shared directory that c has, and was lacks, if its node has the wrong one.
func (tx *Txn) CheckNewDirectories(c cluster.Container, was cluster.Spec, s Survey) error {
	for _, path := range c.Spec.SharedDirectories() {
		if slices.Contains(was.SharedDirectories(), path) || !cluster.FindPath(s[c.Node], path).IsDirectory() {
			continue
		}
		switch known := tx.inUse(c, path); {
		case len(known) == 0 && slices.Contains(s.mountPoints(path), c.Node):
			return RefuseMountPoint(c, path)
		case len(known) > 0 && firstMet(known, s[c.Node]) < 0:
			return rpcerr.Refuse("container %s: on its node %s, %s is not the same directory as that of the pool's other containers; "+
				"mount it, or if it was replaced on purpose, first run 'set CTID --bind-accept' for one of those", record.Label(c), c.Node, path)
		}
	}
	return nil
}
