package specflags

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimitOfTexts(t *testing.T) {
	limittest.Try(t, "size of a script or a file of keys", func(t *testing.T, n int64) error {
		file := filepath.Join(t.TempDir(), "keys")
		if err := os.WriteFile(file, bytes.Repeat([]byte("#"), int(n)), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := ReadText(file)
		return err
	})
}
