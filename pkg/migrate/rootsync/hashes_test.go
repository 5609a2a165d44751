package rootsync

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// LargeBlocks uses up the budget for small ones.
func (s *Sender) LargeBlocks() { s.hashBudget = 0 }

// WatchAllBlocks is WatchBlocks for every file that is sent in parts.
func (s *Sender) WatchAllBlocks() { s.watchFrom = inlineMax + 1 }

// Verify reads each file that the cache claims to know.
func (h *Hashes) Verify(dir string) error {
	root, err := fstree.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	return fstree.Traverse(context.Background(), root, func(dir int, p *fstree.Path) (bool, error) {
		var st unix.Stat_t
		err := statAt(dir, p.Name())(&st)
		m := metaOf(&st)
		known := h.current(m)
		if err != nil || known == nil {
			return m.dir(), err
		}
		f, err := fstree.OpenFile(dir, p.Name(), m.mode)
		if err != nil {
			return false, err
		}
		defer f.Close()
		xattrs, err := new(fstree.Attributes).Read(f)
		read := &file{blockLog: known.blockLog, size: m.size, xattrs: hashXattrs(h.seed, encodeXattrs(xattrs))}
		if known.blockLog == 0 {
			err = errors.Join(err, read.hashWhole(h.seed, f.FD, m.size))
		} else {
			for _, x := range f.Extents(m.size) {
				err = errors.Join(err, read.hashBlocks(h.seed, f.FD, x.Offset, x.Offset+x.Length))
			}
		}
		if err == nil && known.sameAs(known, m.size) && !known.sameAs(read, m.size) {
			err = errors.New("the cache is wrong")
		}
		return false, err
	}, nil)
}

// kept is a pair whose target is a standby.
type kept struct {
	pair
	own, theirs *Hashes
	log         string
	listing     []*vzpb.TreeListing
}

func newKept(t testing.TB) *kept {
	p := &kept{pair: pair{src: t.TempDir(), dst: t.TempDir()}, own: NewHashes(1), theirs: NewHashes(1), log: filepath.Join(t.TempDir(), "log")}
	mustWrite(t, p.src+"/small", "small")
	mustWrite(t, p.src+"/large", string(bytes.Repeat([]byte("0123456789"), 1<<20)))
	p.connect(t)
	t.Cleanup(p.close)
	p.round(t, true)
	must(t, p.r.Commit(p.log))
	return p
}

func (p *kept) connect(t testing.TB) {
	if p.s != nil {
		age(p.s.index)
		p.own = p.s.Hashes(t.Context())
		p.close()
	}
	var err error
	p.s, err = NewSender(p.src, nil)
	must(t, err)
	p.s.UseHashes(p.own)
	p.r, err = OpenReceiver(p.dst, Limits{}, Standby{Hashes: p.theirs, Undo: p.log})
	must(t, err)
	p.listing, p.lanes = nil, []Lane{&pipe{r: p.r}}
	must(t, p.r.List(t.Context(), func(l *vzpb.TreeListing) error { p.listing = append(p.listing, l); return nil }))
	must(t, p.s.Listed(t.Context(), p.listing))
}

func TestNewConnectionReadsOnlyWhatChanged(t *testing.T) {
	p := newKept(t)
	if len(p.theirs.files) != 2 {
		t.Fatalf("the receiver knows %d files", len(p.theirs.files))
	}
	p.connect(t)
	if sent := p.round(t, true); sent.Compared != 1 || sent.Bytes != 0 {
		t.Errorf("nothing but the root has to be read: %+v", sent)
	}
	must(t, p.r.Commit(p.log))
	p.sh(t, "touch -r large ../time; printf x | dd of=large bs=1 seek=5000000 conv=notrunc; touch -r ../time large")
	p.connect(t)
	if sent := p.round(t, true); sent.Compared != 2 || sent.Bytes != 4096 {
		t.Errorf("one block has changed: %+v", sent)
	}
	sameTrees(t, &p.pair)
}

func TestRenamedFileIsNotLogged(t *testing.T) {
	p := newKept(t)
	before := describe(t, p.dst)
	p.sh(t, "mkdir d; mv large d/moved; echo more >>d/moved")
	p.round(t, true)
	if fi, err := os.Stat(p.log); err != nil || fi.Size() > 16<<10 {
		t.Errorf("log: %+v, %v", fi, err)
	}
	must(t, errors.Join(Rollback(t.Context(), p.dst, Limits{}, p.log), DiscardUndo(p.dst, p.log)))
	if after := describe(t, p.dst); !slices.Equal(before, after) {
		t.Errorf("before: %q\nafter: %q", before, after)
	}
}

// A crash may keep any part of the records that were not acted on yet.
func TestEveryPrefixOfALogRollsBack(t *testing.T) {
	p := newKept(t)
	p.sh(t, "mkdir -p d/e; echo f >d/e/f; ln d/e/f g; ln -s f d/link")
	p.round(t, true)
	must(t, p.r.Commit(p.log))
	before := describe(t, p.dst)
	must(t, p.r.prepare(&vzpb.TreeBatch{}, []*vzpb.TreeEntry{
		{Action: vzpb.TreeAction_TREE_ACTION_DELETE, Path: []byte("d")},
		{Action: vzpb.TreeAction_TREE_ACTION_FINISH, Path: []byte("small"), Size: 1, Extents: []uint64{0, 2}},
	}))
	must(t, p.r.undo.sync())
	log, err := os.ReadFile(p.log)
	must(t, err)
	for end := int64(0); end < int64(len(log)); {
		size, err := readRecord(bytes.NewReader(log[end:]), &vzpb.TreeUndo{})
		must(t, err)
		end += size
		mustWrite(t, p.log, string(log[:min(int(end)+recordHeader+1, len(log))]))
		must(t, Rollback(t.Context(), p.dst, Limits{}, p.log))
		if after := describe(t, p.dst); !slices.Equal(before, after) {
			t.Fatalf("%d bytes of the log\nbefore: %q\nafter: %q", end, before, after)
		}
	}
}

// A file that only the tracker has named must be compared, also when the first try is cut before its turn.
func TestNamedFileSurvivesACut(t *testing.T) {
	p, tracker := &pair{src: t.TempDir(), dst: t.TempDir()}, &list{}
	p.open(t, tracker)
	defer p.close()
	mustWrite(t, p.src+"/z", "old")
	p.round(t, false)
	mustWrite(t, p.src+"/z", "new")
	var st unix.Stat_t
	must(t, unix.Stat(p.src+"/z", &st))
	z := p.s.index.children["z"]
	z.meta, z.racy = metaOf(&st), false // as after a store to a mapping
	mustWrite(t, p.src+"/a", string(make2(1<<20, 1)))
	tracker.Names = []string{"a", "z"}
	if _, err := p.s.Round(t.Context(), []Lane{&pipe{onSend: func(*vzpb.TreeBatch) error { return errors.New("cut") }}}, false); err == nil {
		t.Fatal("no cut")
	}
	applied, err := p.r.Resume()
	must(t, err)
	p.s.Resume(applied)
	p.round(t, true)
	sameTrees(t, p)
}

func TestInterruptedSyncIsMadeUpFor(t *testing.T) {
	p := newKept(t)
	must(t, p.r.Sync(t.Context()))
	mustWrite(t, p.src+"/small", "changed")
	p.round(t, true)
	cut, cancel := context.WithCancel(t.Context())
	cancel()
	if err := p.r.Sync(cut); err == nil || !p.r.rest && len(p.r.files) == 0 {
		t.Errorf("after %v, the next sync has nothing to do", err)
	}
}

func FuzzListing(f *testing.F) {
	p := newKept(f)
	p.connect(f)
	seed, err := proto.Marshal(p.listing[0])
	must(f, err)
	f.Add(seed)
	f.Fuzz(func(t *testing.T, raw []byte) {
		_, _ = LoadHashes(bytes.NewReader(raw))
		var l vzpb.TreeListing
		if proto.Unmarshal(raw, &l) != nil {
			return
		}
		var stored bytes.Buffer
		must(t, writeRecord(&stored, &l))
		if _, err := LoadHashes(&stored); err == nil && len(l.Entries) > 0 {
			t.Error("a cache without its end was loaded")
		}
		if p.s.Listed(t.Context(), []*vzpb.TreeListing{&l}) == nil {
			_, err := p.s.Round(t.Context(), []Lane{nowhere{}}, true)
			must(t, err)
		}
	})
}

type nowhere struct{}

func (nowhere) Send(context.Context, *vzpb.TreeBatch) error { return nil }

func FuzzUndoLog(f *testing.F) {
	f.Add([]byte("\x08\x01\x42\x01a|\x08\x02\x10\x01\x18\x05\x22\x00|\x08\x03\x18\x05|\x08\x04\x10\x01\x18\x05"))
	f.Fuzz(func(t *testing.T, raw []byte) {
		log, err := os.Create(filepath.Join(t.TempDir(), "log"))
		must(t, err)
		defer log.Close()
		for part := range bytes.SplitSeq(raw, []byte("|")) {
			if rec := new(vzpb.TreeUndo); proto.Unmarshal(part, rec) == nil {
				must(t, writeRecord(log, rec))
			}
		}
		_, err = log.Seek(0, 0)
		must(t, err)
		b := &rollback{r: &Receiver{}, log: log, spots: []*fstree.Path{nil}, names: map[*fstree.Path]*former{}, objects: map[uint64]*former{}}
		_ = b.read()
		for path := range b.names {
			if !filepath.IsLocal(path.Text()) {
				t.Errorf("it would remove %v", path)
			}
		}
	})
}
