package scheduler

import "github.com/vzcluster/vzcluster/pkg/cluster"

// storageRule restricts a container to the nodes that reach its shared storage. The zero value allows every node.
type storageRule struct {
	cluster.Storage        // an empty ID matches any storage of that name
	only            string // its node has lost the storage, so it cannot migrate: the only node allowed
}

func (r storageRule) key() string {
	if r.Name == "" {
		return ""
	}
	return "\x01" + r.Name + "\x01" + r.ID + "\x01" + r.only
}

func (r storageRule) refuses(n *Node) reason {
	if r.Name == "" || r.only != "" && r.only == n.Name {
		return 0
	}
	switch id := n.storageID(r.Name); {
	case id == "":
		return refusedNoStorage
	case r.only != "" || r.ID != "" && id != r.ID:
		return refusedOtherStorage
	}
	return 0
}

func (n *Node) storageID(name string) string {
	return cluster.NodeInfo{Storage: n.Storage}.StorageID(name)
}

// storageRuleOf identifies c's storage by what its node has mounted under that name.
func (m *Model) storageRuleOf(c Container) storageRule {
	r := storageRule{Storage: cluster.Storage{Name: c.Storage}}
	if n, ok := m.nodeIndex[c.Node]; ok && c.Storage != "" {
		if r.ID = m.nodes[n].storageID(c.Storage); r.ID == "" {
			r.only = c.Node
		}
	}
	return r
}
