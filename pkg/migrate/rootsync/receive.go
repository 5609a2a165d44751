package rootsync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/migrate/basis"
	"github.com/vzcluster/vzcluster/pkg/migrate/wire"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"
)

// Receiver applies a sender's batches below one directory. After a cut, when there was no room, when offered content has changed, or when a program ran,
// Resume goes on; every other error is final.
type Receiver struct {
	root int // below a private mount: nodev, nosuid, noexec
	room *room
	sums digests
	dirs directories

	keepInodes bool
	numbers    numbering
	reserve    reserve
	uncached   bool
	ids        fstree.IDRange
	privileged bool
	lent       *lentFiles // see Sender.Reflink

	// See Standby. Each may be nil.
	hashes *Hashes
	undo   *undo
	disk   func(bytes uint64) error

	mu       sync.Mutex
	changed  *sync.Cond
	applied  uint64          // all batches up to this number
	ahead    map[uint64]bool // and these
	err      error
	park     *parking
	basis    *basis.Library             // see Offer; nil: nothing
	times    map[*fstree.Path]time.Time // mtime of each directory as the source has it
	touched  map[*fstree.Path]struct{}  // directories whose mtime our own writing has moved in this round
	syncDirs map[*fstree.Path]struct{}  // directories that were changed since the last Sync
	files    []*fstree.Path             // regular files that were changed since the last Sync
	rest     bool                       // and so was something else, or there were too many
	cached   []*fstree.Path             // with uncached: all regular files that were changed since the last Sync
}

// NewReceiver empties the directory root, which must exist, and writes into it. Close it.
func NewReceiver(root string, limits Limits) (*Receiver, error) {
	r, err := openReceiver(root, limits)
	if err != nil {
		return nil, err
	}
	if err := fstree.Empty(r.root); err != nil {
		r.Close()
		return nil, fmt.Errorf("empty %s: %w", root, err)
	}
	return r, nil
}

func openReceiver(root string, limits Limits) (*Receiver, error) {
	fd, err := openStaging(root)
	if err != nil {
		return nil, err
	}
	r := &Receiver{root: fd, keepInodes: limits.OwnFileSystem, uncached: limits.Uncached, room: newRoom(fd, limits), ahead: map[uint64]bool{}, times: map[*fstree.Path]time.Time{}, touched: map[*fstree.Path]struct{}{}, syncDirs: map[*fstree.Path]struct{}{}}
	r.ids, r.privileged, r.dirs.index.Max = fstree.IDRange{Base: limits.IDBase, Count: limits.IDCount}, limits.Privileged, int(limits.Inodes)
	r.changed = sync.NewCond(&r.mu)
	if limits.OwnFileSystem {
		r.reserve = borrowReserve(fd)
	}
	return r, nil
}

// openStaging opens the directory through a mount of its own that nobody else sees: whatever is in it can't be run, give rights, or be a
// device as long as it is reached by this descriptor.
func openStaging(root string) (int, error) {
	dir, err := unix.Open(root, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, fmt.Errorf("open %s: %w", root, err)
	}
	tree, err := unix.OpenTree(dir, "", unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_EMPTY_PATH)
	if errors.Is(err, unix.EPERM) && unix.Geteuid() != 0 {
		return dir, nil // without rights over mounts there is nothing that a file could give
	}
	if err != nil {
		unix.Close(dir)
		return -1, fmt.Errorf("mount %s privately: %w", root, err)
	}
	defer unix.Close(dir)
	defer unix.Close(tree)
	attr := unix.MountAttr{Attr_set: unix.MOUNT_ATTR_NODEV | unix.MOUNT_ATTR_NOSUID | unix.MOUNT_ATTR_NOEXEC}
	if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &attr); err != nil {
		return -1, fmt.Errorf("mount %s privately: %w", root, err)
	}
	fd, err := unix.Openat(tree, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, fmt.Errorf("open %s: %w", root, err)
	}
	return fd, nil
}

// open opens one entry of the tree.
func (r *Receiver) open(path *fstree.Path, flags int) (int, error) {
	c := fstree.NewCursor(r.root)
	defer c.Close()
	return c.Open(path, flags)
}

// Close releases the tree. Nobody may be in Apply any more.
func (r *Receiver) Close() error {
	r.Fail(errors.New("the receiver is closed"))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.abandon()
	return errors.Join(r.park.close(), r.numbers.close(), r.reserve.set(), r.endOffer(), unix.Close(r.root))
}

// Sum names everything up to the first gap: what a sender would not send again after a cut.
func (r *Receiver) Sum() Sum {
	r.mu.Lock()
	applied := r.applied
	r.mu.Unlock()
	return r.sums.sum(applied)
}

// Resume forgets what was received behind a gap and returns the number up to which all batches are applied: where the sender goes on.
// Nobody may be in Apply any more.
func (r *Receiver) Resume() (applied uint64, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil && !NoRoom(r.err) && !errors.Is(r.err, basis.ErrChanged) && !errors.Is(r.err, unix.ETXTBSY) {
		return 0, r.err
	}
	if errors.Is(r.err, basis.ErrChanged) {
		err = r.endOffer()
	}
	r.err = nil
	clear(r.ahead)
	r.sums.truncate(r.applied)
	park := r.park
	r.park = nil
	return r.applied, errors.Join(err, park.close())
}

// Fail ends the round with err, as if a batch had caused it. The first error counts.
func (r *Receiver) Fail(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err == nil {
		r.err = err
	}
	r.changed.Broadcast()
}

// Err is what has ended the round; nil if nothing has.
func (r *Receiver) Err() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

// wait returns when all batches up to number are applied.
func (r *Receiver) wait(ctx context.Context, number uint64) error {
	stop := context.AfterFunc(ctx, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.changed.Broadcast()
	})
	defer stop()
	r.mu.Lock()
	defer r.mu.Unlock()
	for r.applied < number {
		if r.err != nil {
			return r.err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		r.changed.Wait()
	}
	return r.err
}

// Apply applies a batch as soon as those that must come before it have been. Batches of different lanes may be applied side by side; those
// of one lane come one after the other. The payload is the Receiver's from then on.
func (r *Receiver) Apply(ctx context.Context, b *vzpb.TreeBatch) error {
	err := r.apply(ctx, b)
	wire.Recycle(b.Payload)
	b.Payload = nil
	if err != nil && ctx.Err() == nil {
		r.Fail(err)
	}
	return err
}

func (r *Receiver) apply(ctx context.Context, b *vzpb.TreeBatch) error {
	r.mu.Lock()
	bad := b.Seq <= r.applied || r.ahead[b.Seq] || b.After >= b.Seq
	failed := r.err
	r.mu.Unlock()
	if failed != nil {
		return failed
	}
	if bad {
		return fmt.Errorf("batch %d after %d does not belong here", b.Seq, b.After)
	}
	if err := unpack(b); err != nil {
		return fmt.Errorf("batch %d: %w", b.Seq, err)
	}
	payload := b.Payload
	var entries vzpb.TreeEntries
	if err := proto.Unmarshal(payload[b.DataSize:], &entries); err != nil {
		return fmt.Errorf("batch %d: %w", b.Seq, err)
	}
	if len(entries.Entries) > maxEntries {
		return fmt.Errorf("batch %d: %d entries", b.Seq, len(entries.Entries))
	}
	if err := r.wait(ctx, max(b.After, b.Seq-min(b.Seq, maxAhead))); err != nil {
		return err
	}
	if err := r.prepare(b, entries.Entries); err != nil {
		return err
	}
	a := r.applier(payload[:b.DataSize])
	defer a.close()
	for _, e := range entries.Entries {
		data := a.data
		if err := r.undo.withRoom(func() error { a.data = data; return a.entry(e) }); err != nil {
			return fmt.Errorf("receive %w", err)
		}
	}
	if len(a.data) > 0 {
		return fmt.Errorf("batch %d: %d bytes that belong to nothing", b.Seq, len(a.data))
	}
	r.sums.set(b.Seq, payload)
	r.done(b.Seq, a)
	return nil
}

const (
	// maxAhead is how many batches a lane may be ahead of the first gap: it then waits for the slower ones. What is behind the gap is sent again
	// after a cut.
	maxAhead   = 128
	maxEntries = 1 << 16 // in one
)

func (r *Receiver) done(seq uint64, a *applier) {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.Copy(r.touched, a.touched)
	maps.Copy(r.times, a.times)
	if r.rest = r.rest || a.rest || len(r.files)+len(a.files) > fewFiles; !r.rest {
		r.files = append(r.files, a.files...)
	}
	if r.uncached {
		r.cached = append(r.cached, a.files...)
	}
	r.ahead[seq] = true
	for r.ahead[r.applied+1] {
		r.applied++
		delete(r.ahead, r.applied)
	}
	r.changed.Broadcast()
}

var decoders = sync.Pool{New: func() any {
	// One that is used by one goroutine at a time needs no goroutines of its own.
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(8<<20), zstd.WithDecodeAllCapLimit(true))
	if err != nil {
		panic(err) // the options are constants
	}
	return d
}}

// unpack decompresses the payload. What was announced is bounded, and nothing is decompressed far beyond it.
func unpack(b *vzpb.TreeBatch) error {
	if b.Size > maxPayload || b.DataSize > b.Size {
		return fmt.Errorf("%d bytes, %d of them content", b.Size, b.DataSize)
	}
	switch b.Compression {
	case vzpb.TreeCompression_TREE_COMPRESSION_NONE:
	case vzpb.TreeCompression_TREE_COMPRESSION_ZSTD:
		d := decoders.Get().(*zstd.Decoder)
		defer decoders.Put(d)
		payload, err := d.DecodeAll(b.Payload, wire.Buffer(int(b.Size))[:0])
		if err != nil {
			return fmt.Errorf("decompress: %w", err)
		}
		wire.Recycle(b.Payload)
		b.Payload = payload
	default:
		return fmt.Errorf("compression %d is not known", b.Compression)
	}
	if uint32(len(b.Payload)) != b.Size {
		return fmt.Errorf("%d bytes instead of %d", len(b.Payload), b.Size)
	}
	return nil
}

// EndRound waits until everything up to the batch last is applied, and closes the round: directories get the times of the source.
func (r *Receiver) EndRound(ctx context.Context, last uint64) error {
	if err := r.wait(ctx, last); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.applied != last {
		return fmt.Errorf("the round ends with batch %d, but %d came", last, r.applied)
	}
	park := r.park
	r.park = nil
	if err := park.close(); err != nil {
		return err
	}
	if err := r.undo.lighten(ctx); err != nil {
		return err
	}
	if err := r.protectMisplaced(); err != nil {
		return err
	}
	if err := r.undo.withRoom(r.renumber); err != nil {
		r.err = cmp.Or(r.err, err)
		return err
	}
	if r.undo != nil && r.undo.pinned {
		r.touched[nil] = struct{}{}
	}
	touched := slices.Collect(maps.Keys(r.touched))
	fstree.SortPaths(touched)
	c := fstree.NewCursor(r.root)
	defer c.Close()
	for _, path := range touched {
		mtime, ok := r.times[path]
		if !ok {
			continue
		}
		fd, err := c.To(path)
		if err == nil {
			err = fstree.File{FD: fd}.SetMtime(mtime)
		}
		if ignoreGone(err) != nil { // else it was removed after it was written into
			return fmt.Errorf("times of %v: %w", path, err)
		}
	}
	if r.rest = r.rest || len(r.touched) > fewFiles; !r.rest {
		maps.Copy(r.syncDirs, r.touched)
	}
	clear(r.touched)
	return r.endOffer()
}

// fewFiles are made durable one by one. Beyond that the whole file system is: that can take long when others write to it, too.
const fewFiles = 64

// Sync makes the tree durable. Call it after a round.
func (r *Receiver) Sync(ctx context.Context) error {
	if err := r.sync(ctx); err != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.rest = true // the next call no longer knows which files are left
		return err
	}
	return r.dropCache()
}

func (r *Receiver) sync(ctx context.Context) error {
	r.mu.Lock()
	files, rest, dirs := r.files, r.rest, r.syncDirs
	r.files, r.rest, r.syncDirs = nil, false, map[*fstree.Path]struct{}{}
	r.mu.Unlock()
	if rest {
		if err := unix.Syncfs(r.root); err != nil {
			return fmt.Errorf("syncfs: %w", err)
		}
		return nil
	}
	for path := range dirs {
		files = append(files, path)
	}
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(16) // they share the journal's commits
	for _, path := range files {
		g.Go(func() error { return r.syncFile(gctx, path) })
	}
	return g.Wait()
}

func (r *Receiver) syncFile(ctx context.Context, path *fstree.Path) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	fd, err := r.open(path, unix.O_RDONLY)
	if fstree.Gone(err) {
		return nil // removed since: its directory is synced
	}
	if err != nil {
		return fmt.Errorf("sync %v: %w", path, err)
	}
	defer unix.Close(fd)
	if err := unix.Fsync(fd); err != nil {
		return fmt.Errorf("sync %v: %w", path, err)
	}
	return nil
}
