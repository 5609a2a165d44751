package copies

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
)

// The agent dies after it has committed a volume and before the root. The next one first cleans up after an older attempt.
func TestHalfCommittedCopyKeepsItsVolumes(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s, err := Open(hostconfig.Config{DataDir: t.TempDir(), Log: slog.Default()})
	must(err)
	c := cluster.Container{CTID: "101", Epoch: 2, Spec: cluster.Spec{Volumes: []cluster.Volume{{Name: "data", Bytes: 1 << 20}}}}
	stage := s.StageDir(c.CTID, "7")
	must(s.Stage(RecordOf(c), stage))
	staged, live := s.Staged(c, stage), s.Volumes(c)
	for _, v := range staged {
		dir, err := v.Receive(t.Context())
		must(err)
		must(os.WriteFile(filepath.Join(dir, "file"), nil, 0o600))
	}
	must(os.Mkdir(s.VolumeDir(c.CTID), 0o700))
	must(live[1].Commit(t.Context(), staged[1]))

	must(s.Forget(c.CTID))
	must(s.Commit(t.Context(), c, staged))
	for _, v := range live {
		_, err := os.Stat(filepath.Join(v.Path, "file"))
		must(err)
	}
}
