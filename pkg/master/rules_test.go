package master

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// setRules replaces a container's rules and returns the warnings.
func (w *world) setRules(c vzpb.ClusterClient, name string, rules cluster.Rules) string {
	w.t.Helper()
	r, err := c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: name, SpecJson: spec(func(s *cluster.Spec) { s.Rules = rules }),
		Fields: []string{cluster.FieldPool, cluster.FieldConstraints, cluster.FieldAffinity, cluster.FieldAntiAffinity}})
	wantCode(w.t, "set", err, codes.OK)
	return strings.Join(slices.DeleteFunc(r.GetWarnings(), func(w string) bool { return strings.Contains(w, "cannot be emptied") }), "; ")
}

func TestBrokenRulesAreFound(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
		w.running(c, "a", "n1")
		w.running(c, "b", "n1")
		w.running(c, "c", "n2")
		found := func() string {
			r, err := c.Verify(w.ctx, &vzpb.VerifyRequest{})
			wantCode(w.t, "verify", err, codes.OK)
			var all []string
			for _, f := range decodeJSON[[]cluster.Finding](w.t, r.GetJson()) {
				if strings.HasSuffix(f.Code, "-broken") || f.Code == "node-unfit" {
					all = append(all, f.Code)
				}
			}
			return strings.Join(all, " ")
		}
		for _, tc := range []struct {
			other string
			rules cluster.Rules
			want  string
		}{
			{"b", cluster.Rules{AntiAffinity: []string{"x"}}, "anti-affinity-broken"},
			{"c", cluster.Rules{AntiAffinity: []string{"x"}}, ""},
			{"c", cluster.Rules{Affinity: []string{"x@rack"}}, "affinity-broken"},
			{"b", cluster.Rules{Affinity: []string{"x"}}, ""},
			{"a", cluster.Rules{Constraints: []string{"disk=ssd"}}, "constraint-broken"},
			{"a", cluster.Rules{Pool: "db"}, "pool-broken"},
		} {
			w.setRules(c, tc.other, tc.rules)
			if warning := w.setRules(c, "a", tc.rules); (warning == "") != (tc.want == "") || found() != tc.want {
				w.t.Errorf("a and %s with %+v: warning %q, findings %q", tc.other, tc.rules, warning, found())
			}
			w.setRules(c, tc.other, cluster.Rules{})
			w.setRules(c, "a", cluster.Rules{})
		}

		for _, name := range []string{"a", "c"} {
			w.setRules(c, name, cluster.Rules{AntiAffinity: []string{"x@rack"}})
		}
		for _, node := range []string{"n1", "n2"} {
			_, err := c.LabelNode(w.ctx, &vzpb.LabelNodeRequest{OpKey: w.opKey(), Name: node, Set: map[string]string{"rack": "r1"}})
			wantCode(w.t, "label", err, codes.OK)
		}
		_, err := c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "b", Fields: []string{cluster.FieldCPUMask}, SpecJson: spec(func(s *cluster.Spec) { s.CPUMask = "3" })})
		wantCode(w.t, "set", err, codes.OK)
		n1 := w.agents["n1"]
		n1.do(func() { n1.info.Features.CPUs = "0-1" })
		w.settle(3 * time.Second)
		if got := found(); got != "anti-affinity-broken node-unfit" {
			w.t.Errorf("after the hosts have changed: %q", got)
		}
	})
}

func TestAffinityGroupMovesWhenNamedWhole(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2", "n3"}, func(w *world, c vzpb.ClusterClient) {
		group := []string{"app", "cache", "log"}
		for i, name := range group {
			w.running(c, name, "n1")
			w.setRules(c, name, cluster.Rules{Affinity: [][]string{{"shop"}, {"shop", "logs"}, {"logs"}}[i]})
		}
		migrate := func(name, to string, dryRun bool, with ...string) error {
			_, err := c.Migrate(w.ctx, &vzpb.MigrateRequest{OpKey: w.opKey(), Name: name, To: to, With: with, DryRun: dryRun})
			return err
		}
		if err := migrate("app", "n2", false, "cache"); err == nil || !strings.Contains(err.Error(), "(log)") || !strings.Contains(err.Error(), "migrate app,cache,log") {
			w.t.Fatalf("a part of the group: %v", err)
		}
		for _, tc := range []struct {
			to    string
			pause time.Duration // 0: as with --detach
		}{{"n2", 10 * time.Second}, {"", 10 * time.Second}, {"", 0}} {
			first, _ := w.state().FindContainer("app")
			for _, name := range group {
				wantCode(w.t, name+" to "+tc.to, migrate(name, tc.to, false, group...), codes.OK)
				time.Sleep(tc.pause)
			}
			w.settle(time.Minute)
			app, _ := w.state().FindContainer("app")
			for ct := range w.state().Containers().All() {
				if ct.Node != app.Node || ct.Node == first.Node || tc.to != "" && ct.Node != tc.to {
					w.t.Fatalf("%+v: %s is on %s, app went from %s to %s", tc, ct.Name, ct.Node, first.Node, app.Node)
				}
			}
		}

		app, _ := w.state().FindContainer("app")
		for name, a := range w.agents {
			if name != app.Node {
				a.do(func() { a.info.Capacity.MemoryBytes = 5 << 29 })
			}
		}
		w.settle(3 * time.Second)
		if err := migrate("app", "", false, group...); err == nil || !strings.Contains(err.Error(), "as a whole") {
			w.t.Errorf("with room for two of three: %v", err)
		}
	})
}
