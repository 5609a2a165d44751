package rootsync_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/migrate/basis"
	"github.com/vzcluster/vzcluster/pkg/migrate/fswatch"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/migrate/treetest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"pgregory.net/rapid"
)

// Whatever is done to a tree between and during the rounds, the last one makes the trees equal: when every round looks everywhere, and when
// rounds only look at what the kernel has named.
func TestTreesBecomeEqual(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root: owners, device nodes, fanotify")
	}
	base := t.TempDir()
	run := 0
	for name, tracked := range map[string]bool{"walked": false, "tracked": true} {
		t.Run(name, func(t *testing.T) {
			rapid.Check(t, func(t *rapid.T) {
				run++
				src, dst := filepath.Join(base, fmt.Sprint(run), "src"), filepath.Join(base, fmt.Sprint(run), "dst")
				defer os.RemoveAll(filepath.Dir(src))
				must(t, os.MkdirAll(src, 0o755))
				must(t, os.MkdirAll(dst, 0o755))
				roundsMakeEqual(t, src, dst, tracked, false, false)
			})
		})
	}
}

// On file systems of their own, the trees also get the same inode numbers.
func TestInodeNumbersBecomeEqual(t *testing.T) {
	src, dst := rootsync.Image(t, "8192"), rootsync.Image(t, "8192")
	rapid.Check(t, func(t *rapid.T) {
		entries, err := os.ReadDir(src)
		must(t, err)
		for _, e := range entries {
			must(t, os.RemoveAll(filepath.Join(src, e.Name())))
		}
		roundsMakeEqual(t, src, dst, rapid.Bool().Draw(t, "tracked"), true, false)
	})
}

func TestReflinkedTreesBecomeEqual(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root: mounts")
	}
	dir := t.TempDir()
	if out, err := exec.Command("sh", "-ec", `cd "$0"; truncate -s 1G disk; mkfs.xfs -q disk; mkdir mnt; mount -o loop disk mnt`, dir).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() { _ = exec.Command("umount", "-l", filepath.Join(dir, "mnt")).Run() })
	src, dst := filepath.Join(dir, "mnt/src"), filepath.Join(dir, "mnt/dst")
	rapid.Check(t, func(t *rapid.T) {
		must(t, errors.Join(os.RemoveAll(src), os.Mkdir(src, 0o755), os.MkdirAll(dst, 0o755)))
		roundsMakeEqual(t, src, dst, rapid.Bool().Draw(t, "tracked"), false, true)
	})
}

func must(t *rapid.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// link is cut after some batches: negative means never.
type link struct{ left atomic.Int64 }

type cutLane struct {
	rootsync.Lane
	link *link
}

var errCut = errors.New("cut")

func (l *cutLane) Send(ctx context.Context, b *vzpb.TreeBatch) error {
	if left := l.link.left.Load(); left == 0 || left > 0 && l.link.left.Add(-1) < 0 {
		l.link.left.Store(0)
		return errCut
	}
	return l.Lane.Send(ctx, b)
}

func roundsMakeEqual(t *rapid.T, src, dst string, tracked, keepInodes, reflink bool) {
	choices := treetest.Draw(t)
	must(t, treetest.Grow(choices, src, rapid.IntRange(0, 40).Draw(t, "before")))
	m, err := treetest.NewMutator(choices, src)
	must(t, err)
	defer m.Close()
	if tracked { // nothing else tells of stores to a mapping
		m.HoldFiles()
	}
	steps := func(label string) {
		for range rapid.IntRange(0, 12).Draw(t, label) {
			must(t, m.Step())
		}
	}
	var tracker rootsync.Tracker
	if tracked {
		w, err := fswatch.Start(src, func() ([]int, error) { return []int{os.Getpid()}, nil })
		must(t, err)
		tracker = w
	}
	s, err := rootsync.NewSender(src, tracker)
	must(t, err)
	defer s.Close()
	if keepInodes {
		s.KeepInodes()
	}
	r, err := rootsync.NewReceiver(dst, rootsync.Limits{OwnFileSystem: keepInodes})
	must(t, err)
	defer r.Close()
	if reflink && !s.Reflink(r) {
		t.Fatal("no reflinks")
	}
	if !reflink && rapid.Bool().Draw(t, "content is known") { // and changes, since it is the source's own
		l := basis.New()
		must(t, l.AddDir(t.Context(), src))
		r.Offer(l)
		s.Offered(r.Offered())
	}
	link := &link{}
	lanes := []rootsync.Lane{&cutLane{rootsync.Direct(r), link}, &cutLane{rootsync.Direct(r), link}}
	round := func(final bool) {
		if link.left.Store(int64(rapid.IntRange(-4, 4).Draw(t, "batches before a cut"))); reflink {
			link.left.Store(-1) // there is no connection
		}
		sent, err := s.Round(t.Context(), lanes, final)
		for errors.Is(err, errCut) || errors.Is(err, basis.ErrChanged) {
			var applied uint64
			applied, err = r.Resume()
			must(t, err)
			s.Resume(applied)
			s.Offered(r.Offered())
			link.left.Store(-1)
			sent, err = s.Round(t.Context(), lanes, final)
		}
		must(t, err)
		must(t, r.EndRound(t.Context(), sent.Last))
		must(t, r.Sync(t.Context()))
		if a, b := s.Sum(), r.Sum(); a != b {
			t.Fatalf("sums differ: sent %+v, received %+v", a, b)
		}
	}
	for range rapid.IntRange(1, 3).Draw(t, "rounds") {
		s.Looked(func() { steps("during") })
		round(false)
		steps("between")
	}
	s.Looked(nil)
	round(true)
	must(t, treetest.Compare(src, dst, treetest.Options{}))
	if keepInodes {
		must(t, r.CheckInodes())
		rootsync.SameInodes(t, src, dst)
	}
}
