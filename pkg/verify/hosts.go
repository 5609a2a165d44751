package verify

import (
	"fmt"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
)

// Bounds of what is normal.
const (
	// MaxDrift of a host's wall clock. Leases don't depend on it; certificates, logs and the figures of migrations do.
	MaxDrift = 2 * time.Second
	// fullDisk is where a host's disk counts as full, in per cent.
	fullDisk = cluster.FullDisk
	// settled is how long something must have been so before gossip and lease can be expected to agree.
	settled = time.Minute
)

// quorum tells how many more masters may fail.
func quorum(s *Snapshot, f found) {
	voters, up := 0, 0
	for _, m := range s.Masters {
		if m.Voter && m.RaftAddr != "" { // with etcd any one master is enough
			voters++
			if m.State != nil {
				up++
			}
		}
	}
	need := voters/2 + 1
	switch {
	case voters == 0:
	case up < need:
		f(cluster.Finding{Code: "no-quorum", Object: "cluster", Text: fmt.Sprintf("%d of %d masters answer, and %d are needed to change anything; containers keep running unless they are in a switchover or have high availability", up, voters, need),
			Do: "start the other masters again; only if they are permanently lost: 'vzmaster recover'"})
	case voters == 1:
		f(cluster.Finding{Code: "one-master", Severity: cluster.Note, Object: "cluster", Text: "there is one master: while it is down nothing can be changed",
			Do: "start two more with --join"})
	case up == need:
		f(cluster.Finding{Code: "no-margin", Object: "cluster", Text: fmt.Sprintf("%d of %d masters answer: with one less nothing can be changed", up, voters),
			Do: "start the silent masters again, or add one; see 'vzctl-cluster master list'"})
	}
}

func silentMasters(s *Snapshot, f found) {
	for _, m := range s.Masters {
		if m.NotJoined {
			f(cluster.Finding{Code: "master-not-joined", Object: "master " + m.ID, Text: m.Error, Passing: true,
				Do: fmt.Sprintf("see its log and start it again, or revoke the certificate: 'vzctl-cluster master remove %s'", m.ID)})
		} else if m.State == nil {
			f(cluster.Finding{Code: "master-silent", Object: "master " + m.ID, Text: "it does not answer: " + m.Error, Passing: true,
				Do: fmt.Sprintf("start it again; if it is permanently gone: 'vzctl-cluster master remove %s'", m.ID)})
		}
	}
}

// alarms are what masters say of themselves.
func alarms(s *Snapshot, f found) {
	for _, m := range s.Masters {
		if m.State == nil {
			continue
		}
		for _, a := range m.State.Alarms {
			f(cluster.Finding{Code: "master-alarm", Object: "master " + m.ID, Text: a, Do: "see docs/masters.md and the master's log"})
		}
	}
}

func nodesDown(s *Snapshot, f found) {
	for _, n := range s.Nodes {
		if n.Live != nil && n.Live.NoOrders != "" {
			f(cluster.Finding{Code: "node-without-orders", Object: "node " + n.Name, Text: "it gets no orders and no lease: " + n.Live.NoOrders,
				Do: "upgrade its agent, or shorten its containers' --user-data with 'set'"})
		}
		if n.State != cluster.NodeOffline {
			continue
		}
		if n.Maintenance.State == cluster.NodeDrained {
			f(cluster.Finding{Code: "node-offline", Severity: cluster.Note, Object: "node " + n.Name, Text: "it is drained for maintenance",
				Do: "when it is back: vzctl-cluster restore " + n.Name, Diagnostic: s.outage(n.Name)})
			continue
		}
		var held []string
		for c := range s.containers {
			if c.Node == n.Name {
				held = append(held, c.CTID)
			}
		}
		text := "its lease is over"
		if len(held) > 0 {
			text += fmt.Sprintf("; it has %d containers: %s", len(held), list(held))
		}
		since := n.Changed
		if n.Live != nil {
			since = n.Live.LastReport
		}
		f(cluster.Finding{Code: "node-offline", Object: "node " + n.Name, Text: text, Since: since,
			Do: "start the host, or its vznode; its containers wait for it. If it is lost: 'vzctl-cluster node recover " + n.Name + " --dry-run'"})
	}
}

// list names some, and counts the rest.
func list(all []string) string {
	const some = 5
	if len(all) <= some {
		return strings.Join(all, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(all[:some], ", "), len(all)-some)
}

func fullDisks(s *Snapshot, f found) {
	for _, n := range s.Nodes {
		if n.Info.FoldsNames {
			f(cluster.Finding{Code: "disk-unfit", Object: "node " + n.Name, Text: "its disk treats different names as one file, so it takes no containers",
				Do: "put its /vz/private on another file system; 'vznode check' on that host says how"})
		}
		if n.Live != nil && n.Live.Host.Load.Disk >= fullDisk {
			f(cluster.Finding{Code: "disk-full", Object: "node " + n.Name, Text: fmt.Sprintf("its disk for containers is %d %% full", n.Live.Host.Load.Disk),
				Do: fmt.Sprintf("'vzctl-cluster node cordon %s' keeps new containers away; then move some ('vzctl-cluster migrate') or free space", n.Name)})
		}
	}
	for _, g := range s.Gossip {
		if g.Kind == string(identity.Master) && g.State == cluster.GossipAlive && g.Load.Disk >= fullDisk {
			f(cluster.Finding{Code: "disk-full", Object: "master " + g.Name, Text: fmt.Sprintf("the disk with its records is %d %% full, by its own report", g.Load.Disk),
				Do: "free space on that host; a master whose disk is full exits"})
		}
	}
}

func clocks(s *Snapshot, f found) {
	tell := func(object string, drift time.Duration) {
		if drift.Abs() <= MaxDrift {
			return
		}
		word := "ahead of"
		if drift < 0 {
			word = "behind"
		}
		f(cluster.Finding{Code: "clock-drift", Object: object, Text: fmt.Sprintf("its clock is %v %s the leader's", drift.Abs().Round(100*time.Millisecond), word),
			Do: "have the hosts' clocks set by NTP (chrony, systemd-timesyncd); leases don't depend on them, certificates do"})
	}
	for _, m := range s.Masters {
		tell("master "+m.ID, m.Drift)
	}
	for _, n := range s.Nodes {
		if n.Live != nil {
			tell("node "+n.Name, n.Live.Host.Drift)
		}
	}
}

// versions compares everybody's with the leader's.
func versions(s *Snapshot, f found) {
	want := ""
	for _, m := range s.Masters {
		if m.Leader && m.State != nil {
			want = m.State.Version
		}
	}
	tell := func(object, have string) {
		if want != "" && have != "" && have != want {
			f(cluster.Finding{Code: "version-skew", Object: object, Text: fmt.Sprintf("it runs version %s, and the leader %s", have, want),
				Do: "finish the upgrade: install the newer version there and restart the service; containers keep running"})
		}
	}
	for _, m := range s.Masters {
		if m.State != nil {
			tell("master "+m.ID, m.State.Version)
		}
	}
	for _, n := range s.Nodes {
		if n.State == cluster.NodeOnline {
			tell("node "+n.Name, n.Info.Version)
		}
	}
}
