package rootsync_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"pgregory.net/rapid"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/migrate/fswatch"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/migrate/treetest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// side is a tree with its stored cache.
type side struct {
	dir   string
	cache bytes.Buffer
}

func (s *side) load(seed uint64) *rootsync.Hashes {
	if h, err := rootsync.LoadHashes(bytes.NewReader(s.cache.Bytes())); err == nil {
		return h
	}
	return rootsync.NewHashes(seed)
}

func (s *side) save(t *rapid.T, h *rootsync.Hashes) {
	if rapid.IntRange(0, 4).Draw(t, "cache is saved") > 0 {
		s.cache.Reset()
		must(t, h.Save(&s.cache))
	}
}

// standby is a pair of trees through many connections.
type standby struct {
	t        *rapid.T
	src, dst *side
	logs     string
	limits   rootsync.Limits
	commits  int
	swapped  bool
	base     treetest.Tree
	m        *treetest.Mutator
}

func (p *standby) log() string { return filepath.Join(p.logs, fmt.Sprint("log", p.commits)) }

func (p *standby) steps(label string) {
	for range rapid.IntRange(0, 12).Draw(p.t, label) {
		must(p.t, p.m.Step())
	}
}

// connect makes some rounds, and may be cut in any. It tells whether it ended with a commit.
func (p *standby) connect() (equal bool) {
	t := p.t
	w, err := fswatch.Start(p.src.dir, func() ([]int, error) { return []int{os.Getpid()}, nil })
	must(t, err)
	s, err := rootsync.NewSender(p.src.dir, w)
	must(t, err)
	defer s.Close()
	if p.limits.OwnFileSystem {
		s.KeepInodes()
		s.WatchAllBlocks()
	}
	if rapid.Bool().Draw(t, "large blocks") {
		s.LargeBlocks()
	}
	s.UseHashes(p.src.load(0))
	hashes := p.dst.load(s.Seed())
	r, err := rootsync.OpenReceiver(p.dst.dir, p.limits, rootsync.Standby{Hashes: hashes, Undo: p.log()})
	must(t, err)
	defer func() {
		must(t, r.Close())
		p.dst.save(t, hashes)
		own := s.Hashes(t.Context())
		p.src.save(t, own)
		must(t, own.Verify(p.src.dir))
	}()
	var listing []*vzpb.TreeListing
	must(t, r.List(t.Context(), func(l *vzpb.TreeListing) error { listing = append(listing, l); return nil }))
	must(t, s.Listed(t.Context(), listing))
	link := &link{}
	lanes := []rootsync.Lane{&cutLane{rootsync.Direct(r), link}, &cutLane{rootsync.Direct(r), link}}
	for range rapid.IntRange(1, 4).Draw(t, "rounds") {
		if rapid.Bool().Draw(t, "all is pinned") {
			r.PinAll()
		}
		p.steps("between")
		link.left.Store(int64(rapid.IntRange(-12, 3).Draw(t, "batches before a cut")))
		var sent rootsync.Sent
		var instant treetest.Tree
		if equal = false; rapid.Bool().Draw(t, "final") {
			instant, err = treetest.Read(p.src.dir)
			must(t, err)
			s.Looked(nil)
			sent, err = s.Capture(t.Context(), lanes, filepath.Dir(p.src.dir), func() {
				if equal = rapid.Bool().Draw(t, "stays still"); !equal {
					p.steps("after the thaw")
				}
			})
		} else {
			s.Looked(func() { p.steps("during") })
			sent, err = s.Round(t.Context(), lanes, false)
		}
		if errors.Is(err, errCut) {
			applied, err := r.Resume()
			must(t, err)
			s.Resume(applied)
			equal = false
			continue
		}
		must(t, err)
		must(t, r.EndRound(t.Context(), sent.Last))
		if a, b := s.Sum(), r.Sum(); a != b {
			t.Fatalf("sums differ: sent %+v, received %+v", a, b)
		}
		if instant != nil {
			p.commits++
			must(t, errors.Join(r.CheckInodes(), r.Commit(p.log())))
			for tries := 0; r.CheckInodes() != nil && tries < 3; tries++ {
				p.commits++
				must(t, errors.Join(r.EndRound(t.Context(), sent.Last), r.Commit(p.log())))
			}
			must(t, r.CheckInodes())
			p.base = instant
			p.isBase()
			must(t, hashes.Verify(p.dst.dir))
		}
	}
	return equal
}

func (p *standby) isBase() {
	p.t.Helper()
	now, err := treetest.Read(p.dst.dir)
	must(p.t, err)
	for name, e := range now {
		if p.swapped { // the former original may have zeros where its copy has holes
			e.Data = nil
			now[name] = e
		}
	}
	must(p.t, p.base.Compare(now, treetest.Options{Xattr: func(name string) bool { return fstree.Carried(name, false) }}))
}

func (p *standby) run() {
	t := p.t
	var err error
	must(t, treetest.Grow(treetest.Draw(t), p.src.dir, rapid.IntRange(0, 40).Draw(t, "before")))
	p.base, err = treetest.Read(p.dst.dir)
	must(t, err)
	mutate := func() {
		p.m, err = treetest.NewMutator(treetest.Draw(t), p.src.dir)
		must(t, err)
		p.m.HoldFiles()
	}
	mutate()
	defer func() { p.m.Close() }()
	for range rapid.IntRange(2, 4).Draw(t, "connections") {
		equal := p.connect()
		if _, err := os.Stat(p.log()); err == nil {
			for range rapid.IntRange(1, 2).Draw(t, "rollbacks") {
				must(t, rootsync.Rollback(t.Context(), p.dst.dir, p.limits, p.log()))
			}
			must(t, rootsync.DiscardUndo(p.dst.dir, p.log()))
		}
		p.isBase()
		must(t, p.dst.load(0).Verify(p.dst.dir))
		if equal && p.limits.OwnFileSystem {
			rootsync.SameInodes(t, p.src.dir, p.dst.dir)
		}
		if equal && rapid.Bool().Draw(t, "they change roles") {
			must(t, p.m.Close())
			p.src, p.dst = p.dst, p.src
			p.swapped = true
			p.base, err = treetest.Read(p.dst.dir)
			must(t, err)
			mutate()
		}
		p.steps("unwatched")
	}
}

// Whatever happens to the original and the connection, a standby is the tree of its last commit or can be rolled back to it, and no cache
// has a wrong hash.
func TestStandbyIsOneInstant(t *testing.T) {
	logs := rootsync.Image(t, "128")
	xfs := t.TempDir()
	const script = `cd "$0"; truncate -s 1G disk; mkfs.xfs -q disk; mkdir mnt; mount -o loop disk mnt; mkdir mnt/a`
	if out, err := exec.Command("sh", "-ec", script, xfs).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	t.Cleanup(func() { _ = exec.Command("umount", "-l", xfs+"/mnt").Run() })
	for name, dirs := range map[string][2]string{
		"images":   {rootsync.Image(t, "8192"), rootsync.Image(t, "8192")},
		"reflinks": {xfs + "/mnt/a", rootsync.Image(t, "8192")},
	} {
		t.Run(name, func(t *testing.T) {
			rapid.Check(t, func(t *rapid.T) {
				for _, dir := range append(dirs[:], logs) {
					r, err := rootsync.NewReceiver(dir, rootsync.Limits{}) // empties it
					must(t, err)
					must(t, r.Close())
				}
				p := &standby{t: t, src: &side{dir: dirs[0]}, dst: &side{dir: dirs[1]}, logs: logs, limits: rootsync.Limits{OwnFileSystem: name == "images"}}
				p.run()
			})
		})
	}
}
