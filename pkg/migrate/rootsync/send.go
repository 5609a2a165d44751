package rootsync

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/internal/blockwatch"
	"github.com/vzcluster/vzcluster/pkg/migrate/internal/haste"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

const (
	inlineMax = 256 << 10 // larger files are sent in parts
	partSize  = 4 << 20   // of a large file, read by one worker
	fewItems  = 128       // rounds of so few entries
	fewBytes  = 2 << 20   // and so little content use one lane, in order: no waiting between its parts
)

// Sender sends a tree, round after round, and knows what the target has.
type Sender struct {
	root    int
	tracker Tracker
	seed    uint64
	index   *node
	names   map[inode]*node // all that are no directories; linked by next
	round   uint32
	sums    digests
	known   *known       // nil: nothing
	hashes  atomic.Int64 // in the index

	standby    bool // the target may log what it destroys
	keepInodes bool
	privileged bool
	hashBudget int64
	lent       *lentFiles // see Reflink
	watchFrom  int64      // see WatchBlocks; 0: no file is watched
	device     *blockwatch.Device

	evidence *evidence // of the last look
	doubted  []*node   // see review

	cache *Hashes // until the first look: see UseHashes
	// accounted: the index has all that the tracker has said.
	accounted bool
	// complete: a look at the whole tree has been delivered, so that the tracker's word is enough.
	complete    bool
	undelivered []place        // names that the last round could not send
	pending     []*fstree.Path // deletions that got lost with the connection

	mu      sync.Mutex
	seq     uint64 // of the last batch
	changed []change
	again   []*node

	meter  meter
	looked func() // for tests: between the look at the tree and the reading
}

// NewSender opens the tree at root, a directory of this host. tracker may be nil; it must have been made before the first round, and is
// closed with the Sender.
func NewSender(root string, tracker Tracker) (*Sender, error) {
	fd, err := unix.Open(root, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", root, err)
	}
	var seed [8]byte
	if _, err := rand.Read(seed[:]); err != nil {
		unix.Close(fd)
		return nil, err
	}
	return &Sender{
		root: fd, tracker: tracker, seed: binary.LittleEndian.Uint64(seed[:]), index: &node{}, names: map[inode]*node{}, hashBudget: hashBudget,
	}, nil
}

// Close releases the tree and its tracker.
func (s *Sender) Close() error {
	if s.lent != nil {
		s.lent.close()
	}
	s.device.Close()
	err := unix.Close(s.root)
	if s.tracker != nil {
		err = errors.Join(err, s.tracker.Close())
	}
	return err
}

// Sum names everything sent so far.
func (s *Sender) Sum() Sum { return s.sums.sum(math.MaxUint64) }

// Progress tells how far the round is.
func (s *Sender) Progress() Progress { return s.meter.progress() }

// Sent tells what one round sent.
type Sent struct {
	Files    uint64 // entries that changed, deletions included
	Bytes    uint64 // of content, before compression
	Reused   uint64 // bytes of content that the target had already, not in Bytes
	Left     uint64 // entries that changed while they were read, and wait for the next round
	Compared uint64 // entries that may have changed, and were read
	Last     uint64 // number of the last batch so far: the round is complete when it and all before it are applied
}

// item is an entry to be sent.
type item struct {
	n     *node
	link  *node   // of a hard link: the name that has the content
	parts []int64 // of a large file: where those begin that have data, here or at the target
	large bool    // a regular file that is sent in parts
	skip  bool    // the target has no directory for it: that could not be sent
	clone *clone  // see Capture
	wrote uint32  // atomic: of a large file: some of it was sent

	// See findUnchanged.
	unchanged []blockwatch.Range
	mark      *blockwatch.Mark
}

func (it *item) path() *fstree.Path { return it.n.path() }

// failed names the entry in an error.
func (it *item) failed(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("send %v: %w", it.path(), err)
}

// Round sends what has changed since the former round, over all lanes; it does not wait for the receiver. Entries that vanish or change
// meanwhile are left for the next round; with final (under the freeze) that is an error: nothing may change then.
// After an error the Sender can go on only by Resume.
func (s *Sender) Round(ctx context.Context, lanes []Lane, final bool) (Sent, error) {
	return s.send(ctx, &sending{s: s, final: final, lanes: lanes, shortcuts: fstree.Shortcuts{}})
}

func (s *Sender) send(ctx context.Context, r *sending) (Sent, error) {
	asking := ctx
	if r.final {
		asking = haste.With(ctx)
	}
	c, err := s.look(asking)
	if err != nil {
		return Sent{}, err
	}
	if s.looked != nil {
		s.looked()
	}
	s.changed = s.changed[:0]
	s.meter.begin(uint64(len(c.nodes)+len(c.deleted)), c.bytes)
	before, deleted := s.seq, uint64(len(s.pending)+len(c.deleted))
	if err = r.run(ctx, c); err == nil && r.captured != nil {
		r.captured()
		err = r.sendClones(ctx)
	}
	if err != nil {
		s.complete = false
		for _, n := range c.nodes {
			// One that only the tracker has named may not have been compared. One that was sent in this round has.
			n.racy = n.racy || n.seq != 0 && n.seq <= before
		}
		return Sent{}, err
	}
	s.complete, s.undelivered, s.known = true, s.undelivered[:0], nil
	again := s.again
	s.again = nil
	linked := map[inode]bool{}
	for _, n := range again {
		s.undelivered = append(s.undelivered, placeOf(n)) // of whatever has that name by then
		for o := s.names[n.meta.inode()]; o != nil && !linked[n.meta.inode()]; o = o.next {
			if o != n && o.seq != 0 { // a link counts as sent, though its file was not
				o.seq = 0
				s.undelivered = append(s.undelivered, placeOf(o))
			}
		}
		linked[n.meta.inode()] = true
	}
	return Sent{Files: r.files.Load() + deleted, Compared: uint64(len(c.nodes)), Left: uint64(len(again)), Bytes: r.bytes.Load(), Reused: r.reused.Load(), Last: s.seq}, nil
}

// Resume goes back to what the receiver has: all batches up to number applied. The next round sends what is missing.
func (s *Sender) Resume(applied uint64) {
	for _, c := range s.changed {
		switch {
		case c.seq <= applied:
		case c.deleted != nil:
			s.pending = append(s.pending, c.deleted)
		case c.file != nil:
			c.file.forget(c.from, c.to)
		}
	}
	s.index.walk(func(n *node) {
		if n.file != nil && (n.born == 0 || n.born > applied) {
			n.file, n.seq = nil, 0
		}
		if n.seq == 0 || n.seq > applied {
			n.seq = 0
			switch {
			case n.file == nil:
			case n.file.blockLog != 0:
				s.forgetLast(n.file)
			case n.file.brought == 0 || n.file.brought > applied: // else only its metadata got lost
				n.file.whole = unknown
			}
		}
	})
	s.changed = nil
	s.seq = applied
	s.sums.truncate(applied)
	s.complete = false
}

// sending is one round's work.
type sending struct {
	s         *Sender
	final     bool
	lanes     []Lane
	items     []item
	shortcuts fstree.Shortcuts // all are defined before the lanes begin

	// See Capture.
	scratch  string
	captured func()
	clones   []*clone

	files, bytes, reused atomic.Uint64
}

func (r *sending) run(ctx context.Context, c *changes) error {
	r.items = make([]item, 0, len(c.nodes))
	for _, n := range c.nodes {
		r.items = append(r.items, item{n: n})
	}
	fstree.Sort(r.items, (*item).path)
	if r.items = r.s.linkUp(r.items); len(r.items) > len(c.nodes) {
		fstree.Sort(r.items, (*item).path)
	}
	for i := range r.items {
		it := &r.items[i]
		r.startOver(it)
		it.large = r.s.lent == nil && it.n.meta.regular() && it.link == nil && (it.n.meta.size > inlineMax || it.n.file != nil && it.n.file.blockLog != 0)
	}

	serial := len(r.lanes) == 1 || len(r.items)+len(c.deleted) <= fewItems && c.bytes <= fewBytes
	first := &packer{s: r.s, lane: r.lanes[0], serial: true}
	if err := r.head(ctx, first, c); err != nil {
		return err
	}
	if serial {
		return r.inOrder(ctx, first)
	}
	if err := first.flush(ctx); err != nil {
		return err
	}
	if err := r.body(ctx, first.last); err != nil {
		return err
	}
	w := r.worker(first)
	defer w.close()
	if err := r.tail(ctx, w); err != nil {
		return err
	}
	return first.flush(ctx)
}

// inOrder sends body and tail over one lane.
func (r *sending) inOrder(ctx context.Context, p *packer) error {
	w := r.worker(p)
	defer w.close()
	for u := range r.units() {
		if err := w.unit(ctx, u); err != nil {
			return err
		}
	}
	if err := r.tail(ctx, w); err != nil {
		return err
	}
	return p.flush(ctx)
}

// body sends everything that can be applied in any order, over all lanes.
func (r *sending) body(ctx context.Context, after uint64) error {
	units := make(chan unit)
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		defer close(units)
		for u := range r.units() {
			select {
			case units <- u:
			case <-gctx.Done():
				return nil
			}
		}
		return nil
	})
	for _, lane := range r.lanes {
		g.Go(func() error {
			w := r.worker(&packer{s: r.s, lane: lane, after: after})
			defer w.close()
			for u := range units {
				if err := w.unit(gctx, u); err != nil {
					return err
				}
			}
			return w.p.flush(gctx)
		})
	}
	return g.Wait()
}

// linkUp finds, for each inode with several names, the one that has or gets the content; the others become links to it.
func (s *Sender) linkUp(items []item) []item {
	leaders := make(map[inode]*node)
	for i := range items {
		if m := &items[i].n.meta; !m.dir() && m.nlink > 1 && leaders[m.inode()] == nil {
			leaders[m.inode()] = s.leader(items[i].n)
		}
	}
	if len(leaders) == 0 {
		return items
	}
	listed := make(map[*node]bool)
	for i := range items {
		n := items[i].n
		if lead := leaders[n.meta.inode()]; lead != nil {
			listed[n] = true
			if lead != n {
				items[i].link = lead
			}
		}
	}
	for id, lead := range leaders {
		if !listed[lead] { // known to the target, and it did not look changed: it is compared all the same
			lead.same = lead.seq != 0 && !lead.racy
			items = append(items, item{n: lead})
		}
		if lead.meta.regular() {
			continue
		}
		for o := s.names[id]; o != nil; o = o.next { // anything but a regular file is made anew, and then it is another one
			if o != lead && !listed[o] {
				items = append(items, item{n: o, link: lead})
			}
		}
	}
	return items
}

// leader chooses among the names of n's inode: one that the target has, and if possible one that was just looked at.
func (s *Sender) leader(n *node) *node {
	for o := s.names[n.meta.inode()]; o != nil; o = o.next {
		if (o.file != nil) != (n.file != nil) {
			if o.file != nil {
				n = o
			}
		} else if o.round == s.round && n.round != s.round {
			n = o
		}
	}
	return n
}

// entry gives an entry its path.
func (r *sending) entry(path *fstree.Path, e *vzpb.TreeEntry) *vzpb.TreeEntry {
	base, text := path.Split()
	e.Base, e.Path = r.shortcuts[base], []byte(text)
	return e
}

// announce sends an entry of the head, after the shortcuts that its path needs. e may be nil.
func (r *sending) announce(ctx context.Context, p *packer, path *fstree.Path, e *vzpb.TreeEntry) error {
	add := func(path *fstree.Path, e *vzpb.TreeEntry) error {
		err := p.room(ctx, 0)
		p.add(r.entry(path, e))
		return err
	}
	err := r.shortcuts.Add(path, func(dir *fstree.Path) error {
		return add(dir, &vzpb.TreeEntry{Action: vzpb.TreeAction_TREE_ACTION_SHORTCUT, Shortcut: r.shortcuts[dir]})
	})
	if err != nil || e == nil {
		return err
	}
	return add(path, e)
}

// head sends what has to be done before anything else: shortcuts, names that go, directories, the beginning of large files.
func (r *sending) head(ctx context.Context, p *packer, c *changes) error {
	moved := r.moved(c.lost)
	gone := slices.Concat(r.s.pending, c.deleted)
	fstree.SortPaths(gone)
	r.s.pending = gone // until all are in batches, from which Resume takes them back
	for _, m := range slices.SortedFunc(maps.Values(moved), func(a, b move) int { return cmp.Compare(a.number, b.number) }) {
		if err := r.announce(ctx, p, m.path, &vzpb.TreeEntry{Action: vzpb.TreeAction_TREE_ACTION_PARK, Parked: m.number}); err != nil {
			return err
		}
		p.changed = append(p.changed, change{deleted: m.path})
	}
	for _, path := range gone {
		if err := r.announce(ctx, p, path, &vzpb.TreeEntry{Action: vzpb.TreeAction_TREE_ACTION_DELETE}); err != nil {
			return err
		}
		p.changed = append(p.changed, change{deleted: path})
	}
	r.s.pending = nil
	w := r.worker(p)
	defer w.close()
	for i := range r.items {
		it := &r.items[i]
		err := r.announce(ctx, p, it.path(), nil)
		switch {
		case err != nil:
		case it.n.parent != nil && it.n.parent.file == nil:
			it.skip = true
			err = r.left(it)
		case it.n.meta.dir():
			err = w.whole(ctx, it)
		default:
			if err = w.unpark(ctx, it, moved[it.n]); err == nil && it.large {
				err = w.begin(ctx, it)
			}
		}
		if err != nil {
			return it.failed(err)
		}
	}
	return nil
}

// tail sends what needs the rest: hard links, and the metadata of large files.
func (r *sending) tail(ctx context.Context, w *worker) error {
	for i := range r.items {
		it := &r.items[i]
		var err error
		switch {
		case it.skip:
		case it.link != nil:
			err = w.link(ctx, it)
		case it.large:
			err = w.finish(ctx, it)
		}
		if err != nil {
			return it.failed(err)
		}
	}
	return nil
}

// left notes an entry that could not be sent now: the next round has it. Under the freeze that is an error.
func (r *sending) left(it *item) error {
	if r.final {
		return errors.New("it changed under the freeze")
	}
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	it.n.seq = 0
	r.s.again = append(r.s.again, it.n)
	return nil
}
