package node_test

import (
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/grpc"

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
