package rootsync

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestUncachedLeavesOnlyPrograms(t *testing.T) {
	needRoot(t)
	p := newPair(t, Image(t, "8192"))
	defer p.close()
	p.r.uncached = true
	content := strings.Repeat("x", 1<<19)
	mustWrite(t, filepath.Join(p.src, "data"), content)
	mustWrite(t, filepath.Join(p.src, "library"), "\x7fELF"+content)
	p.round(t, true)
	must(t, p.r.Sync(t.Context()))
	for name, want := range map[string]bool{"data": false, "library": true} {
		f, err := os.Open(filepath.Join(p.dst, name))
		must(t, err)
		defer f.Close()
		_, err = unix.Preadv2(int(f.Fd()), [][]byte{make([]byte, 1)}, 1<<18, unix.RWF_NOWAIT)
		if cached := err == nil; cached != want {
			t.Errorf("%s: cached: %v (%v)", name, cached, err)
		}
	}
	sameTrees(t, p)
}
