package verify

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// stuckAfter is how long a decided migration, or one whose deadline is over, may still be open.
const stuckAfter = time.Minute

// copies looks at every copy that a node reports: each must be the one that the records mean, or on its way out.
func copies(s *Snapshot, f found) {
	records := make(map[string]*cluster.Container, len(s.Containers))
	for c := range s.containers {
		records[c.CTID] = c
	}
	running := map[string][]string{}
	for _, n := range s.Nodes {
		if !s.reporting(n) {
			continue
		}
		for _, cp := range n.Live.Copies {
			if cp.State == cluster.CopyRunning && !s.handingOver(n.Name, cp) {
				running[cp.CTID] = append(running[cp.CTID], n.Name)
			}
			c, known := records[cp.CTID]
			gone, destroyed := s.Gone[cp.CTID]
			switch {
			case !known && destroyed && gone.Condemns(cp.Epoch):
				f(cluster.Finding{Code: "stale-copy", Object: "container " + cp.CTID, Passing: true,
					Text: fmt.Sprintf("it was destroyed, and node %s still has a copy (epoch %d, %s)", n.Name, cp.Epoch, cp.State),
					Do:   "nothing: it is removed as soon as the node can; if it stays, see the agent's log there"})
			case !known:
				f(cluster.Finding{Code: "orphan", Object: "container " + cp.CTID, Passing: true,
					Text: fmt.Sprintf("node %s has a copy that no record explains (epoch %d, %s)", n.Name, cp.Epoch, cp.State),
					Do:   orphanAdvice(cp.CTID) + ". Its files are in /vz/private/" + cp.CTID})
			case c.Migration != "" || c.Adopt || c.Missing:
				// Its migration, or the search for it, is about just this.
			case cp.Epoch < c.Epoch && c.Keeps(n.Name, cp.Epoch):
				f(cluster.Finding{Code: "kept-copy", Object: title(*c), Passing: true,
					Text: fmt.Sprintf("node %s has not set aside its copy from before the failover (epoch %d, %s)", n.Name, cp.Epoch, cp.State),
					Do:   "nothing removes it; upgrade the agent there, or see its log"})
			case c.Node == n.Name && cp.Epoch == 0 && cp.State == cluster.CopyFailed:
				f(cluster.Finding{Code: "record-missing", Object: title(*c), Passing: true, Text: "node " + n.Name + " has its root, and cannot read its record",
					Do: "an upgraded agent rebuilds the record; if this stays, see its log"})
			case c.Node != n.Name || cp.Epoch < c.Epoch:
				f(cluster.Finding{Code: "stale-copy", Object: title(*c), Passing: true,
					Text: fmt.Sprintf("node %s has an older copy (epoch %d, %s); the container is on %s with epoch %d", n.Name, cp.Epoch, cp.State, c.Node, c.Epoch),
					Do:   fmt.Sprintf("nothing: it is removed once %s reports the container itself as complete. If that host is lost, see 'vzctl-cluster copies %s'", c.Node, c.CTID)})
			case cp.Epoch > c.Epoch:
				f(cluster.Finding{Code: "newer-copy", Object: title(*c), Passing: true,
					Text: fmt.Sprintf("node %s has a newer copy (epoch %d, %s) than the records know (%d): they are older than the hosts", n.Name, cp.Epoch, cp.State, c.Epoch),
					Do:   "change nothing about this container; see 'Recovering' in docs/masters.md"})
			}
		}
	}
	for ctid, on := range running {
		if len(on) > 1 {
			f(cluster.Finding{Code: "runs-twice", Object: "container " + ctid, Passing: true, Text: "it runs on " + strings.Join(on, " and "),
				Do: fmt.Sprintf("'vzctl-cluster show %s' names the right one; cut the other host off its network and its shared storage, then look at its agent's log", ctid)})
		}
	}
}

func orphanAdvice(ctid string) string {
	return fmt.Sprintf("nothing removes it. It was forgotten with a node, or is newer than restored records; 'vzctl-cluster adopt %s' makes its record again", ctid)
}

// missingCopies are containers whose node reports and does not have them.
func missingCopies(s *Snapshot, f found) {
	for c := range s.containers {
		n, ok := s.node(c.Node)
		if !ok || !s.reporting(n) || c.Migration != "" && !c.Missing || c.Adopt {
			continue
		}
		if c.State != cluster.ContainerRunning && c.State != cluster.ContainerStopped || slices.ContainsFunc(n.Live.Copies, func(cp cluster.CopyInfo) bool { return cp.CTID == c.CTID }) {
			continue
		}
		do := fmt.Sprintf("look at /vz/private/%s on that host: was a disk not mounted? If it is lost, 'vzctl-cluster copies %[1]s' lists what it can go on from", c.CTID)
		if c.Untraced {
			do = fmt.Sprintf("it may be on a host that the masters do not know. If no such host runs, 'vzctl-cluster copies %s' lists what it can go on from", c.CTID)
		} else if r := s.Replicas[c.CTID]; r != nil && r.Ready && c.Missing && c.State == cluster.ContainerStopped {
			do += fmt.Sprintf(", and 'vzctl-cluster failover %s' takes its replica on %s", c.CTID, r.Node)
		}
		f(cluster.Finding{Code: "copy-missing", Object: title(*c), Passing: true, Text: fmt.Sprintf("node %s reports, and does not have it", c.Node),
			Do: do})
	}
}

// notRunning are containers that are wanted running on a node that is there, and don't run.
func notRunning(s *Snapshot, f found) {
	for c := range s.containers {
		if c.Want != cluster.WantRunning || c.State != cluster.ContainerStopped || c.Migration != "" || c.Missing || c.Adopt {
			continue
		}
		if c.AwaitsRestart() || c.NotRestarted() {
			continue // see crashes
		}
		if n, ok := s.node(c.Node); ok && n.State == cluster.NodeOffline {
			continue // that is said of the node
		}
		text := "it should run, and does not"
		do := fmt.Sprintf("'vzctl-cluster start %s' tries again; 'vzctl-cluster console %s' shows its init's output", c.CTID, c.CTID)
		if c.StartFailed() {
			text, do = "it should run, and its start on "+c.Node+" failed", do+fmt.Sprintf("; 'vzctl-cluster migrate %s' starts it on another node", c.CTID)
		}
		if c.Reason != "" {
			text += ": " + c.Reason
		}
		f(cluster.Finding{Code: "not-running", Object: title(*c), Text: text, Passing: !c.StartFailed(), Do: do})
	}
}

func failed(s *Snapshot, f found) {
	for c := range s.containers {
		if c.State == cluster.ContainerFailed {
			f(cluster.Finding{Code: "not-created", Object: title(*c), Text: "it could not be created: " + c.Reason,
				Do: fmt.Sprintf("'vzctl-cluster destroy %s', then create it again; it has never run", c.CTID)})
		}
	}
}

// lost are containers that no node has reported since the records were restored.
func lost(s *Snapshot, f found) {
	do := "see the reason"
	if i := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.Live == nil }); i >= 0 {
		do = fmt.Sprintf("bring back the hosts that are offline. If %s is lost, 'vzctl-cluster node recover %[1]s --host-is-off' and then "+
			"'vzctl-cluster node remove %[1]s --force' end the wait for it", s.Nodes[i].Name)
	}
	for c := range s.containers {
		if c.Adopt {
			f(cluster.Finding{Code: "not-found", Object: title(*c), Passing: true, Text: "the records were restored, and it is not known where it is" + reason(c.Reason) + "; it was on " + c.Node,
				Do: fmt.Sprintf("%s; 'vzctl-cluster copies %s' lists what a failover can take", do, c.CTID)})
		}
	}
}

func stuckMigrations(s *Snapshot, f found) {
	for _, m := range s.Migrations {
		if m.Closed || m.Waiting() || m.Checking() || m.Deadline.IsZero() || s.Now.Sub(m.Deadline) < stuckAfter {
			continue
		}
		var away []string
		for _, name := range []string{m.Source, m.Target} {
			if n, ok := s.node(name); !ok || n.State != cluster.NodeOnline {
				away = append(away, name)
			}
		}
		do := fmt.Sprintf("see the agents' logs on %s and %s", m.Source, m.Target)
		if len(away) > 0 {
			do = "bring back " + strings.Join(away, " and ") + ": the migration ends by itself then. If a host is lost, see 'vzctl-cluster copies " + m.CTID + "'"
		}
		f(cluster.Finding{Code: "migration-stuck", Object: "migration " + m.ID, Cause: s.outage(away...),
			Text: fmt.Sprintf("container %s, %s to %s: in phase %s for longer than it may take%s", m.CTID, m.Source, m.Target, m.Phase, reason(m.Reason)), Do: do})
	}
}

func reason(s string) string {
	if s == "" {
		return ""
	}
	return " (" + s + ")"
}
