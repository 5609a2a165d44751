package master

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestChangeBesideALostGroup(t *testing.T) {
	withOperator(t, func(w *world, admin, _ vzpb.ClusterClient) {
		w.runningPrivileged(admin)
		w.succeeds(admin.CreateSecurityGroup(w.ctx, &vzpb.CreateSecurityGroupRequest{OpKey: w.opKey(), Name: "web", Rules: []string{"in tcp 80"}}))
		w.editPrivileged(func(c *cluster.Container) { c.Spec.Net.SecurityGroups = []string{"lost", "web"} })
		w.refusedFor("lack its security group lost", errOf(admin.SetSecurityGroup(w.ctx, &vzpb.SetSecurityGroupRequest{OpKey: w.opKey(), Name: "web", Clear: true})))
	})
}

func TestALostGroupKeepsItsContainerRunning(t *testing.T) {
	withOperator(t, func(w *world, admin, _ vzpb.ClusterClient) {
		w.runningPrivileged(admin)
		w.editPrivileged(func(c *cluster.Container) { c.Spec.Net.SecurityGroups = []string{"lost"} })
		const why = "lack its security group lost"
		w.refusedFor(why, errOf(admin.RestartContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "priv"})))
		w.refusedFor(why, errOf(admin.Migrate(w.ctx, &vzpb.MigrateRequest{OpKey: w.opKey(), Name: "priv", Mode: "restart", DryRun: true})))
		w.refusedFor(why, errOf(admin.SuspendContainer(w.ctx, &vzpb.TaskRequest{OpKey: w.opKey(), Name: "priv"})))
	})
}

func TestChangesWarnOfContainersWithUnknownRules(t *testing.T) {
	for name, lose := range map[string]func(*world){
		"a lost group": func(w *world) {
			w.editPrivileged(func(c *cluster.Container) { c.Spec.Net.SecurityGroups = []string{"lost"} })
		},
		"an orphan": func(w *world) {
			w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error { tx.Containers().Delete("101"); return nil }))
		},
	} {
		t.Run(name, func(t *testing.T) {
			withOperator(t, func(w *world, admin, _ vzpb.ClusterClient) {
				w.runningPrivileged(admin)
				w.succeeds(admin.CreateSecurityGroup(w.ctx, &vzpb.CreateSecurityGroupRequest{OpKey: w.opKey(), Name: "web"}))
				w.succeeds(admin.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "member", SpecJson: spec(func(*cluster.Spec) {})}))
				w.settle(2 * time.Second)
				w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error { // the test's nodes take no groups
					c, _ := tx.FindContainer("member")
					c.Spec.Net.SecurityGroups = []string{"web"}
					tx.Containers().Put(c)
					return nil
				}))
				lose(w)
				changed, err := admin.SetSecurityGroup(w.ctx, &vzpb.SetSecurityGroupRequest{OpKey: w.opKey(), Name: "web", Clear: true})
				if !strings.Contains(changed.GetWarning(), "former rules and members: 101") {
					t.Errorf("a change of rules: %v, %v", changed, err)
				}
				gone, err := admin.DestroyContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "member"})
				if !strings.Contains(strings.Join(gone.GetWarnings(), ""), "former rules and members: 101") {
					t.Errorf("the end of a member: %v, %v", gone, err)
				}
			})
		})
	}
}
