package cglimit

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestQuotaOfAnyAncestorCounts(t *testing.T) {
	mount := t.TempDir()
	for path, text := range map[string]string{"a": "2000 100000\n", "a/b": "max 100000\n", "c": "-1\n", "c/d": "3000\n"} {
		if err := errors.Join(os.MkdirAll(filepath.Join(mount, path), 0o700), os.WriteFile(filepath.Join(mount, path, "quota"), []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for path, want := range map[string]bool{"/a": true, "/a/b": true, "/a/b/without": true, "/c": false, "/c/d": false, "": false} {
		if got := hasQuotaBelow(mount, path, "quota", 3000); got != want {
			t.Errorf("%q: %v", path, got)
		}
	}
}
