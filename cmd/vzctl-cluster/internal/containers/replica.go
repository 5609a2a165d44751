package containers

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	pendingGuard = "once its node has confirmed it"
	// guardWait is how long a node is given to put a running container under its guard.
	guardWait = 5 * time.Second
)

// awaitGuard warns if high availability with a replica does not come into force.
func awaitGuard(ctx context.Context, a *app.Invocation, o *app.Order, d lookup.ContainerDoc) lookup.ContainerDoc {
	if !d.HAPending || d.Spec.Replica == "" {
		return d
	}
	_, err := follow.Container(ctx, a, &app.Order{Op: o.Key(), Wait: guardWait}, d.CTID, "the guard", func(c *cluster.Container) (bool, error) { return !c.HAPending, nil })
	if d.HAPending = err != nil; d.HAPending {
		text := "it fails over " + pendingGuard
		a.Warn("%s", text)
		d.Warn(text, cluster.Diagnose(cluster.CodeUnconfirmed, cluster.ContainerRef(d.CTID)))
	}
	return d
}

func replicaAgeColumn() cli.Column[lookup.ContainerDoc] {
	return cli.Column[lookup.ContainerDoc]{Name: "replicaage", Title: "REPLICA_AGE", Help: "age of its replica, or why that is not ready; in JSON seconds, or -1", Right: true,
		Value: func(d lookup.ContainerDoc) any {
			if !d.Replicated() || !d.ReplicaStatus.Ready {
				return -1.0
			}
			return d.ReplicaStatus.Age.Seconds()
		},
		Text: func(d lookup.ContainerDoc) string {
			switch r := d.ReplicaStatus; {
			case !d.Replicated():
				return ""
			case !r.Ready:
				return string(r.Fault)
			case r.Stale:
				return r.Age.Round(time.Second).String() + ",stale"
			default:
				return r.Age.Round(time.Second).String()
			}
		}}
}

func ReplicaText(r cluster.ReplicaStatus) string {
	text := "on " + cmp.Or(r.Node, "no node")
	if r.Age > 0 {
		text += fmt.Sprintf(", %v old", r.Age.Round(time.Second))
	}
	if r.Stale {
		text += ", stale"
	}
	if r.Problem != "" {
		text += " (" + r.Problem + ")"
	}
	return text
}

// replicaRows are the lines of 'show' about standby copies and kept copies.
func replicaRows(d lookup.ContainerDoc) (rows app.Rows) {
	s, r := d.Spec, cmp.Or(d.ReplicaStatus, &cluster.ReplicaStatus{})
	rows.AddIf(s.Replica != "" || d.Replica.Temporary, "replication", "%s, every %v", cmp.Or(s.Replica, "until its next move"), s.ReplicaEvery())
	rows.AddIf(d.Replicated(), "replica", "%s", ReplicaText(*r))
	rows.AddIf(r.Rounds > 0, "last round", "%d files, %s in %v, frozen for %v (round %d)", r.Last.Files, cli.HumanSize(r.Last.Bytes),
		r.Last.Took.Round(time.Millisecond), r.Last.Pause.Round(100*time.Microsecond), r.Rounds)
	rows.AddIf(d.Replica.Former != "", "old replica", "on %s, until the new one is complete", d.Replica.Former)
	rows.AddIf(d.Replica.Retained != "", "retained copy", "on %s, until that node is restored", d.Replica.Retained)
	rows.AddIf(d.Failover.Data != "", "failover", "from %s at %s, with %s", d.Failover.From, app.Stamp(d.Failover.At), d.Failover.Data)
	for _, k := range r.Kept {
		rows.AddIf(!k.Drop, "kept copy", "%s, since %s", k.Where(), app.Stamp(k.At))
		rows.AddIf(k.Drop, "kept copy", "%s, to be removed", k.Where())
	}
	return rows
}
