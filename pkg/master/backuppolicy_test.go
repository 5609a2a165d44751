package master

import (
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestBackupPolicies(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		policy := func(r *vzpb.BackupPolicyRequest) error {
			r.OpKey, r.Repository = w.opKey(), "r"
			return errOf(w.c.SetBackupPolicy(w.ctx, r))
		}
		unset := func(node string, skip bool) error {
			return errOf(w.c.SetBackupSchedule(w.ctx, &vzpb.RepositoryRequest{OpKey: w.opKey(), Name: w.ct[node], Skip: skip}))
		}
		want := func(name, cron string) {
			w.t.Helper()
			if c, ok := w.state().FindContainer(name); !ok || c.Backups.Schedule != cron {
				w.t.Fatalf("%s has %+v, want %q", name, c.Backups, cron)
			}
		}
		for _, bad := range []string{"", "/", "/*", "[", "/a/../b", "/a/**", "a\nb"} {
			wantCode(w.t, bad, policy(&vzpb.BackupPolicyRequest{Schedule: "@daily", Exclude: []string{bad}}), codes.InvalidArgument)
		}
		w.schedule("old", "r")
		w.wantFinding("backup-missing", true)
		w.must(nil, policy(&vzpb.BackupPolicyRequest{Schedule: "@every 2m", Exclude: []string{"/tmp/*"}}))
		w.must(nil, policy(&vzpb.BackupPolicyRequest{Schedule: "@weekly", Pool: "db"}))
		w.wantFinding("backup-missing", false)
		want("on-old", "@every 1m")

		w.must(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			n, _ := tx.Nodes().Get("n2")
			n.Labels = map[string]string{cluster.PoolLabel: "db"}
			tx.Nodes().Put(n)
			return nil
		}))
		w.must(w.c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "new", SpecJson: spec(func(s *cluster.Spec) { s.Rules.Pool = "db" })}))
		want("new", "@weekly")
		w.must(nil, policy(&vzpb.BackupPolicyRequest{Pool: "db", Remove: true}))
		want("new", "@every 2m")

		wantCode(w.t, "deleting what is inherited", unset("n2", false), codes.FailedPrecondition)
		w.must(nil, unset("n2", true))
		w.settle(2 * time.Minute)
		if task := w.container(w.ct["n1"]).Task; !task.Open || len(task.Exclude.List()) != 1 || w.container(w.ct["n2"]).Task.Open {
			w.t.Fatalf("the skipped one is backed up, or the other's task is wrong: %+v", task)
		}
		w.must(nil, unset("n2", false))
		want("on-n2", "@every 2m")
		w.must(nil, policy(&vzpb.BackupPolicyRequest{Remove: true}))
		want("on-n1", "")
		want("on-old", "@every 1m")
	})
}
