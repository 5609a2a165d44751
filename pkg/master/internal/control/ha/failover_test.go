package ha

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failover"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
)

func TestReplicaBringsItsTemplate(t *testing.T) {
	now, old, rebuilt := time.Unix(1e9, 0), cluster.Origin{Template: "app1", Digest: "a1"}, cluster.Origin{Template: "app2", Digest: "a2"}
	for name, tc := range map[string]struct {
		held    cluster.HeldReplica
		want    cluster.Origin
		warning string
	}{
		"from before":                 {cluster.HeldReplica{Origin: old, Age: time.Hour}, old, "template app1"},
		"from after":                  {cluster.HeldReplica{Origin: rebuilt}, rebuilt, ""},
		"an earlier agent's":          {cluster.HeldReplica{Age: time.Hour}, rebuilt, "may be from before"},
		"an earlier agent's, but new": {cluster.HeldReplica{Age: time.Second}, rebuilt, ""},
	} {
		c := cluster.Container{CTID: "101", Node: "n1", Digest: rebuilt.Digest, Spec: cluster.Spec{Template: rebuilt.Template},
			Snapshots: []cluster.Snapshot{{Name: cluster.UndoSnapshot, RootOnly: true, Origin: old, Created: now.Add(-time.Minute)}}}
		r := &session.Report{At: now}
		r.Replicas.Held = map[string]cluster.HeldReplica{"101": tc.held}
		p := &failover.Promotion{Source: cluster.FromReplica}
		Give(&c, cluster.Node{Name: "n2"}, p, session.Snapshot{Nodes: map[string]*session.Report{"n2": r}}, now)
		warned := strings.Join(p.Warnings, ";")
		if c.Spec.Template != tc.want.Template || c.Digest != tc.want.Digest || !strings.Contains(warned, tc.warning) || tc.warning == "" && warned != "" {
			t.Errorf("%s: %s, %s, %q", name, c.Spec.Template, c.Digest, warned)
		}
	}
}
