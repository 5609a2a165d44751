package container

import (
	"os"
	"path/filepath"
	"testing"
	"time"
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
