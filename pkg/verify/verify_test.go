package verify

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

var now = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// healthy is a cluster in which nothing is wrong.
func healthy() Snapshot {
	old := now.Add(-time.Hour)
	s := Snapshot{Now: now, Since: old, Cluster: "c1", Gone: map[string]cluster.Gone{"103": {CTID: "103", Epoch: 4}},
		Keys: &cluster.GossipKeys{Gen: 1, Keys: []cluster.GossipKeyInfo{{ID: "k1", InUse: true, Created: old}}}}
	for _, id := range []string{"m1", "m2", "m3"} {
		s.Masters = append(s.Masters, cluster.MasterInfo{Master: cluster.Master{ID: id, RaftAddr: id + ":7701"}, Voter: true, Leader: id == "m1", State: &cluster.MasterState{Version: "v1"}})
		s.Gossip = append(s.Gossip, cluster.Gossip{Kind: "master", Name: id, State: cluster.GossipAlive, Since: old})
	}
	for _, name := range []string{"n1", "n2"} {
		g := cluster.Gossip{Kind: "node", Name: name, State: cluster.GossipAlive, Since: old}
		s.Gossip = append(s.Gossip, g)
		s.Nodes = append(s.Nodes, Node{Node: cluster.Node{Name: name, State: cluster.NodeOnline, Changed: old, Info: cluster.NodeInfo{Version: "v1"}}, Live: &cluster.NodeLive{}, Gossip: &g})
	}
	s.Authorities = []cluster.AuthorityInfo{{ID: "a1", Signs: true, Expires: now.AddDate(19, 0, 0)}}
	s.HA = &cluster.HAStatus{Voters: 3, Containers: []cluster.HAContainer{{CTID: "101", Name: "web", Node: "n1", Storage: "nfs", Others: []string{"n2"}}}}
	for i := range s.Nodes {
		s.Nodes[i].Info.Certificate.Expires = now.AddDate(0, 0, 10)
	}
	s.Containers = []cluster.Container{
		{CTID: "101", Name: "web", Node: "n1", Epoch: 3, Want: cluster.WantRunning, State: cluster.ContainerRunning},
		{CTID: "102", Node: "n2", Epoch: 1, Want: cluster.WantStopped, State: cluster.ContainerStopped},
	}
	s.Nodes[0].Live.Copies = []cluster.CopyInfo{{CTID: "101", Epoch: 3, State: cluster.CopyRunning}}
	s.Nodes[1].Live.Copies = []cluster.CopyInfo{{CTID: "102", Epoch: 1, State: cluster.CopyStopped}}
	return s
}

func TestChecks(t *testing.T) {
	holds := func(node int, c cluster.CopyInfo) func(*Snapshot) {
		return func(s *Snapshot) { s.Nodes[node].Live.Copies = append(s.Nodes[node].Live.Copies, c) }
	}
	handedOver := func(ago time.Duration) func(*Snapshot) {
		return func(s *Snapshot) {
			holds(1, cluster.CopyInfo{CTID: "101", Epoch: 2, State: cluster.CopyRunning})(s)
			s.Containers[0].Migration = "7"
			s.Migrations = []cluster.Migration{{ID: "7", CTID: "101", Source: "n2", Target: "n1", Epoch: 2, Phase: cluster.PhaseDone, Changed: now.Add(-ago)}}
		}
	}
	offline := func(s *Snapshot) {
		s.Nodes[0].State, s.Nodes[0].Live, s.Nodes[0].Gossip.State = cluster.NodeOffline, nil, cluster.GossipSuspect
	}
	for _, tc := range []struct {
		name string
		edit func(s *Snapshot)
		want string // "code object" of each, joined by commas
	}{
		{"nothing is wrong", func(*Snapshot) {}, ""},
		{"no leader: what only reports tell is not guessed", func(s *Snapshot) { s.Since, s.Nodes[0].Live, s.Nodes[1].Live = time.Time{}, nil, nil }, ""},
		{"one master is silent", func(s *Snapshot) { s.Masters[1].State = nil }, "master-silent master m2,no-margin cluster"},
		{"two masters are silent", func(s *Snapshot) { s.Masters[1].State, s.Masters[2].State = nil, nil }, "master-silent master m2,master-silent master m3,no-quorum cluster"},
		{"one master alone", func(s *Snapshot) { s.Masters, s.Gossip = s.Masters[:1], nil }, "one-master cluster"},
		{"masters on etcd", func(s *Snapshot) {
			for i := range s.Masters {
				s.Masters[i].RaftAddr = ""
			}
			s.Masters[1].State = nil
		}, "master-silent master m2"},
		{"alarm", func(s *Snapshot) { s.Masters[2].State.Alarms = []string{"the disk is slow"} }, "master-alarm master m3"},
		{"a dead node", offline, "container-down container 101 (web),node-offline node n1"},
		{"unfit disk", func(s *Snapshot) { s.Nodes[1].Info.FoldsNames = true }, "disk-unfit node n2"},
		{"full disk", func(s *Snapshot) { s.Nodes[1].Live.Host.Load.Disk = 95 }, "disk-full node n2"},
		{"read-only root", func(s *Snapshot) {
			s.Counters = map[string]*cluster.Counters{s.Containers[0].CTID: {RootReadOnly: true}}
		}, "root-read-only container 101 (web)"},
		{"unhealthy after a move", func(s *Snapshot) {
			s.Containers[0].Unhealthy = cluster.Unhealthy{Migration: "1", RunGen: s.Containers[0].RunGen}
		}, "unhealthy-after-move container 101 (web)"},
		{"a master's full disk", func(s *Snapshot) { s.Gossip[0].Load.Disk = 95 }, "disk-full master m1"},
		{"clock ahead", func(s *Snapshot) { s.Nodes[1].Live.Host.Drift = time.Hour }, "clock-drift node n2"},
		{"clock behind", func(s *Snapshot) { s.Masters[1].Drift = -3 * time.Second }, "clock-drift master m2"},
		{"a little drift", func(s *Snapshot) { s.Masters[1].Drift = -time.Second }, ""},
		{"older agent", func(s *Snapshot) { s.Nodes[1].Info.Version = "v0" }, "version-skew node n2"},
		{"older master", func(s *Snapshot) { s.Masters[1].State.Version = "v0" }, "version-skew master m2"},
		{"orphan", holds(0, cluster.CopyInfo{CTID: "200", Epoch: 1, State: cluster.CopyStopped}), "orphan container 200"},
		{"copy of a destroyed one", holds(0, cluster.CopyInfo{CTID: "103", Epoch: 4, State: cluster.CopyStopped}), "stale-copy container 103"},
		{"copy that is newer than a destroyed one", holds(0, cluster.CopyInfo{CTID: "103", Epoch: 5, State: cluster.CopyStopped}), "orphan container 103"},
		{"stale copy elsewhere", holds(1, cluster.CopyInfo{CTID: "101", Epoch: 2, State: cluster.CopyRetired}), "stale-copy container 101 (web)"},
		{"stale copy beside it", holds(0, cluster.CopyInfo{CTID: "101", Epoch: 2, State: cluster.CopyRetired}), "stale-copy container 101 (web)"},
		{"it was started elsewhere, and its dead node's last report is still there", func(s *Snapshot) {
			s.Nodes[0].State, s.Nodes[0].Gossip.State = cluster.NodeOffline, cluster.GossipSuspect
			s.Containers[0].Node, s.Containers[0].Epoch = "n2", 4
			holds(1, cluster.CopyInfo{CTID: "101", Epoch: 4, State: cluster.CopyRunning})(s)
		}, "node-offline node n1"},
		{"its migration is about it", func(s *Snapshot) {
			holds(1, cluster.CopyInfo{CTID: "101", Epoch: 3, State: cluster.CopyStaged})(s)
			s.Containers[0].Migration = "7"
		}, ""},
		{"a busy source still lists its copy", handedOver(40 * time.Second), ""},
		{"a source that keeps running its copy", handedOver(time.Hour), "runs-twice container 101"},
		{"a switchover without a leader", func(s *Snapshot) {
			s.Masters[0].Leader = false
			s.Migrations = []cluster.Migration{{ID: "7", CTID: "101", Source: "n1", Target: "n2", Phase: cluster.PhaseSwitch}}
		}, "frozen container 101"},
		{"runs twice", holds(1, cluster.CopyInfo{CTID: "101", Epoch: 2, State: cluster.CopyRunning}), "runs-twice container 101,stale-copy container 101 (web)"},
		{"the records are older", func(s *Snapshot) { s.Nodes[0].Live.Copies[0].Epoch = 9 }, "newer-copy container 101 (web)"},
		{"files are missing", func(s *Snapshot) { s.Nodes[1].Live.Copies = nil }, "copy-missing container 102"},
		{"does not run", func(s *Snapshot) {
			s.Containers[0].State, s.Containers[0].Reason = cluster.ContainerStopped, "no such file: /sbin/init"
		}, "not-running container 101 (web)"},
		{"does not run on a dead node", func(s *Snapshot) { offline(s); s.Containers[0].State = cluster.ContainerStopped }, "container-down container 101 (web),node-offline node n1"},
		{"its address is gone", func(s *Snapshot) {
			s.Guests = map[string]*cluster.GuestNetwork{"101": {Missing: []string{"address 10.0.0.5/24 on eth0"}}}
		}, "guest-network container 101 (web)"},
		{"it has leased another's address", func(s *Snapshot) {
			s.Nodes[0].Info.Features.Format = cluster.Format5
			s.Containers[0].Spec.Net.Addresses, s.Containers[1].Spec.Net.Addresses = []string{cluster.AddressDHCP}, []string{"10.9.0.5/24"}
			s.Guests = map[string]*cluster.GuestNetwork{"101": {Leases: []cluster.GuestAddress{{Interface: "eth0", Address: "10.9.0.5/24"}}}}
		}, "address-conflict container 101 (web)"},
		{"was not made", func(s *Snapshot) { s.Containers[1].State, s.Nodes[1].Live.Copies = cluster.ContainerFailed, nil }, "not-created container 102"},
		{"not found after a restore", func(s *Snapshot) { s.Containers[0].Adopt = true }, "not-found container 101 (web)"},
		{"stuck migration", func(s *Snapshot) {
			s.Migrations = []cluster.Migration{{ID: "7", CTID: "101", Source: "n1", Target: "n2", Phase: cluster.PhaseCommitted, Deadline: now.Add(-time.Hour)}}
		}, "migration-stuck migration 7"},
		{"a migration that takes its time", func(s *Snapshot) {
			s.Migrations = []cluster.Migration{{ID: "7", CTID: "101", Source: "n1", Target: "n2", Phase: cluster.PhaseCopy, Deadline: now.Add(time.Hour)}}
		}, ""},
		{"gossip suspects who reports", func(s *Snapshot) { s.Nodes[0].Gossip.State = cluster.GossipSuspect }, "gossip-lease node n1"},
		{"gossip suspects since a moment ago", func(s *Snapshot) {
			s.Nodes[0].Gossip.State, s.Nodes[0].Gossip.Since = cluster.GossipSuspect, now.Add(-time.Second)
		}, ""},
		{"gossip knows who has no lease", func(s *Snapshot) { offline(s); s.Nodes[0].Gossip.State = cluster.GossipAlive }, "container-down container 101 (web),gossip-lease node n1,node-offline node n1"},
		{"stranger", func(s *Snapshot) {
			s.Gossip = append(s.Gossip, cluster.Gossip{Kind: "node", Name: "n9", State: cluster.GossipAlive, Since: now.Add(-time.Hour)})
		}, "gossip-stranger node n9"},
		{"removed after the key was made", func(s *Snapshot) { s.Removed = []Removal{{"node", "n3", now.Add(-time.Minute)}} }, "gossip-key-known cluster"},
		{"removed before the key was made", func(s *Snapshot) { s.Removed = []Removal{{"node", "n3", now.Add(-2 * time.Hour)}} }, ""},
		{"rotation begun", func(s *Snapshot) {
			s.Keys.Keys = append(s.Keys.Keys, cluster.GossipKeyInfo{ID: "k2", Created: now})
		}, "gossip-rotation cluster"},
		{"keys not confirmed", func(s *Snapshot) { s.Keys.Members = []cluster.KeyringMember{{Kind: "node", Name: "n1"}} }, "gossip-unconfirmed cluster"},
		{"a node can't renew its certificate", func(s *Snapshot) { s.Nodes[1].Info.Certificate.Expires = now.AddDate(0, 0, 3) }, "certificate-ends node n2"},
		{"a node was off for too long", func(s *Snapshot) { offline(s); s.Nodes[0].Info.Certificate.Expires = now.AddDate(0, 0, -3) }, "certificate-ended node n1,container-down container 101 (web),node-offline node n1"},
		{"a master can't renew its certificate", func(s *Snapshot) { s.Masters[2].State.Certificate.Expires = now.AddDate(0, 0, 3) }, "certificate-ends master m3"},
		{"the authority ends", func(s *Snapshot) { s.Authorities[0].Expires = now.AddDate(0, 6, 0) }, "authority-ends authority a1"},
		{"a former authority ends", func(s *Snapshot) {
			s.Authorities = append(s.Authorities, cluster.AuthorityInfo{ID: "a0", Expires: now.AddDate(0, 6, 0)})
		}, ""},
		{"nobody else reaches the storage", func(s *Snapshot) { s.HA.Containers[0].Others = nil }, "ha-alone container 101 (web)"},
		{"too few masters for fail-over", func(s *Snapshot) { s.HA.Voters = 2 }, "ha-voters cluster"},
		{"too few masters, and nothing that needs it", func(s *Snapshot) { s.HA.Voters, s.HA.Containers = 2, nil }, ""},
		{"fail-over is disarmed", func(s *Snapshot) { s.HA.Disarmed = true }, "ha-disarmed cluster"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := healthy()
			tc.edit(&s)
			var got []string
			for _, f := range Check(s) {
				got = append(got, f.Code+" "+f.Object)
				if f.Text == "" || f.Do == "" || strings.Contains(f.Text+f.Do, "%!") {
					t.Errorf("it does not say what is wrong and what to do: %+v", f)
				}
			}
			slices.Sort(got)
			if strings.Join(got, ",") != tc.want {
				t.Errorf("found %q, want %q", strings.Join(got, ","), tc.want)
			}
		})
	}
}

// Problems come before notes.
func TestOrder(t *testing.T) {
	s := healthy()
	s.Masters = s.Masters[:1]
	s.Nodes[1].Info.Version = "v0"
	got := Check(s)
	if len(got) < 2 || got[0].Severity != cluster.Problem || got[len(got)-1].Severity != cluster.Note {
		t.Errorf("%+v", got)
	}
}
