package node

import (
	"io"
	"io/fs"
	"log/slog"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/pkg/migrate"
)

type noArchives struct{ TaskRunner }

func (noArchives) OpenSnapshotFile(cluster.Container, string) (io.ReadCloser, int64, error) {
	return nil, 0, fs.ErrNotExist
}

func TestMigrationOmitsNoArchive(t *testing.T) {
	a := &Agent{log: slog.New(slog.DiscardHandler), rt: optional{tasks: noArchives{}}}
	a.cfg.Identity = identitytest.Node("n1")
	a.cfg.Dial = func(_ string, creds credentials.TransportCredentials, _ ...grpc.DialOption) (*grpc.ClientConn, error) {
		return grpc.NewClient("127.0.0.1:1", grpc.WithTransportCredentials(creds)) // it is never used
	}
	for advice, c := range map[string]cluster.Container{
		"snapshot delete 101 s1": {CTID: "101", Snapshots: []cluster.Snapshot{{ID: 1, Name: "s1"}}},
		"stop --force 101":       {CTID: "101", Suspended: cluster.Snapshot{ID: 2, Memory: true}},
	} {
		if err := a.sendSnapshots(t.Context(), c, migrate.Assignment{}, nil); err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("%v, want %q", err, advice)
		}
	}
}
