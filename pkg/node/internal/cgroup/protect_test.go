package cgroup

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
)

func TestProtectAncestors(t *testing.T) {
	root := t.TempDir()
	put := func(dir, value string) {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o755); err != nil {
			t.Fatal(err)
		} else if err := os.WriteFile(filepath.Join(root, dir, lowFile), []byte(value+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	protect := func(bytes uint64, want string) {
		t.Helper()
		err := protectAncestors(root, "slice/ours", bytes)
		if got := fmt.Sprint(low(root+"/slice/ours"), low(root+"/slice"), low(root+"/slice/vm")); err != nil || got != want {
			t.Errorf("%d bytes: %s, not %s; %v", bytes, got, want, err)
		}
	}
	put("slice", "0")
	put("slice/ours", "0")
	put("slice/vm", "30")
	protect(100, "100 130 30")
	protect(50, "50 80 30")
	put("slice", "1000") // an administrator's
	protect(60, "60 1000 30")
	protect(2000, "2000 2030 30")
}
