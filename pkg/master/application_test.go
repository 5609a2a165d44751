package master

import (
	"cmp"
	"context"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func withApplication(t *testing.T, f func(w *world, admin, operator vzpb.ClusterClient)) {
	withOperator(t, func(w *world, admin, operator vzpb.ClusterClient) {
		app := spec(func(s *cluster.Spec) { s.Application, s.Env = true, []string{`PASSWORD=a "hush"], \`, "EMPTY="} })
		w.refusedFor("too old for --application", errOf(operator.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "db", On: "n1", SpecJson: app})))
		for _, a := range w.agents {
			a.do(func() { a.info.Features.Format = cluster.Format6 })
		}
		w.settle(2 * time.Second)
		w.succeeds(operator.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: "made", Name: "db", On: "n1", SpecJson: app, Start: true}))
		w.succeeds(operator.CreateBatch(w.ctx, &vzpb.CreateBatchRequest{OpKey: w.opKey(), Name: "many", Count: 2, SpecJson: app}))
		w.settle(5 * time.Second)
		f(w, admin, operator)
	})
}

// firstAnswer calls a method with a request that names what there is. It returns nothing if that is refused.
func (w *world) firstAnswer(c vzpb.ClusterClient, name string, fields map[string]any) []byte {
	ctx, cancel := context.WithTimeout(w.ctx, 3*time.Second)
	defer cancel()
	method := reflect.ValueOf(c).MethodByName(name)
	req := reflect.New(method.Type().In(1).Elem())
	m := req.Interface().(proto.Message).ProtoReflect()
	for name, v := range fields {
		if f := m.Descriptor().Fields().ByName(protoreflect.Name(name)); f != nil && reflect.TypeOf(f.Default().Interface()) == reflect.TypeOf(v) {
			m.Set(f, protoreflect.ValueOf(v))
		}
	}
	out := method.Call([]reflect.Value{reflect.ValueOf(ctx), req})
	if recv := out[0]; out[1].IsNil() && recv.MethodByName("Recv").IsValid() {
		out = recv.MethodByName("Recv").Call(nil)
	}
	if !out[1].IsNil() {
		return nil
	}
	raw, _ := proto.Marshal(out[0].Interface().(proto.Message))
	return raw
}

func TestViewersGetNoValuesOfVariables(t *testing.T) {
	rules, err := auth.Table()
	if err != nil {
		t.Fatal(err)
	}
	withApplication(t, func(w *world, admin, operator vzpb.ClusterClient) {
		w.succeeds(nil, w.edit(operator, cluster.FieldEnv, "TOKEN=hush"))
		w.succeeds(operator.CreateContainerSnapshot(w.ctx, &vzpb.ContainerSnapshotRequest{OpKey: w.opKey(), Name: "db", Snapshot: "a"}))
		w.finishTaskOf("db", "")
		viewer, secret := w.join(admin, 0, "vera", cluster.RoleViewer), map[string]bool{}
		for _, r := range rules {
			if r.User != cluster.RoleViewer || r.Recorded() || !reflect.ValueOf(viewer).MethodByName(r.Name()).IsValid() {
				continue
			}
			for _, fields := range []map[string]any{nil, {"name": "db", "task": w.named("db").Task.ID, "id": "1", "op_key": "made"}} {
				if strings.Contains(string(w.firstAnswer(operator, r.Name(), fields)), "hush") {
					secret[r.Name()] = true
				}
				if answer := string(w.firstAnswer(viewer, r.Name(), fields)); strings.Contains(answer, "hush") {
					t.Errorf("%s: %s", r.Name(), answer)
				}
			}
		}
		if !secret["ListContainers"] || !secret["WatchContainer"] || !secret["WatchTask"] {
			t.Errorf("an operator gets the values only from %v", secret)
		}

		list, err := viewer.ListContainers(w.ctx, &vzpb.ListContainersRequest{Name: "db"})
		w.succeeds(nil, err)
		var c cluster.Container
		if err := json.Unmarshal(list.Containers[0].Json, &c); err != nil || strings.Join(c.Spec.Env, " ") != "PASSWORD EMPTY TOKEN" || c.Spec.Validate() == nil {
			t.Errorf("a viewer gets %q, which must not pass for the variables: %v", c.Spec.Env, err)
		}
		if answer := string(w.firstAnswer(viewer, "GetOperation", map[string]any{"op_key": "made"})); !strings.Contains(answer, `"hash":""`) {
			t.Errorf("a viewer can test a guess against %s", answer)
		}
	})
}

func TestRebuildOrders(t *testing.T) {
	withApplication(t, func(w *world, admin, operator vzpb.ClusterClient) {
		rebuild := func(template string) error {
			return errOf(operator.RebuildContainer(w.ctx, &vzpb.RebuildRequest{OpKey: w.opKey(), Name: "db", Template: template}))
		}
		setFormat := func(format int) {
			a := w.agents["n1"]
			a.do(func() { a.info.Features.Format = format })
			w.settle(2 * time.Second)
		}
		w.template("next")
		w.refusedFor(`"none": unknown`, rebuild("none"))
		setFormat(cluster.Format5)
		w.refusedFor("too old for a rebuild", rebuild("next"))
		setFormat(cluster.Format6)

		own := &vzpb.ContainerSnapshotRequest{OpKey: w.opKey(), Name: "db", Snapshot: cluster.UndoSnapshot}
		w.succeeds(operator.CreateContainerSnapshot(w.ctx, own))
		w.finishTaskOf("db", "")
		w.refusedFor("needs that name", rebuild("next"))
		own.OpKey = w.opKey()
		w.succeeds(operator.DeleteContainerSnapshot(w.ctx, own))

		before := w.named("db")
		w.succeeds(nil, rebuild("next"))
		w.refusedFor("rebuilt from it", errOf(operator.RemoveTemplate(w.ctx, &vzpb.RemoveTemplateRequest{OpKey: w.opKey(), Name: "next"})))
		w.finishTaskOf("db", "")
		if c := w.named("db"); c.Spec.Template != "next" || c.RunGen <= before.RunGen || c.State != cluster.ContainerRunning || c.Snapshots[0].Origin.Template != before.Spec.Template {
			t.Errorf("after its rebuild: %+v", c)
		}

		undo := func() error {
			return errOf(operator.RestoreContainerSnapshot(w.ctx, &vzpb.ContainerSnapshotRequest{OpKey: w.opKey(), Name: "db", Snapshot: cluster.UndoSnapshot, Undo: true}))
		}
		if w.succeeds(nil, undo()); !w.named("db").Task.Undo {
			t.Error("the node is not told to look for data")
		}
		w.finishTaskOf("db", "no")
		w.succeeds(operator.SuspendContainer(w.ctx, &vzpb.TaskRequest{OpKey: w.opKey(), Name: "db"}))
		w.endProcesses("db")
		w.finishTaskOf("db", "")
		w.refusedFor("it is suspended", undo())
		w.succeeds(operator.StopContainer(w.ctx, &vzpb.ContainerOpRequest{OpKey: w.opKey(), Name: "db", Force: true}))

		protect := spec(func(s *cluster.Spec) { s.Protect = true })
		w.succeeds(operator.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: "db", SpecJson: protect, Fields: []string{cluster.FieldProtect}}))
		w.refusedFor("protected", rebuild(""))
	})
}

// An operator must not choose what a privileged container runs.
func TestImageOfAnAdminsTemplate(t *testing.T) {
	withOperator(t, func(w *world, admin, operator vzpb.ClusterClient) {
		for i, step := range []struct {
			by          vzpb.ClusterClient
			image, want string // a user
		}{{operator, "otto", "otto"}, {admin, "", ""}, {operator, "otto", ""}, {admin, "ada", "ada"}, {operator, "otto", "ada"}, {admin, "", "ada"}} {
			h := &vzpb.ImportTemplateRequest_Header{OpKey: w.opKey(), Name: "app", Size: 1}
			if step.image != "" {
				h.ImageJson, _ = json.Marshal(cluster.Image{ID: "same", User: step.image})
			}
			stream, err := step.by.ImportTemplate(w.ctx)
			w.succeeds(nil, err)
			_ = stream.Send(&vzpb.ImportTemplateRequest{Part: &vzpb.ImportTemplateRequest_Header_{Header: h}})
			_ = stream.Send(&vzpb.ImportTemplateRequest{Part: &vzpb.ImportTemplateRequest_Data{Data: []byte("x")}})
			w.succeeds(stream.CloseAndRecv())
			if got, _ := w.state().Templates().Get("app"); cmp.Or(got.Image, &cluster.Image{}).User != step.want {
				t.Errorf("step %d: %+v, want the user %q", i, got.Image, step.want)
			}
		}
	})
}
