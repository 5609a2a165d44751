package node_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/inventory"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/nodetest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func TestRemovedTemplateIsDeleted(t *testing.T) {
	inWorld(t, func(w *world) {
		dir := t.TempDir()
		l := newLeader(w, "m1:7700")
		w.serve("n9:7710", func(s *grpc.Server) { vzpb.RegisterNodeServer(s, &peer{content: "abc"}) })
		w.agent("n1", dir, nodetest.New("n1", dir), "m1:7700")
		for _, names := range [][]string{{"a", "b"}, {"b"}, nil} {
			l.set(func(d *vzpb.Directive) {
				d.Templates = nil
				for _, name := range names {
					d.Templates = append(d.Templates, &vzpb.TemplateWant{Name: name, Digest: digest, Size: 3, Peers: []string{"n9:7710"}})
				}
			})
			settle()
			files, _ := os.ReadDir(filepath.Join(dir, "vz", "template"))
			if want := min(len(names), 1); len(files) != want || len(l.last().Templates) != want {
				t.Errorf("with templates %v: files %v, reported %v", names, files, l.last().Templates)
			}
		}
	})
}

// fullDisk has all of the disk of a directory reserved.
type fullDisk struct {
	inventory.Keeper
	dir string
}

func (fullDisk) Usable() (uint64, error) { return 1, nil }

func (fullDisk) Records(func(cluster.CopyRole, string) bool) ([]cluster.CopyRecord, error) {
	return nil, nil
}

func (d fullDisk) Room(context.Context, uint64) (fstree.Room, error) {
	return fstree.Room{Disk: d.dir, Bytes: 1 << 62}, nil
}

func TestCreationFailsWithoutRoomForItsTemplate(t *testing.T) {
	inWorld(t, func(w *world) {
		dir := t.TempDir()
		l := newLeader(w, "m1:7700")
		w.serve("n9:7710", func(s *grpc.Server) { vzpb.RegisterNodeServer(s, &peer{content: "abc"}) })
		w.agent("n1", dir, struct {
			*nodetest.Runtime
			inventory.Provider
		}{nodetest.New("n1", dir), inventory.Provide(fullDisk{dir: dir})}, "m1:7700")
		l.set(func(d *vzpb.Directive) {
			d.Containers = []*vzpb.Assignment{assignment(cluster.Container{CTID: "101", Node: "n1", Epoch: 1, SpecGen: 1, State: cluster.ContainerCreating, Digest: digest}, false)}
			d.Templates = []*vzpb.TemplateWant{{Name: "t", Digest: digest, Size: 3, Peers: []string{"n9:7710"}}}
		})
		settle()
		if got := copyOf(l.last(), "101").String(); !strings.Contains(got, "the disk is full") || !strings.Contains(got, cluster.CodeNoRoom) {
			t.Errorf("reported: %s", got)
		}
	})
}

// An agent that was down learns only from the cluster's ID whether a template was removed meanwhile.
func TestUnlistedTemplateAfterAStart(t *testing.T) {
	for owner, prefix := range map[string]string{"now": "", "before": "forgotten-"} {
		inWorld(t, func(w *world) {
			dir := t.TempDir()
			for name, text := range map[string]string{"template/" + digest + ".tar": "abc", "lib/templates.cluster": owner} {
				file := filepath.Join(dir, "vz", name)
				if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(text), 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			l := newLeader(w, "m1:7700")
			direct := func(list ...*vzpb.TemplateWant) {
				l.set(func(d *vzpb.Directive) { d.ClusterId, d.Templates = "now", list })
				settle()
			}
			direct()
			w.agent("n1", dir, nodetest.New("n1", dir), "m1:7700")
			settle()
			templates := filepath.Join(dir, "vz", "template")
			if _, err := os.Stat(filepath.Join(templates, prefix+digest+".tar")); err != nil {
				t.Error(err)
			}
			if direct(&vzpb.TemplateWant{Name: "t", Digest: digest}); len(l.last().Templates) != 1 {
				t.Errorf("%s: listed again, and not reported", owner)
			}
			direct()
			if files, _ := os.ReadDir(templates); len(files) != 0 {
				t.Errorf("%s: removed, and there are %v", owner, files)
			}
		})
	}
}
