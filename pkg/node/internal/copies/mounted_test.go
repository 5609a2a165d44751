package copies

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/disktest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
)

func TestDiskIsMissedAfterPowerFailure(t *testing.T) {
	data, cut := disktest.Volatile(t)
	private := filepath.Join(data, "private")
	if err := errors.Join(os.Mkdir(private, 0o700), unix.Mount("disk", private, "tmpfs", 0, "")); err != nil {
		t.Fatal(err)
	}
	cfg := hostconfig.Config{DataDir: data, Log: slog.Default()}
	if _, err := Open(cfg); err != nil {
		t.Fatal(err)
	}
	cut()
	s, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.CheckDisk(); err == nil || !strings.Contains(err.Error(), "is not mounted") {
		t.Errorf("without the disk: %v", err)
	}
}
