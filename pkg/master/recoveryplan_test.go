package master

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// The node hears of none of the three orders, and so runs the container without its guard.
func TestUnheardOrdersPermitNoFailover(t *testing.T) {
	inWorld(t, 3, []string{"n1", "n2"}, func(w *world) {
		w.share()
		c, done := w.client(0)
		defer done()
		must := func(_ any, err error) {
			w.t.Helper()
			if err != nil {
				w.t.Fatal(err)
			}
		}
		must(c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "101", On: "n1", SpecJson: spec(func(s *cluster.Spec) { s.Storage = "nfs" })}))
		must(c.StartContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "101"}))
		w.settle(2 * time.Second)
		w.stop("n1")
		must(c.StopContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "101"}))
		must(c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "101", SpecJson: spec(withHA(0)), Fields: []string{cluster.FieldHA}}))
		must(c.StartContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "101"}))
		w.settle(time.Minute)
		if got := w.container("101"); got.Node != "n1" {
			w.t.Errorf("it runs on n1, and was given to %s", got.Node)
		}
		wantCode(w.t, "by hand", errOf(c.Failover(w.ctx, &vzpb.FailoverRequest{OpKey: w.opKey(), Name: "101"})), codes.FailedPrecondition)
	})
}

// loseWithBackup loses n1, whose container has a backup of a minute ago, and returns the plan's step for it.
func (w backupWorld) loseWithBackup(b cluster.StoredBackup) cluster.RecoveryStep {
	was := w.container(w.ct["n1"])
	b.BackupRef, b.Created, b.VolumesKnown = cluster.BackupRef{ID: "aaaaaaaa", CTID: was.CTID, Taken: time.Now()}, was.Created, true
	for _, a := range w.agents {
		a.do(func() { a.stored = []cluster.StoredBackup{b} })
	}
	w.stop("n1")
	w.settle(time.Minute)
	resp, err := w.c.PlanRecovery(w.ctx, &vzpb.PlanRecoveryRequest{Node: "n1"})
	w.must(resp, err)
	return decodeJSON[cluster.RecoveryPlan](w.t, resp.Json).Steps[0]
}

func TestPlanNamesTheVolumesThatABackupLacks(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		w.must(w.c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: w.ct["n1"], Fields: []string{cluster.FieldVolumes},
			SpecJson: spec(func(s *cluster.Spec) {
				s.Volumes = []cluster.Volume{{Name: "data", MountPoint: "/data", Bytes: 1 << 30}}
			})}))
		notes := fmt.Sprint(w.loseWithBackup(cluster.StoredBackup{Volumes: []string{"old"}}).Warnings)
		if !strings.Contains(notes, "data, which is created empty") || !strings.Contains(notes, "old is left out") {
			w.t.Error(notes)
		}
	})
}

// A backup with an exclusion is not preferred, but can be chosen. The replica is then kept, and in the way of the next one.
func TestPlanNamesANewerBackup(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		ctid := w.ct["n1"]
		for _, a := range w.agents {
			a.do(func() { a.info.Replicas, a.info.Features.Format = true, cluster.Format5 })
		}
		w.settle(2 * time.Second)
		w.must(w.c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: ctid, Fields: []string{cluster.FieldReplica},
			SpecJson: spec(func(s *cluster.Spec) { s.Replica = "old" })}))
		held := cluster.HeldReplica{CopyName: cluster.CopyName{CTID: ctid, Epoch: 1}, Complete: true, Age: 24 * time.Hour}
		w.agents["old"].do(func() {
			w.agents["old"].replicas, _ = json.Marshal(cluster.ReplicaReports{Held: []cluster.HeldReplica{held}})
		})
		step := w.loseWithBackup(cluster.StoredBackup{Excluded: []string{"/tmp/*"}})
		if step.Source != cluster.FromReplica || !strings.Contains(fmt.Sprint(step.Warnings), "backup:r/aaaaaaaa is newer") {
			w.t.Errorf("%+v", step)
		}

		w.must(w.c.RestoreFromRepository(w.ctx, &vzpb.RestoreStoredRequest{OpKey: w.opKey(), Repository: "r", Name: ctid, Replace: true, LostNode: "n1"}))
		w.ct["n2"] = ctid
		w.reportTask("n2", &vzpb.TaskReport{ResultJson: []byte("{}")})
		resp, err := w.c.Verify(w.ctx, &vzpb.VerifyRequest{})
		w.must(resp, err)
		if !slices.ContainsFunc(decodeJSON[[]cluster.Finding](w.t, resp.Json), func(f cluster.Finding) bool {
			return f.Code == "replica-unplaced" && strings.Contains(f.Do, "drop-kept "+ctid+" --node old")
		}) {
			w.t.Errorf("%s", resp.Json)
		}
	})
}
