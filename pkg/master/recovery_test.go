package master

import (
	"cmp"
	"encoding/json"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// ListStoredBackups implements the Node service.
func (a *agent) ListStoredBackups(_ *vzpb.NodeBackupsRequest, stream grpc.ServerStreamingServer[vzpb.BackupResponse]) (err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, b := range a.stored {
		raw, _ := json.Marshal(b)
		err = cmp.Or(err, stream.Send(&vzpb.BackupResponse{Json: raw}))
	}
	return err
}

// beginRecovery loses n1, and has n2 restore its container. The repository's newest backup is of an earlier container with that CTID.
func (w backupWorld) beginRecovery() (was cluster.Container) {
	was = w.container(w.ct["n1"])
	own := cluster.StoredBackup{BackupRef: cluster.BackupRef{ID: "aaaaaaaa", CTID: was.CTID, Taken: time.Now()}, Created: was.Created}
	other := cluster.StoredBackup{BackupRef: cluster.BackupRef{ID: "bbbbbbbb", CTID: was.CTID, Taken: time.Now().Add(time.Second)}}
	for _, a := range w.agents {
		a.do(func() { a.stored = []cluster.StoredBackup{own, other} })
	}
	req := &vzpb.RestoreStoredRequest{OpKey: w.opKey(), Repository: "r", Name: was.CTID, Replace: true, LostNode: "n1"}
	wantCode(w.t, "while its node is online", errOf(w.c.RestoreFromRepository(w.ctx, req)), codes.FailedPrecondition)
	w.stop("n1")
	w.settle(time.Minute)
	resp, err := w.c.PlanRecovery(w.ctx, &vzpb.PlanRecoveryRequest{Node: "n1"})
	w.must(resp, err)
	if s := decodeJSON[cluster.RecoveryPlan](w.t, resp.Json).Steps; len(s) != 1 || s[0].Backup.ID != own.ID || s[0].To != "n2" || s[0].Age < time.Minute {
		w.t.Fatalf("%+v", s)
	}
	w.must(w.c.RestoreFromRepository(w.ctx, req))
	w.must(w.c.RestoreFromRepository(w.ctx, req)) // with the same key
	w.ct["n2"] = was.CTID
	return was
}

func TestRecoveryFromBackup(t *testing.T) {
	for name, tc := range map[string]struct {
		then func(backupWorld)
		node string
	}{
		"succeeds":                 {func(w backupWorld) { w.reportTask("n2", &vzpb.TaskReport{ResultJson: []byte("{}")}) }, "n2"},
		"fails":                    {func(w backupWorld) { w.reportTask("n2", &vzpb.TaskReport{ResultJson: []byte(`{"error": "damaged"}`)}) }, "n1"},
		"loses its target":         {func(w backupWorld) { w.stop("n2") }, "n1"},
		"is overtaken by the host": {func(w backupWorld) { w.start(w.agents["n1"]) }, "n1"},
	} {
		t.Run(name, func(t *testing.T) {
			inBackupWorld(t, func(w backupWorld) {
				was := w.beginRecovery()
				tc.then(w)
				w.settle(time.Minute)
				c := w.container(was.CTID)
				if c.Node != tc.node || c.Task.Open || c.State != cluster.ContainerRunning || c.Epoch != was.Epoch+2 || c.Keeps("n1", was.Epoch) != (tc.node == "n2") {
					w.t.Errorf("%+v", c)
				}
			})
		})
	}
}
