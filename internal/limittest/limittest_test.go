package limittest

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

func TestEveryLimitIsTried(t *testing.T) {
	untried := table(t)
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && (d.Name() == "node_modules" || d.Name() == ".git" || d.Name() == "bin") {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		source, err := os.ReadFile(path)
		if text := string(source); strings.Contains(text, `/internal/limittest"`) {
			for name := range untried {
				if strings.Contains(text, strconv.Quote(name)) {
					delete(untried, name)
				}
			}
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for name := range untried {
		t.Errorf("no test tries the limit %q of docs/limits.md", name)
	}
}

func TestMemoryIsCapped(t *testing.T) {
	Capped(t, func() {
		_, err := syscall.Mmap(-1, 0, memoryCap, syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_PRIVATE|syscall.MAP_ANON)
		if !errors.Is(err, syscall.ENOMEM) {
			t.Errorf("mapping as much as the cap: %v", err)
		}
	})
}
