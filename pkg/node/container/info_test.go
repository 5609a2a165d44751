package container

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/node/internal/checkpoint"
)

// A host whose images would get onto a disk takes no part in live migrations, and says so to the masters.
func TestNoTmpfsNoLiveMigration(t *testing.T) {
	r, cfg := newHost(t).r, Config{RunDir: "/proc", Log: slog.Default()}
	r.checkpoints = checkpoint.New(cfg, nil, nil)
	info, err := r.Info(t.Context())
	if f := info.Features; err != nil || f.CRIU != "" || f.CRIUVersion != 0 || !strings.Contains(f.NotLive, "/proc is not on a tmpfs") {
		t.Errorf("%+v, %v", f, err)
	}
}
