package rootsync

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// replica is a standby of a tree that is nearly as large as its limit.
type replica struct {
	pair
	limits Limits
	log    string
}

func newReplica(t *testing.T, image bool, fill string) *replica {
	p := &replica{pair{src: Image(t, "4096"), dst: Image(t, "4096")}, Limits{Bytes: 20 << 20, OwnFileSystem: image}, filepath.Join(t.TempDir(), "log")}
	p.sh(t, fill)
	p.connect(t)
	t.Cleanup(p.close)
	p.round(t, true)
	p.commit(t)
	return p
}

func (p *replica) connect(t *testing.T) {
	if p.s != nil {
		p.close()
	}
	var err error
	p.s, err = NewSender(p.src, nil)
	must(t, err)
	p.s.keepInodes = p.limits.OwnFileSystem
	p.r, err = OpenReceiver(p.dst, p.limits, Standby{Hashes: NewHashes(1), Undo: p.log})
	must(t, err)
	var listing []*vzpb.TreeListing
	must(t, p.r.List(t.Context(), func(l *vzpb.TreeListing) error { listing = append(listing, l); return nil }))
	must(t, p.s.Listed(t.Context(), listing))
	p.lanes = []Lane{&pipe{r: p.r}}
}

func (p *replica) commit(t *testing.T) {
	must(t, errors.Join(p.r.CheckInodes(), p.r.Commit(p.log)))
	if p.r.CheckInodes() != nil {
		must(t, errors.Join(p.r.EndRound(t.Context(), p.r.Sum().Batches), p.r.Commit(p.log), p.r.CheckInodes()))
	}
	if sameTrees(t, &p.pair); p.limits.OwnFileSystem {
		SameInodes(t, p.src, p.dst)
	}
}

func (p *replica) rollsBackTo(t *testing.T, before []string) {
	t.Helper()
	for range 2 {
		must(t, Rollback(t.Context(), p.dst, p.limits, p.log))
	}
	must(t, DiscardUndo(p.dst, p.log))
	if after := describe(t, p.dst); !slices.Equal(before, after) {
		t.Fatalf("before: %.999q\nafter: %.999q", before, after)
	}
}

const (
	oneLarge  = "yes | head -c 12M >large"
	manySmall = "mkdir -p d/e; seq 9999999 | head -c 12M | split -b 32K - d/e/; ln d/e/aa d/link"
)

func TestRoundCostsWhatItAdds(t *testing.T) {
	for name, c := range map[string]struct {
		fill, change string
		adds         uint64
	}{
		"deleted file":         {oneLarge, "rm large", 0},
		"deleted tree":         {manySmall, "rm -r d", 0},
		"number for a file":    {oneLarge, "rm large; seq 99999 >new", 0},
		"number for a tree":    {oneLarge, "rm large; mkdir -p new/d; echo >new/d/f", 0},
		"emptied file":         {oneLarge, "echo new >large", 0},
		"replaced by a small":  {oneLarge, "echo >new; mv new large", 0},
		"replaced by as large": {oneLarge, "yes n | head -c 12M >new; rm large", 12 << 20},
		"renamed directory":    {manySmall, "mv d moved", 0},
	} {
		for layout, image := range map[string]bool{"dir": false, "image": true} {
			t.Run(name+"/"+layout, func(t *testing.T) {
				t.Parallel()
				p := newReplica(t, image, c.fill)
				before := describe(t, p.dst)
				p.sh(t, c.change)
				round := func(when string) {
					sent := p.round(t, true)
					log, err := os.Stat(p.log)
					if must(t, err); sent.Bytes > c.adds+1<<20 || log.Size() > 2<<20 {
						t.Errorf("%s: %d bytes were sent, and %d logged", when, sent.Bytes, log.Size())
					}
				}
				round("on the same connection")
				p.rollsBackTo(t, before)
				p.connect(t)
				round("on a new one")
				p.commit(t)
			})
		}
	}
}

func TestFullImageGivesUpItsPins(t *testing.T) {
	p := newReplica(t, true, oneLarge)
	var fs unix.Statfs_t
	filler, err := os.Create(p.dst + "/../filler")
	must(t, errors.Join(err, unix.Statfs(p.dst, &fs), exec.Command("touch", p.src+"/../filler").Run()))
	defer filler.Close()
	if err := unix.Fallocate(int(filler.Fd()), 0, 0, int64(fs.Bfree)*fs.Bsize); err != unix.ENOSPC {
		t.Fatalf("the image is not full: %v", err)
	}
	before := describe(t, p.dst)
	p.sh(t, "yes n | head -c 10M >new; rm large")
	p.round(t, true)
	p.rollsBackTo(t, before)
}

func TestRenumberingAfterACommitRollsBack(t *testing.T) {
	p := newReplica(t, true, oneLarge+"; cp large other; truncate -s 6M other")
	p.sh(t, "rm large other; mkdir new; seq 299999 >new/f; ln new/f g")
	p.round(t, true)
	if must(t, p.r.Commit(p.log)); p.r.CheckInodes() == nil {
		t.Fatal("nothing has waited for a pin's number")
	}
	must(t, p.r.EndRound(t.Context(), p.r.Sum().Batches))
	p.rollsBackTo(t, describe(t, p.src))
}
