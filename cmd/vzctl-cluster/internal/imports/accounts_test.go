package imports

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimitOfAccounts(t *testing.T) {
	limittest.Try(t, "size of `--host-passwd` or `--host-group`", func(t *testing.T, n int64) error {
		file := filepath.Join(t.TempDir(), "passwd")
		if err := os.WriteFile(file, make([]byte, n), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := readAccounts(file)
		return err
	})
}
