package audit

import (
	"fmt"
	"os"
	"slices"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

// filled writes a record after each size, to which it extends the newest file by a hole, and fails unless so many files remain.
func filled(t *testing.T, files int, sizes ...int64) error {
	dir := t.TempDir()
	l := open(t, dir)
	defer l.Close()
	write(t, l, 1)
	for _, l.size = range sizes {
		if err := os.Truncate(l.path, l.size); err != nil {
			t.Fatal(err)
		}
		write(t, l, 1)
	}
	if all, _ := list(dir); len(all) != files {
		return fmt.Errorf("%d files", len(all))
	}
	return nil
}

func TestLimitsOfFiles(t *testing.T) {
	const size = "size of a file of the audit log"
	limittest.Try(t, size, func(t *testing.T, n int64) error { return filled(t, 1, n-1) }) // the record begins with the nth byte
	limittest.Try(t, "files of the audit log", func(t *testing.T, n int64) error {
		return filled(t, int(n), slices.Repeat([]int64{limittest.Value(t, size)}, int(n-1))...)
	})
}
