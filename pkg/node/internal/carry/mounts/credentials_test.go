package mounts

import (
	"os"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimitOfCredentials(t *testing.T) {
	limittest.Try(t, "credentials of a systemd service", func(t *testing.T, n int64) error {
		const least = 512 // for the directory, and for a small file
		dir := t.TempDir()
		for name, size := range map[string]int64{"/large": n - 2*least, "/small": least} {
			if err := os.WriteFile(dir+name, make([]byte, size), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		_, err := readDirectory(dir, ".")
		return err
	})
}
