package master

import (
	"errors"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestTemplatesAreFetchedOnDemand(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2", "n3", "n4", "n5"}, func(w *world, c vzpb.ClusterClient) {
		holders := func(want ...string) {
			t.Helper()
			w.settle(3 * time.Second)
			var got []string
			for _, a := range w.agents {
				a.do(func() {
					if slices.Contains(a.templates, "d-u") {
						got = append(got, a.name)
					}
				})
			}
			if slices.Sort(got); !slices.Equal(got, want) {
				t.Errorf("it is on %v, want %v", got, want)
			}
		}
		for _, a := range w.agents {
			if a.name == "n2" {
				a.do(func() { a.templates = append(a.templates, "d-u") })
			}
		}
		w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
			tx.Templates().Put(cluster.Template{Name: "u", Digest: "d-u", Size: 1})
			return nil
		}))
		holders("n1", "n2", "n3")
		_, err := c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: "web", On: "n5", SpecJson: spec(func(s *cluster.Spec) { s.Template = "u" })})
		wantCode(t, "create", err, codes.OK)
		holders("n1", "n2", "n3", "n5")
	})
}

func TestRemoveTemplate(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		web := w.running(c, "web", "n1")
		creating := func(state cluster.ContainerState) {
			w.succeeds(w.leader().store.Update(w.ctx, func(tx *store.Tx) error {
				tx.Containers().Put(cluster.Container{CTID: "900", Node: "elsewhere", State: state, Spec: cluster.Spec{Template: "t"}})
				return nil
			}))
		}
		remove := &vzpb.RemoveTemplateRequest{OpKey: w.opKey(), Name: "t"}
		creating(cluster.ContainerCreating)
		_, err := c.RemoveTemplate(w.ctx, remove)
		wantCode(t, "in use", err, codes.FailedPrecondition)
		creating(cluster.ContainerStopped)
		for range 2 { // the same key
			_, err = c.RemoveTemplate(w.ctx, remove)
			wantCode(t, "remove", err, codes.OK)
		}
		_, err = c.RemoveTemplate(w.ctx, &vzpb.RemoveTemplateRequest{OpKey: w.opKey(), Name: "t"})
		wantCode(t, "again", err, codes.NotFound)
		if w.settle(2 * time.Second); w.container(web).State != cluster.ContainerRunning {
			t.Errorf("its container is %s", w.container(web).State)
		}
	})
}

func TestNames(t *testing.T) {
	withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
		web := w.running(c, "web", "n1")
		create := func(ctid, alias string) error {
			_, err := c.CreateContainer(w.ctx, &vzpb.CreateContainerRequest{OpKey: w.opKey(), Name: ctid, Alias: alias, SpecJson: spec()})
			return err
		}
		rename := func(ctid, name string) error {
			_, err := c.SetContainer(w.ctx, &vzpb.SetContainerRequest{OpKey: w.opKey(), Name: ctid, Rename: name, SpecJson: []byte("{}")})
			return err
		}
		wantCode(t, "create with a taken name", create("200", "web"), codes.AlreadyExists)
		wantCode(t, "two names", create("a", "b"), codes.InvalidArgument)
		wantCode(t, "create", create("200", "db"), codes.OK)
		wantCode(t, "rename to a taken name", rename(web, "db"), codes.AlreadyExists)
		wantCode(t, "rename to a number", rename(web, "300"), codes.InvalidArgument)
		wantCode(t, "rename", rename(web, "www"), codes.OK)
		wantCode(t, "the old name is free", create("201", "web"), codes.OK)
		if a, b := w.container(web).Name, w.container("200").Name; a != "www" || b != "db" {
			t.Errorf("names %q and %q", a, b)
		}
	})
}

func TestTemplateGoesToANodeWithRoom(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
		w.running(c, "web", "n1")
		reserved := w.agents["n1"]
		reserved.do(func() { // so it reports last
			reserved.putTemplate = func(uint64, string) (*vzpb.PutTemplateResponse, error) { return nil, errors.New("no room") }
		})
		w.settle(time.Millisecond)
		w.importAs(c, "new", "content")
	})
}
