package usage

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

func TestIdleRootIsNotWalkedAgain(t *testing.T) {
	var d diskMeter
	root := t.TempDir()
	inodes := func(cpu time.Duration) uint64 { return d.usage("101", root, false, uint64(cpu)).inodes }
	eventually(t, "the first walk", func() bool { return inodes(time.Second) == 1 })
	if err := os.WriteFile(filepath.Join(root, "new"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	f := d.m["101"]
	f.next = time.Now()
	d.put("101", f)
	inodes(time.Second + idleCPU/2)
	if now := d.usage("101", root, false, f.cpu); now != f {
		t.Errorf("a walk began: %+v", now)
	}
	eventually(t, "a walk after it has run", func() bool { return inodes(2*time.Second) == 2 })
}

// eventually waits for something that another process does.
func eventually(t *testing.T, what string, ok func() bool) {
	t.Helper()
	deadline := time.Now().Add(20 * time.Second)
	for !ok() {
		if time.Now().After(deadline) {
			t.Fatalf("%s: not within 20 s", what)
		}
		sys.Sleep(context.Background(), 5*time.Millisecond)
	}
}
