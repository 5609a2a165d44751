package lifecycle

import (
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/store/memlog"
)

// Another reconciler writes the node's record, so after a change of agent it may still describe the one before.
func TestUntoldExitIsJudgedByTheAgentThatReportsIt(t *testing.T) {
	st := store.New(memlog.New(1).Member(0)).View()
	for _, tc := range []struct {
		recorded, reporting int
		policy              cluster.RestartPolicy
		want                string
	}{
		{cluster.Format6, cluster.Format5, cluster.RestartNo, cluster.CodeExited},
		{cluster.Format6, cluster.Format5, cluster.RestartOnFailure, cluster.CodeNotRestarted},
		{cluster.Format5, cluster.Format6, cluster.RestartNo, cluster.CodeCrashed},
		{cluster.Format5, cluster.Format6, cluster.RestartOnFailure, ""}, // it waits for the monitor
	} {
		c := cluster.Container{CTID: "101", Node: "n1", Epoch: 1, RunGen: 9, State: cluster.ContainerRunning, Want: cluster.WantRunning, BootID: "b", Spec: cluster.Spec{Restart: tc.policy}}
		owner, r := cluster.Node{Name: "n1", State: cluster.NodeOnline, BootID: "b"}, reporting("b", held(cluster.CopyStopped, 1))
		owner.Info.Features.Format, r.Info.Features.Format = tc.recorded, tc.reporting
		if got := observeAll(st, c, owner, nil, r, adoptNow).c; got.State != cluster.ContainerStopped || got.Diagnostic.Code != tc.want {
			t.Errorf("%+v: it is %s with the code %q: %s", tc, got.State, got.Diagnostic.Code, got.Reason)
		}
	}
}
