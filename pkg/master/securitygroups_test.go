package master

import (
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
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
