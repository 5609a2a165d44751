package verify

import (
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// pruneOverdue is how long a backup's retention policy may wait for a prune.
const pruneOverdue = 24 * time.Hour

// unknownRepositories finds schedules whose next backup is bound to fail. An agent from before format 5 does not say what it knows.
func unknownRepositories(s *Snapshot, f found) {
	if s.Format < cluster.Format5 {
		return
	}
	tells := func(n Node) bool { return n.Info.Features.Format >= cluster.Format5 }
	for c := range s.containers {
		name := c.Backups.Repository
		if c.Backups.Schedule == "" {
			continue
		}
		own, _ := s.node(c.Node)
		if own.KnowsRepository(name) {
			continue
		}
		finding := cluster.Finding{Code: "repository-unknown", Object: title(*c), Passing: true,
			Do: fmt.Sprintf("install restic and put %s.env into --restic-dir on every node, or correct the name with 'vzctl-cluster backup-schedule set %s --repository NAME'", name, c.CTID)}
		switch known := slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.KnowsRepository(name) }); {
		case tells(own) && known:
			finding.Text = fmt.Sprintf("its backups are scheduled to %s, which its node %s does not know", name, c.Node)
		case tells(own):
			finding.Text = fmt.Sprintf("its backups are scheduled to %s, which no node is known to have", name)
		case !known && slices.ContainsFunc(s.Nodes, tells):
			finding.Severity, finding.Text = cluster.Note, fmt.Sprintf("its backups are scheduled to %s, which no upgraded node knows", name)
		default:
			continue
		}
		f(finding)
	}
}

// prunes finds repositories whose old backups are not being removed.
func prunes(s *Snapshot, f found) {
	for _, r := range s.Repositories {
		oldest, waiting := s.Now, r.Unfreed
		for _, e := range s.Expiries {
			if e.Repository == r.Name {
				if waiting = true; e.Since.Before(oldest) {
					oldest = e.Since
				}
			}
		}
		switch object := "repository " + r.Name; {
		case r.LastError != "" && waiting:
			f(cluster.Finding{Code: "prune-failed", Object: object, Text: "removing its old backups failed " + r.LastError,
				Do: "correct that; it is tried again every 15 minutes, and after each backup with a --keep flag"})
		case s.Now.Sub(oldest) > pruneOverdue:
			f(cluster.Finding{Code: "prune-overdue", Object: object, Text: "its old backups have been due for removal since " + day(oldest),
				Do: fmt.Sprintf("'vzctl-cluster job show prune/%s' says what holds it up", r.Name)})
		}
	}
}
