// Package verify finds what is wrong in a cluster, and names the safe command for each finding.
//
// Each check is a small pure function over a [Snapshot]: the records, and what nodes, masters and gossip last said. To add one, write
// it, put it into the list and its code into pkg/cluster/codes.txt, and give it a line in the table of the tests.
//
// A finding's advice never destroys anything that could still be needed, and never asks to trust gossip.
package verify

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Snapshot is all that the checks may look at.
type Snapshot struct {
	Now     time.Time
	Cluster string // its id

	// Since is when the present leader began. Zero: nobody leads, or a follower answers; then reports are not known, and checks that need
	// them say nothing.
	Since time.Time

	Masters    []cluster.MasterInfo
	Nodes      []Node
	Containers []cluster.Container
	Counters   map[string]*cluster.Counters     // by CTID, as its node reports them
	Guests     map[string]*cluster.GuestNetwork // likewise
	Migrations []cluster.Migration              // open ones
	Gone       map[string]cluster.Gone
	Gossip     []cluster.Gossip    // everybody that was heard of; nil: this master takes no part
	Keys       *cluster.GossipKeys // nil: there are none
	Removed    []Removal
	Networks   []cluster.NetworkStatus
	Hosts      map[netip.Addr]string // who of masters and nodes has an address

	Format       int // in force
	Repositories []cluster.Repository
	Expiries     []cluster.Expiry
	Targets      []cluster.NotifyTarget

	Authorities []cluster.AuthorityInfo
	HA          *cluster.HAStatus // nil: not known

	Replicas map[string]*cluster.ReplicaStatus // by CTID

	nodeAt map[string]int // in Nodes; see node
}

// Node is a node's record with what was last heard of it.
type Node struct {
	cluster.Node
	Live   *cluster.NodeLive // nil: no report in this term
	Gossip *cluster.Gossip   // nil: this master takes no part in the gossip

	Standby []cluster.CopyName // its replicas and kept copies
}

// Removal is a member that was taken out.
type Removal struct {
	Kind, Name string
	When       time.Time
}

// found takes what a check has found.
type found func(cluster.Finding)

type check func(s *Snapshot, f found)

var checks = []check{
	quorum, silentMasters, alarms, nodesDown, containersDown, fullDisks, readOnlyRoots, quotas, clocks, versions,
	copies, missingCopies, notRunning, crashes, failed, lost, stuckMigrations, frozenContainers, failedCleanups, noLiveMigration,
	unhealthyGuests,
	backups, missingBackups, unknownRepositories, prunes, sparedBackups, notifications,
	rules, hostPaths,
	disagreements, strangers, keysOfRemoved, unfinishedRotation,
	networks, addressConflicts, foreignPorts, hostNetworks, guestNetworks, leaseConflicts,
	certificates, authorities, highAvailability,
	replicas, keptCopies, strayStandby, givenVolumes,
}

// Check runs all checks. Problems come first, then the order is that of codes and objects.
func Check(s Snapshot) []cluster.Finding {
	out := []cluster.Finding{}
	for _, c := range checks {
		c(&s, func(f cluster.Finding) {
			if f.Severity == "" {
				f.Severity = cluster.Problem
			}
			out = append(out, f.Diagnosed())
		})
	}
	slices.SortStableFunc(out, cluster.Finding.Compare)
	return out
}

// containers yields each without a copy: a record is large, and most checks read a field or two.
func (s *Snapshot) containers(yield func(*cluster.Container) bool) {
	for i := 0; i < len(s.Containers) && yield(&s.Containers[i]); i++ {
	}
}

// node returns a node by name.
func (s *Snapshot) node(name string) (Node, bool) {
	if s.nodeAt == nil {
		s.nodeAt = make(map[string]int, len(s.Nodes))
		for i := range s.Nodes {
			s.nodeAt[s.Nodes[i].Name] = i
		}
	}
	i, ok := s.nodeAt[name]
	if !ok {
		return Node{}, false
	}
	return s.Nodes[i], true
}

// title is a container as people know it.
func title(c cluster.Container) string {
	if c.Name == "" {
		return "container " + c.CTID
	}
	return fmt.Sprintf("container %s (%s)", c.CTID, c.Name)
}
