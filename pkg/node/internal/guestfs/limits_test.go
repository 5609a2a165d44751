package guestfs

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimits(t *testing.T) {
	// try looks at a root with so many files of that size.
	try := func(t *testing.T, files, size int64, sees func(*Root) bool) error {
		dir := t.TempDir()
		for i := range files {
			if err := os.WriteFile(fmt.Sprint(dir, "/", i), make([]byte, size), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return Within(dir, uint32(os.Getuid()), func(r *Root) error {
			if !sees(r) {
				return errors.New("not all is read")
			}
			return nil
		})
	}
	limittest.Try(t, "size of a network file that a node edits", func(t *testing.T, n int64) error {
		return try(t, 1, n, func(r *Root) bool { return len(r.Read("/0")) == int(n) })
	})
	limittest.Try(t, "entries of a directory of such files", func(t *testing.T, n int64) error {
		return try(t, n, 0, func(r *Root) bool { return len(r.Glob("/*")) == int(n) })
	})
	limittest.Try(t, "files that a node opens in one pass over a guest", func(t *testing.T, n int64) error {
		return try(t, 0, 0, func(r *Root) bool {
			for range n {
				r.began = threadCPU() // the machine may be slow
				r.Exists("/none")
			}
			return true
		})
	})
	limittest.Try(t, "data that it reads in that pass", func(t *testing.T, n int64) error {
		return try(t, 1, maxFile, func(r *Root) bool {
			for ; n > 0; n -= maxFile {
				r.began = threadCPU()
				r.Read("/0")
			}
			return true
		})
	})
	limittest.Measured(t, "CPU time of that pass", maxCPU)
}

func TestNothingChangesAfterTheBudget(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(dir+"/file", []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	err := Within(dir, uint32(os.Getuid()), func(r *Root) error {
		r.began -= maxCPU
		_ = r.Replace("/file", r.Read("/file")+"new", 0o600)
		r.Remove("/file")
		return nil
	})
	if text, _ := os.ReadFile(dir + "/file"); !errors.Is(err, ErrTooMuch) || string(text) != "old" {
		t.Errorf("%q, %v", text, err)
	}
}
