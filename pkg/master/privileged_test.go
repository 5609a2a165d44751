package master

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/batch"
	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func privileged(s *cluster.Spec) { s.Privileged = true }

func errOf(_ any, err error) error { return err }

func firstOf[T any](stream grpc.ServerStreamingClient[T], err error) error {
	if err == nil {
		_, err = stream.Recv()
	}
	return err
}

// shell opens an exec, and returns when the command runs.
func (w *world) shell(c vzpb.ClusterClient, name string) (grpc.BidiStreamingClient[vzpb.ExecRequest, vzpb.ExecResponse], error) {
	stream, err := c.Exec(w.ctx)
	if err == nil {
		_ = stream.Send(&vzpb.ExecRequest{Part: &vzpb.ExecRequest_Start_{Start: &vzpb.ExecRequest_Start{Name: name, Argv: []string{"sh"}}}})
		_, err = stream.Recv()
	}
	return stream, err
}

// runningPrivileged makes the container priv on n1, with the snapshot old.
func (w *world) runningPrivileged(admin vzpb.ClusterClient) {
	w.succeeds(admin.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "priv", On: "n1", SpecJson: spec(privileged)}))
	w.succeeds(admin.StartContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "priv"}))
	w.settle(2 * time.Second)
	w.editPrivileged(func(c *cluster.Container) { c.Snapshots = []cluster.Snapshot{{ID: 1, Name: "old"}} })
}

func (w *world) editPrivileged(edit func(*cluster.Container)) (c cluster.Container) {
	w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
		c, _ = tx.FindContainer("priv")
		edit(&c)
		tx.Containers().Put(c)
		return nil
	}))
	return c
}

func (w *world) restoring() cluster.Container {
	return w.editPrivileged(func(c *cluster.Container) {
		c.OpenTask(cluster.Task{Kind: cluster.TaskRestoreSnapshot, Snapshot: "old"}, time.Now())
	})
}

// Every method with which an operator changes something is in one of these three lists.
var (
	// refusedOnPrivileged are calls about the container priv that need an admin.
	refusedOnPrivileged = map[string]func(w *world, c vzpb.ClusterClient) error{
		"CreateContainer": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "new", SpecJson: spec(privileged)}))
		},
		"CreateContainers": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.CreateContainers(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "new", Count: 2, SpecJson: spec(privileged)}))
		},
		"CreateBatch": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.CreateBatch(w.ctx, &vzpb.CreateBatchRequest{OpKey: w.opKey(), Name: "new", Count: 2, SpecJson: spec(privileged)}))
		},
		"RestoreBackup": func(w *world, c vzpb.ClusterClient) error { return errOf(w.restore(c, spec(privileged))) },
		"Clone": func(w *world, c vzpb.ClusterClient) error {
			return firstOf(c.Clone(w.ctx, &vzpb.CloneRequest{OpKey: w.opKey(), Name: "priv", Clones: []string{"new"}, SpecJson: spec()}))
		},
		"SetContainer": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "priv", Rename: "other", SpecJson: spec()}))
		},
		"DestroyContainer": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.DestroyContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "priv", Force: true}))
		},
		"Exec": func(w *world, c vzpb.ClusterClient) error { return errOf(w.shell(c, "priv")) },
		"CreateContainerSnapshot": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.CreateContainerSnapshot(w.ctx, &vzpb.ContainerSnapshotRequest{OpKey: w.opKey(), Name: "priv", Snapshot: "new"}))
		},
		"RestoreContainerSnapshot": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.RestoreContainerSnapshot(w.ctx, &vzpb.ContainerSnapshotRequest{OpKey: w.opKey(), Name: "priv", Snapshot: "old"}))
		},
		"RebuildContainer": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.RebuildContainer(w.ctx, &vzpb.RebuildRequest{OpKey: w.opKey(), Name: "priv"}))
		},
		"DeleteContainerSnapshot": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.DeleteContainerSnapshot(w.ctx, &vzpb.ContainerSnapshotRequest{OpKey: w.opKey(), Name: "priv", Snapshot: "old"}))
		},
		"Failover": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.Failover(w.ctx, &vzpb.FailoverRequest{OpKey: w.opKey(), Name: "priv"}))
		},
		"DropKept": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.DropKept(w.ctx, &vzpb.DropKeptRequest{OpKey: w.opKey(), Name: "priv"}))
		},
		"DeleteVolume": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.DeleteVolume(w.ctx, &vzpb.DeleteVolumeRequest{OpKey: w.opKey(), Name: "priv", Volume: "data"}))
		},
		"MoveVolume": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.MoveVolume(w.ctx, &vzpb.MoveVolumeRequest{OpKey: w.opKey(), Name: "priv", Volume: "data", To: "other"}))
		},
		"Backup": func(w *world, c vzpb.ClusterClient) error {
			return firstOf(c.Backup(w.ctx, &vzpb.TaskRequest{OpKey: w.opKey(), Name: "priv"}))
		},
		"BackupToRepository": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.BackupToRepository(w.ctx, &vzpb.RepositoryRequest{OpKey: w.opKey(), Name: "priv", Repository: "r"}))
		},
		"RestoreFromRepository": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.RestoreFromRepository(w.ctx, &vzpb.RestoreStoredRequest{OpKey: w.opKey(), Name: "priv", Repository: "r", Replace: true}))
		},
		"SetBackupSchedule": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.SetBackupSchedule(w.ctx, &vzpb.RepositoryRequest{OpKey: w.opKey(), Name: "priv"}))
		},
		"CreateSecurityGroup": func(w *world, c vzpb.ClusterClient) error {
			w.editPrivileged(func(c *cluster.Container) { c.Spec.Net.SecurityGroups = []string{"lost"} })
			return errOf(c.CreateSecurityGroup(w.ctx, &vzpb.CreateSecurityGroupRequest{OpKey: w.opKey(), Name: "lost"}))
		},
		"SetSecurityGroup": func(w *world, c vzpb.ClusterClient) error {
			w.store(1, func(tx *store.Tx, _ int64) {
				tx.Settings().Put(cluster.Setting{Name: record.GroupSetting("web"), SecurityGroup: &cluster.SecurityGroup{Name: "web"}})
			})
			w.editPrivileged(func(c *cluster.Container) { c.Spec.Net.SecurityGroups = []string{"web"} })
			return errOf(c.SetSecurityGroup(w.ctx, &vzpb.SetSecurityGroupRequest{OpKey: w.opKey(), Name: "web", Add: []string{"in any"}}))
		},
		"CancelJob": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.CancelJob(w.ctx, &vzpb.CancelJobRequest{OpKey: w.opKey(), Id: w.restoring().TaskJob()}))
		},
		"CancelTask": func(w *world, c vzpb.ClusterClient) error {
			w.restoring()
			return errOf(c.CancelTask(w.ctx, &vzpb.TaskRequest{OpKey: w.opKey(), Name: "priv"}))
		},
	}
	// allowedOnPrivileged decide only whether and where it runs.
	allowedOnPrivileged = map[string]func(w *world, c vzpb.ClusterClient) error{
		"RestartContainer": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.RestartContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "priv"}))
		},
		"StartContainer": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.StartContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "priv"}))
		},
		"StopContainer": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.StopContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "priv"}))
		},
		"SuspendContainer": func(w *world, c vzpb.ClusterClient) error {
			w.succeeds(c.SuspendContainer(w.ctx, &vzpb.TaskRequest{OpKey: w.opKey(), Name: "priv"}))
			return errOf(c.CancelTask(w.ctx, &vzpb.TaskRequest{OpKey: w.opKey(), Name: "priv"}))
		},
		"Migrate": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.Migrate(w.ctx, &vzpb.MigrateRequest{OpKey: w.opKey(), Name: "priv", To: "n2"}))
		},
		"RehearseMigration": func(w *world, c vzpb.ClusterClient) error {
			return errOf(c.RehearseMigration(w.ctx, &vzpb.MigrateRequest{OpKey: w.opKey(), Name: "priv", To: "n2"}))
		},
	}
	// notAboutOneContainer at most move containers. TestOperatorsTemplate covers the templates. Batches consist of other calls.
	notAboutOneContainer = []string{"CordonNode", "LabelNode", "Evacuate", "PrepareEvacuation", "RehearseEvacuation", "RestoreNode", "ControlMaintenance", "StartRolling", "ControlRolling",
		"Rebalance", "ProposeRebalance", "ControlPlan", "ImportTemplate", "RemoveTemplate", "RunBatch", "RecoverNode", "RemoveSecurityGroup"}
)

func (w *world) restore(c vzpb.ClusterClient, spec []byte) (*vzpb.ContainerResponse, error) {
	stream, err := c.RestoreBackup(w.ctx)
	if err != nil {
		return nil, err
	}
	_ = stream.Send(&vzpb.RestoreBackupRequest{Part: &vzpb.RestoreBackupRequest_Header_{Header: &vzpb.RestoreBackupRequest_Header{OpKey: w.opKey(), Name: "restored", SpecJson: spec}}})
	return stream.CloseAndRecv()
}

// withOperator has two nodes that carry out tasks.
func withOperator(t *testing.T, f func(w *world, admin, operator vzpb.ClusterClient)) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, admin vzpb.ClusterClient) {
		for _, a := range w.agents {
			a.do(func() { a.info.Tasks = true })
		}
		w.settle(2 * time.Second)
		f(w, admin, w.join(admin, 0, "otto", cluster.RoleOperator))
	})
}

func TestOperatorAndPrivilegedContainer(t *testing.T) {
	rules, err := auth.Table()
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range rules {
		if r.User != cluster.RoleOperator || !r.Recorded() || slices.Contains(notAboutOneContainer, r.Name()) {
			continue
		}
		t.Run(r.Name(), func(t *testing.T) {
			call, want := allowedOnPrivileged[r.Name()], codes.OK
			if call == nil {
				call, want = refusedOnPrivileged[r.Name()], codes.PermissionDenied
			}
			if call == nil {
				t.Fatal("decide whether an operator may do this to a privileged container, and add it to a list here and in docs/security.md")
			}
			withOperator(t, func(w *world, admin, operator vzpb.ClusterClient) {
				w.runningPrivileged(admin)
				operations := w.state().Operations().Len()
				wantCode(w.t, "an operator", call(w, operator), want)
				if want != codes.OK && w.state().Operations().Len() != operations {
					w.t.Error("something was stored")
				}
			})
		})
	}
}

func (w *world) importAs(c vzpb.ClusterClient, name, content string) {
	w.t.Helper()
	stream, err := c.ImportTemplate(w.ctx)
	w.succeeds(nil, err)
	_ = stream.Send(&vzpb.ImportTemplateRequest{Part: &vzpb.ImportTemplateRequest_Header_{Header: &vzpb.ImportTemplateRequest_Header{OpKey: w.opKey(), Name: name, Size: uint64(len(content))}}})
	_ = stream.Send(&vzpb.ImportTemplateRequest{Part: &vzpb.ImportTemplateRequest_Data{Data: []byte(content)}})
	w.succeeds(stream.CloseAndRecv())
}

func TestOperatorsTemplate(t *testing.T) {
	withOperator(t, func(w *world, admin, operator vzpb.ClusterClient) {
		base := func(s *cluster.Spec) { s.Template = "base" }
		create := func(edit ...func(*cluster.Spec)) error {
			return errOf(admin.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "c", DryRun: true, SpecJson: spec(edit...)}))
		}
		w.importAs(admin, "base", "the admin's")
		w.importAs(operator, "base", "the admin's")
		wantCode(w.t, "from an admin's", create(base, privileged), codes.OK)
		w.succeeds(operator.RemoveTemplate(w.ctx, &vzpb.RemoveTemplateRequest{OpKey: w.opKey(), Name: "base"}))
		w.importAs(operator, "base", "the operator's")
		wantCode(w.t, "from an operator's", create(base, privileged), codes.FailedPrecondition)
		wantCode(w.t, "a batch", errOf(admin.CreateBatch(w.ctx, &vzpb.CreateBatchRequest{OpKey: w.opKey(), Name: "b", Count: 2, SpecJson: spec(base, privileged)})), codes.FailedPrecondition)
		wantCode(w.t, "unprivileged", create(base), codes.OK)
		made, err := w.restore(admin, spec(base, privileged))
		if w.succeeds(made, err); decodeJSON[cluster.Container](w.t, made.Json).Digest != "" {
			w.t.Error("the migrations of a restored privileged container would build on an operator's template")
		}
		w.importAs(admin, "base", "the operator's")
		wantCode(w.t, "once an admin has imported the same", create(base, privileged), codes.OK)
	})
}

func TestNoPrivilegedCloneOfUnprivileged(t *testing.T) {
	withOperator(t, func(w *world, admin, _ vzpb.ClusterClient) {
		w.running(admin, "web", "n1")
		err := firstOf(admin.Clone(w.ctx, &vzpb.CloneRequest{OpKey: w.opKey(), Name: "web", Clones: []string{"root"}, SpecJson: spec(privileged)}))
		if status.Code(err) != codes.FailedPrecondition {
			w.t.Error(err)
		}
	})
}

// A batch has the role with which it was started, also if its user has a higher one.
func TestBatchGainsNoRights(t *testing.T) {
	withOperator(t, func(w *world, admin, operator vzpb.ClusterClient) {
		w.runningPrivileged(admin)
		denied := func() {
			w.t.Helper()
			w.settle(2 * time.Second)
			if b, _ := w.state().Batches().Get("1"); b.Items[0].Code != "DENIED" {
				w.t.Errorf("%+v", b)
			}
		}
		w.succeeds(operator.RunBatch(w.ctx, &vzpb.RunBatchRequest{OpKey: w.opKey(), Action: "backup", Names: []string{"priv"}, Backup: &vzpb.RepositoryRequest{Repository: "offsite"}}))
		denied()
		for user, role := range map[string]cluster.Role{"admin": cluster.RoleOperator, "otto": cluster.RoleAdmin, "removed": cluster.RoleAdmin} {
			w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
				b, _ := tx.Batches().Get("1")
				b.User, b.Role = user, role
				batch.Shift(&b, cluster.JobFailed, cluster.JobQueued)
				tx.Batches().Put(b)
				return nil
			}))
			denied()
		}
	})
}

func TestOperatorKeepsPrivilegedStorage(t *testing.T) {
	withOperator(t, func(w *world, admin, operator vzpb.ClusterClient) {
		w.runningPrivileged(admin)
		move := func(c vzpb.ClusterClient) error {
			return errOf(c.Migrate(w.ctx, &vzpb.MigrateRequest{OpKey: w.opKey(), Name: "priv", To: "n2", Storage: cluster.StorageLocal}))
		}
		wantCode(w.t, "an operator", move(operator), codes.PermissionDenied)
		wantCode(w.t, "an admin, who is told that it is there already", move(admin), codes.FailedPrecondition)
	})
}

// queuedBatch stores a batch whose order for c waits for ever.
func (w *world) queuedBatch(b cluster.Batch, c cluster.Container) cluster.Batch {
	b.Items = []cluster.BatchItem{{CTID: c.CTID, Created: c.Created, State: cluster.JobQueued}}
	b.Count, b.Changed = 1, time.Now() // without a state no controller runs it
	w.store(1, func(tx *store.Tx, _ int64) { tx.Batches().Put(b) })
	return b
}

func TestCancellingBatchOfPrivileged(t *testing.T) {
	orders := func(action string, role cluster.Role) cluster.Batch {
		return cluster.Batch{ID: "1", BatchOrders: cluster.BatchOrders{Action: action, Role: role}}
	}
	for name, c := range map[string]struct {
		batch cluster.Batch
		want  codes.Code
	}{
		"backups":               {orders(cluster.BatchBackup, cluster.RoleAdmin), codes.PermissionDenied},
		"a recovery":            {orders(cluster.BatchRecover, cluster.RoleAdmin), codes.PermissionDenied},
		"creations":             {cluster.Batch{ID: "1", Spec: cluster.Spec{Privileged: true}}, codes.PermissionDenied},
		"stops":                 {orders(cluster.BatchStop, cluster.RoleAdmin), codes.OK},
		"an operator's backups": {orders(cluster.BatchBackup, cluster.RoleOperator), codes.OK},
	} {
		t.Run(name, func(t *testing.T) {
			withOperator(t, func(w *world, admin, operator vzpb.ClusterClient) {
				w.runningPrivileged(admin)
				priv, _ := w.state().FindContainer("priv")
				w.queuedBatch(c.batch, priv)
				wantCode(w.t, "an operator", errOf(operator.CancelJob(w.ctx, &vzpb.CancelJobRequest{OpKey: w.opKey(), Id: "batch/1"})), c.want)
			})
		})
	}
}

// Every viewer can read a batch's key.
func TestKeysOfBatchAreItsOwn(t *testing.T) {
	withOperator(t, func(w *world, admin, operator vzpb.ClusterClient) {
		other := w.join(admin, 0, "other", cluster.RoleOperator)
		web := w.container(w.running(admin, "web", "n1"))
		b := cluster.Batch{ID: "1", BatchOrders: cluster.BatchOrders{Action: cluster.BatchStop, Key: "a.b", User: "otto", Role: cluster.RoleAdmin}}
		b = w.queuedBatch(b, web)
		key := b.KeyOf(b.Items[0])
		stop := func(c vzpb.ClusterClient, key string) error {
			return errOf(c.StopContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: key, Name: web.CTID}))
		}
		wantCode(w.t, "its user with a lower role", stop(operator, key), codes.AlreadyExists)
		b.Role = cluster.RoleOperator
		w.queuedBatch(b, web)
		wantCode(w.t, "another user", stop(other, key), codes.AlreadyExists)
		wantCode(w.t, "a similar key", stop(other, key+"0"), codes.OK)
		wantCode(w.t, "its user, whose older command line gives the orders itself", stop(operator, key), codes.OK)
		wantCode(w.t, "a replay", stop(other, key), codes.OK)
	})
}
