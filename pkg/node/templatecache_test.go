package node_test

import (
	"context"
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
