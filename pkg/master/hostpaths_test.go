package master

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestSharedDirectoryOfAnOlderRelease(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		ctid := w.ct["n1"]
		has := func(node, id, options string) {
			a := w.agents[node]
			a.do(func() { a.info.Paths = []cluster.HostPath{{Path: "/nas", ID: id, Options: options}} })
			w.settle(2 * time.Second)
		}
		move := func(refusal string) {
			w.t.Helper()
			_, err := w.c.Migrate(w.ctx, &vzpb.MigrateRequest{OpKey: w.opKey(), Name: ctid, To: "n2", Mode: cluster.ModeRestart, DryRun: true})
			if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
				w.t.Errorf("%v, want %q", err, refusal)
			}
		}
		w.must(w.c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: ctid, SpecJson: []byte("{}"),
			Edits: []*vzpb.ListEdit{{Field: cluster.FieldBinds, Add: []string{"/nas:/media,shared"}}}}))
		move("")
		has("n1", "inode-2", "")
		has("n2", "inode-2", "noexec")
		move("other options")
		has("n2", "inode-9", "")
		move("not the same directory")
		w.wantFinding("host-path-elsewhere", true)
		has("n1", "inode-7", "")
		move("--bind-accept")
		w.wantFinding("host-path-missing", true)
		accept := &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: ctid, AcceptBinds: true}
		wantCode(w.t, "an operator accepts it", errOf(w.join(w.c, 0, "otto", cluster.RoleOperator).SetContainer(w.ctx, accept)), codes.PermissionDenied)

		// The directory may have died with the host, so its lack refuses no recovery.
		w.beginRecovery()
	})
}
