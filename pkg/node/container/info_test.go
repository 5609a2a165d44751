package container

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
)

// A host whose images would get onto a disk takes no part in live migrations, and says so to the masters.
func TestNoTmpfsNoLiveMigration(t *testing.T) {
	r := &Runtime{cfg: Config{DataDir: t.TempDir(), RunDir: "/proc"}, log: slog.Default()}
	var err error
	if r.roots, err = storage.Open(r.privateDir()); err != nil {
		t.Fatal(err)
	}
	info, err := r.Info(t.Context())
	if f := info.Features; err != nil || f.CRIU != "" || f.CRIUVersion != 0 || !strings.Contains(f.NotLive, "/proc is not on a tmpfs") {
		t.Errorf("%+v, %v", f, err)
	}
}
