package master

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

var dataVolume = cluster.Volume{Name: "data", MountPoint: "/data", Bytes: 1 << 30}

// withVolumes has two agents of format 5, of which n2 reaches the storage nfs, and the running container db on n1 with dataVolume.
func withVolumes(t *testing.T, f func(w *world, admin, operator vzpb.ClusterClient)) {
	withOperator(t, func(w *world, admin, operator vzpb.ClusterClient) {
		for _, a := range w.agents {
			a.do(func() {
				if a.info.Features.Format = cluster.Format5; a.name == "n2" {
					a.info.Storage = []cluster.Storage{{Name: "nfs", ID: "1"}}
				}
			})
		}
		w.running(admin, "db", "n1")
		w.succeeds(nil, w.edit(operator, cluster.FieldVolumes, dataVolume.String()))
		f(w, admin, operator)
	})
}

// edit adds a value to a list of the container db, or removes one that begins with a minus.
func (w *world) edit(c vzpb.ClusterClient, field, value string) error {
	e := &vzpb.ListEdit{Field: field, Add: []string{value}}
	if gone, ok := strings.CutPrefix(value, "-"); ok {
		e.Add, e.Remove = nil, []string{gone}
	}
	defer w.settle(2 * time.Second)
	return errOf(c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "db", SpecJson: spec(), Edits: []*vzpb.ListEdit{e}}))
}

func (w *world) named(name string) cluster.Container {
	c, _ := w.state().FindContainer(name)
	return c
}

func (w *world) stopDB(c vzpb.ClusterClient) {
	w.succeeds(c.StopContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "db"}))
	w.settle(2 * time.Second)
}

// endProcesses has n1 report a container as stopped.
func (w *world) endProcesses(name string) {
	c, a := w.named(name), w.agents["n1"]
	a.do(func() {
		a.copies[slices.IndexFunc(a.copies, func(cp *vzpb.CopyReport) bool { return cp.Ctid == c.CTID })].State = string(cluster.CopyStopped)
	})
}

// finishTaskOf has n1 report the end of a container's task.
func (w *world) finishTaskOf(name, failure string) {
	c, a := w.named(name), w.agents["n1"]
	result, _ := json.Marshal(cluster.TaskResult{Error: failure})
	a.do(func() {
		a.tasks = slices.DeleteFunc(a.tasks, func(r *vzpb.TaskReport) bool { return r.Ctid == c.CTID })
		a.tasks = append(a.tasks, &vzpb.TaskReport{Ctid: c.CTID, Task: c.Task.ID, ResultJson: result})
	})
	w.settle(2 * time.Second)
}

func (w *world) refusedFor(words string, err error) {
	w.t.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		w.t.Errorf("got %v, want %q", err, words)
	}
}

func TestAttachmentChanges(t *testing.T) {
	withVolumes(t, func(w *world, admin, operator vzpb.ClusterClient) {
		w.succeeds(nil, w.edit(operator, cluster.FieldVolumes, "data,size=2G"))
		w.succeeds(nil, w.edit(operator, cluster.FieldDevices, "tun"))
		w.refusedFor("disk", w.edit(operator, cluster.FieldVolumes, "data,size=1T"))
		w.refusedFor("are fixed", w.edit(operator, cluster.FieldVolumes, "data,layout=image"))
		w.refusedFor("volume delete", errOf(admin.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "db", SpecJson: spec(), Fields: []string{cluster.FieldVolumes}})))
		w.succeeds(nil, w.edit(admin, cluster.FieldBinds, "/srv:/srv"))
		needStop := [][2]string{{cluster.FieldVolumes, "data,size=1G"}, {cluster.FieldVolumes, "data,mp=none"}, {cluster.FieldBinds, "-/srv"}, {cluster.FieldDevices, "-tun"}}
		for _, e := range needStop {
			w.refusedFor("is in use", w.edit(admin, e[0], e[1]))
		}
		w.stopDB(admin)
		for _, e := range needStop {
			w.succeeds(nil, w.edit(admin, e[0], e[1]))
		}
		before := w.named("db").Spec.Attachments()
		defer w.stall("n1", "apply")()
		w.succeeds(nil, w.edit(admin, cluster.FieldBinds, "/missing:/srv"))
		if c := w.named("db"); !c.Spec.Attachments().Equal(before) || c.AttachmentsBefore != nil || c.Reason != "no such directory" {
			w.t.Errorf("after its node has refused: %+v", c)
		}
	})
}

func TestOnlyAdminsAttachTheHost(t *testing.T) {
	withVolumes(t, func(w *world, _, operator vzpb.ClusterClient) {
		for what, body := range map[string][]byte{
			"bind":   spec(func(s *cluster.Spec) { s.Binds = []cluster.Bind{{Source: "/etc", MountPoint: "/x"}} }),
			"device": spec(func(s *cluster.Spec) { s.Devices = []string{"/dev/kvm"} }),
		} {
			for _, err := range []error{
				errOf(operator.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "new", SpecJson: body})),
				errOf(operator.CreateContainers(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "new", Count: 2, SpecJson: body})),
				errOf(operator.CreateBatch(w.ctx, &vzpb.CreateBatchRequest{OpKey: w.opKey(), Name: "new", Count: 2, SpecJson: body})),
				errOf(operator.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "db", SpecJson: body, Fields: []string{what + "s"}})),
				firstOf(operator.Clone(w.ctx, &vzpb.CloneRequest{OpKey: w.opKey(), Name: "db", Clones: []string{"new"}, SpecJson: body})),
				errOf(w.restore(operator, body)),
			} {
				wantCode(w.t, what, err, codes.PermissionDenied)
			}
		}
	})
}

func TestPinnedContainerStays(t *testing.T) {
	withVolumes(t, func(w *world, admin, _ vzpb.ClusterClient) {
		w.succeeds(nil, w.edit(admin, cluster.FieldBinds, "/srv:/srv"))
		for _, mode := range []string{cluster.ModeAuto, cluster.ModeRestart} {
			w.refusedFor("pins it to node n1", errOf(admin.Migrate(w.ctx, &vzpb.MigrateRequest{OpKey: w.opKey(), Name: "db", Mode: mode})))
		}
		checked, err := admin.CheckContainer(w.ctx, &vzpb.CheckContainerRequest{Name: "db"})
		if w.succeeds(nil, err); len(decodeJSON[cluster.Blockers](w.t, checked.Json).InAnyMode()) != 1 {
			w.t.Errorf("check: %s", checked.Json)
		}
		for policy, want := range map[string]cluster.MoveState{"restart": cluster.MoveBlocked, "stop": cluster.MovePending} {
			plan, err := admin.Evacuate(w.ctx, &vzpb.EvacuateRequest{OpKey: w.opKey(), Nodes: []string{"n1"}, DryRun: true, Options: &vzpb.MaintenanceOptions{Fallback: policy}})
			w.succeeds(nil, err)
			if mv := decodeJSON[cluster.MaintenanceStatus](w.t, plan.Json).Moves[0]; mv.State != want || mv.To != "" || !strings.Contains(mv.Reason, "bind mount of /srv") {
				w.t.Errorf("--fallback %s: %+v", policy, mv)
			}
		}
	})
}

func TestMigrateToAnotherStorage(t *testing.T) {
	withVolumes(t, func(w *world, admin, _ vzpb.ClusterClient) {
		migrate := func(to, storage string) error {
			defer w.settle(10 * time.Second)
			return errOf(admin.Migrate(w.ctx, &vzpb.MigrateRequest{OpKey: w.opKey(), Name: "db", To: to, Storage: storage}))
		}
		w.refusedFor("local already", migrate("n2", "local"))
		w.refusedFor("does not reach the storage ceph", migrate("n2", "ceph"))
		w.succeeds(nil, migrate("", "nfs"))
		if c := w.named("db"); c.Node != "n2" || !c.Spec.AllShared() {
			w.t.Fatalf("on %s with %+v", c.Node, c.Spec)
		}
		w.refusedFor("does not reach", migrate("n1", ""))
		w.succeeds(nil, migrate("n1", "local"))
		if c := w.named("db"); c.Node != "n1" || c.Spec.SharedStorage() != "" {
			w.t.Errorf("on %s with %+v", c.Node, c.Spec)
		}
	})
}

// The giver's volume is deleted only after the receiver's spec has it.
func TestVolumeMove(t *testing.T) {
	withVolumes(t, func(w *world, admin, _ vzpb.ClusterClient) {
		w.running(admin, "web", "n1")
		move := func() error {
			return errOf(admin.MoveVolume(w.ctx, &vzpb.MoveVolumeRequest{OpKey: w.opKey(), Name: "db", Volume: "data", To: "web"}))
		}
		expect := func(when string, giver, receiver int, lock cluster.TaskKind) {
			w.t.Helper()
			db, web := w.named("db"), w.named("web")
			if len(db.Spec.Volumes) != giver || len(web.Spec.Volumes) != receiver || db.Task.Open != (lock != "") || db.Task.Open && db.Task.Kind != lock {
				w.t.Fatalf("%s: the giver has %v and %+v, the receiver %v", when, db.Spec.Volumes, db.Task, web.Spec.Volumes)
			}
		}
		w.refusedFor("is in use", move())
		w.stopDB(admin)
		w.succeeds(nil, move())
		w.refusedFor("under way", errOf(admin.StartContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "db"})))
		w.succeeds(admin.CancelTask(w.ctx, &vzpb.TaskRequest{OpKey: w.opKey(), Name: "db"}))
		if w.settle(2 * time.Second); !w.named("web").Task.Cancel {
			w.t.Error("the receiver was not told of the cancellation")
		}
		w.finishTaskOf("web", cluster.TaskCancelled)
		expect("cancelled", 1, 0, "")

		w.succeeds(nil, move())
		w.stop("n1")
		w.settle(time.Minute)
		expect("node offline", 1, 0, cluster.TaskMoveVolume)
		w.start(w.agents["n1"])
		w.finishTaskOf("web", "")
		expect("copied", 1, 1, cluster.TaskDeleteVolume)
		w.finishTaskOf("db", "")
		expect("deleted", 0, 1, "")
	})
}

func TestProtect(t *testing.T) {
	withVolumes(t, func(w *world, admin, _ vzpb.ClusterClient) {
		protect := func(yes bool) {
			w.succeeds(admin.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "db", Fields: []string{cluster.FieldProtect},
				SpecJson: spec(func(s *cluster.Spec) { s.Protect = yes })}))
		}
		deleteVolume := func() error {
			return errOf(admin.DeleteVolume(w.ctx, &vzpb.DeleteVolumeRequest{OpKey: w.opKey(), Name: "db", Volume: "data"}))
		}
		protect(true)
		w.stopDB(admin)
		w.succeeds(admin.CreateContainerSnapshot(w.ctx, &vzpb.ContainerSnapshotRequest{OpKey: w.opKey(), Name: "db", Snapshot: "old"}))
		w.finishTaskOf("db", "")
		w.refusedFor("protected", errOf(admin.DestroyContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "db", Force: true})))
		w.refusedFor("protected", errOf(admin.RestoreContainerSnapshot(w.ctx, &vzpb.ContainerSnapshotRequest{OpKey: w.opKey(), Name: "db", Snapshot: "old"})))
		w.refusedFor("protected", deleteVolume())
		protect(false)
		w.refusedFor("snapshot old holds", deleteVolume())
		w.succeeds(admin.DestroyContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "db"}))
	})
}

// The node has finished each task before it hears of the cancellation.
func TestTaskThatWasCancelledTooLate(t *testing.T) {
	withVolumes(t, func(w *world, admin, _ vzpb.ClusterClient) {
		cancelTooLate := func(finished string) {
			w.stop("n1")
			w.settle(time.Minute)
			w.succeeds(admin.CancelTask(w.ctx, &vzpb.TaskRequest{OpKey: w.opKey(), Name: "db"}))
			if w.settle(5 * time.Second); w.named("db").Task.Open {
				w.t.Fatal("it is still locked")
			}
			w.start(w.agents["n1"])
			w.settle(5 * time.Second)
			w.finishTaskOf(finished, "")
		}
		w.running(admin, "web", "n1")
		w.succeeds(admin.SuspendContainer(w.ctx, &vzpb.TaskRequest{OpKey: w.opKey(), Name: "db"}))
		w.endProcesses("db")
		if cancelTooLate("db"); !w.named("db").IsSuspended() {
			w.t.Errorf("its memory is forgotten: %+v", w.named("db").Task)
		}
		w.succeeds(admin.StartContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "db"}))
		w.settle(2 * time.Second)
		w.stopDB(admin)
		w.succeeds(admin.MoveVolume(w.ctx, &vzpb.MoveVolumeRequest{OpKey: w.opKey(), Name: "db", Volume: "data", To: "web"}))
		if cancelTooLate("web"); len(w.named("web").Spec.Volumes) != 1 || w.named("db").Task.Kind != cluster.TaskDeleteVolume {
			w.t.Fatalf("the copy is forgotten: %+v", w.named("db").Task)
		}
		if cancelTooLate("db"); len(w.named("db").Spec.Volumes) != 0 {
			w.t.Errorf("it lists a deleted volume: %+v", w.named("db").Task)
		}
	})
}
