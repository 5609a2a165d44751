package rootsync

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// A large file shrinks, the name by which it is sent goes during the round, and it grows again: what it had at its end is not there any more.
func TestShrinkingIsLeftForTheNextRound(t *testing.T) {
	needRoot(t)
	for name, sizes := range map[string]struct {
		budget      int64
		short, long int64
	}{
		"by many blocks": {hashBudget, 4096, 100_000},
		"within a block": {0, 1<<20 - 60_000, 1 << 20},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, t.TempDir())
			defer p.close()
			p.s.hashBudget = sizes.budget
			a, b := filepath.Join(p.src, "a"), filepath.Join(p.src, "b")
			mustWrite(t, a, strings.Repeat("x", 1<<20))
			must(t, os.Link(a, b))
			p.round(t, false)
			mustWrite(t, a, strings.Repeat("\x00", int(sizes.short)))
			// With one lane, the name is there for the content and gone for the size.
			p.lanes = []Lane{&pipe{r: p.r, onSend: func(*vzpb.TreeBatch) error { return os.RemoveAll(a) }}}
			p.round(t, false)
			must(t, os.Truncate(b, sizes.long))
			p.round(t, true)
			sameTrees(t, p)
		})
	}
}

// A file with two names changes, and the name by which it is sent moves away with its directory. The other name must not count as sent.
func TestLinkOfAFileThatWasLeft(t *testing.T) {
	needRoot(t)
	p := newPair(t, t.TempDir())
	defer p.close()
	dir := filepath.Join(p.src, "a")
	must(t, os.Mkdir(dir, 0o755))
	mustWrite(t, filepath.Join(dir, "file"), "content")
	must(t, os.Link(filepath.Join(dir, "file"), filepath.Join(p.src, "b")))
	p.round(t, false)
	must(t, os.Chmod(filepath.Join(p.src, "b"), 0o600))
	time.Sleep(racyWindow + 50*time.Millisecond)
	p.s.looked = func() { must(t, os.Rename(dir, filepath.Join(p.src, "c"))) }
	p.round(t, false)
	p.s.looked = nil
	p.round(t, true)
	sameTrees(t, p)
}
