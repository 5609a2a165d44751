package sharedmem

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
)

// Config says for which container segments are made.
type Config struct {
	Cgroup  string   // the directory of the memory cgroup that is charged
	Limit   int64    // of that, in bytes; 0 or less: none
	Owner   int      // of memfds, a user of this host
	Command []string // runs [Allocate]
	// Create makes an empty segment that is no memfd. discard, if not nil, removes what closing f would leave. Without Create there are only memfds.
	Create func(memory.Segment) (f *os.File, discard func(), err error)
	// Failed is told why a segment is left to the freeze. It may be nil.
	Failed func(error)
}

// Segments are those of one container. Its methods are called one after the other; nil has none.
type Segments struct {
	cfg    Config
	store  *pagestore.Store
	all    map[uint64]*segment
	failed map[memory.Segment]bool
	listen *net.UnixListener

	follower
}

type segment struct {
	about   memory.Segment
	f       *os.File
	discard func()
	has     pagestore.Copy // Only is the pages that are charged
	ordered memory.Pages   // and those that may be
	come    *memory.Pages  // into the store
	counted uint64         // its version then
	version uint64         // in the store, of what it has
	ready   bool           // a memfd that is complete
}

func newSegments(store *pagestore.Store, cfg Config) *Segments {
	return &Segments{cfg: cfg, store: store, all: map[uint64]*segment{}, failed: map[memory.Segment]bool{}}
}

// Make is [Follow] for the memfds that the store has by now, without the following. An error leaves nothing behind. There are none (nil) if they do not fit.
func Make(ctx context.Context, store *pagestore.Store, cgroup string, limit int64, owner int, command []string) (*Segments, error) {
	var failed error
	s := newSegments(store, Config{Cgroup: cgroup, Limit: limit, Owner: owner, Command: command, Failed: func(err error) { failed = err }})
	if !s.memfdsFit() {
		return nil, nil
	}
	s.cfg.Limit = 0 // nothing else is made beforehand
	err := s.catchUp(ctx, 1)
	if err := errors.Join(err, failed); err != nil {
		s.Close()
		return nil, fmt.Errorf("create shared memory: %w", err)
	}
	return s, nil
}

func (s *Segments) create(about memory.Segment) (g *segment, err error) {
	g = &segment{about: about, has: pagestore.Copy{Only: &memory.Pages{}}}
	if about.Kind != memory.MemfdSegment {
		g.f, g.discard, err = s.cfg.Create(about)
		return g, err
	}
	if g.f, err = newMemfd(s.store.SegmentName(about.ID)); err != nil {
		return nil, err
	}
	if err := g.f.Chown(s.cfg.Owner, s.cfg.Owner); err != nil {
		g.f.Close()
		return nil, err
	}
	return g, nil
}

func (s *Segments) drop(g *segment) {
	delete(s.all, g.about.ID)
	g.close()
}

func (g *segment) close() {
	if g.f.Close(); g.discard != nil {
		g.discard()
	}
}

func space(id uint64) memory.Space { return memory.Space{Shared: true, ID: id} }

// newMemfd makes one that can be sealed: where the container's could not, CRIU says so.
func newMemfd(name string) (*os.File, error) {
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err != nil {
		return nil, fmt.Errorf("memfd: %w", err)
	}
	return os.NewFile(uintptr(fd), "memfd"), nil
}

func (g *segment) write(changes []pagestore.Change) error {
	for _, c := range changes {
		if c.Content == nil { // a hole would lose its charge
			c.Content = make([]byte, c.Pages*memory.PageSize)
		}
		if _, err := g.f.WriteAt(c.Content, int64(c.First*memory.PageSize)); err != nil {
			return err
		}
	}
	return nil
}

// punch makes pages those that nobody has written to.
func (g *segment) punch(first, pages uint64) error {
	err := unix.Fallocate(int(g.f.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(first*memory.PageSize), int64(pages*memory.PageSize))
	return os.NewSyscallError("fallocate", err)
}

// update writes what has changed in the pages that are charged.
func (g *segment) update(store *pagestore.Store) error {
	version := store.SegmentVersion(g.about.ID)
	if version == g.version {
		return nil
	}
	g.version = version
	return store.Update(space(g.about.ID), &g.has, g.write)
}

// trim removes all but some pages.
func (g *segment) trim(keep *memory.Pages) error {
	for first, n := range g.ordered.Except(keep) {
		if err := g.punch(first, n); err != nil {
			return err
		}
	}
	return nil
}

// Take hands over a segment that is no memfd, up to date with the sealed store, if fits accepts it. It has no other pages than those asked for, and of these it
// still lacks missing. The caller sets its size. f is nil if there is no such segment.
func (s *Segments) Take(id uint64, pages *memory.Pages, fits func(memory.Segment) bool) (f *os.File, missing *memory.Pages) {
	if s == nil {
		return nil, pages
	}
	s.Stop()
	g := s.all[id]
	if g == nil || g.about.Kind == memory.MemfdSegment || !fits(g.about) {
		return nil, pages
	}
	if err := errors.Join(g.update(s.store), g.trim(pages)); err != nil {
		s.fail(g.about, err)
		return nil, pages
	}
	delete(s.all, id)
	return g.f, memory.PagesOf(pages.Except(g.has.Only))
}

// Complete brings the memfds up to date with the sealed store and the images of the frozen container, and frees all else that was not taken. Segments
// that have come later are CRIU's.
func (s *Segments) Complete(store *pagestore.Store, images string) error {
	if s == nil {
		return nil
	}
	s.Stop()
	for id, g := range s.all {
		m, err := pagemap.Read(filepath.Join(images, fmt.Sprintf("pagemap-shmem-%d.img", id)))
		if g.about.Kind != memory.MemfdSegment || errors.Is(err, fs.ErrNotExist) {
			s.drop(g)
			continue
		}
		if err == nil {
			err = s.complete(store, g, m.Pages())
		}
		if err != nil {
			return fmt.Errorf("complete shared memory %d: %w", id, err)
		}
	}
	return nil
}

func (s *Segments) complete(store *pagestore.Store, g *segment, pages *memory.Pages) error {
	missing := memory.PagesOf(pages.Except(g.has.Only))
	if missing.Len() > FewPages {
		if err := Charge(context.Background(), []Part{{g.f, missing.Runs()}}, s.cfg.Cgroup, s.cfg.Command); err != nil {
			return err
		}
	}
	g.charged(missing)
	err := errors.Join(g.update(store), g.trim(pages))
	g.ready = err == nil
	return err
}

// charged lets the next update write some more pages.
func (g *segment) charged(pages *memory.Pages) {
	for first, n := range pages.Runs() {
		g.has.Only.Add(first, n)
		g.version = 0
	}
}

// Serve answers a CRIU that restores from the images in dir.
func (s *Segments) Serve(dir string) error {
	if s == nil || len(s.all) == 0 {
		return nil
	}
	var err error
	if s.listen, err = criu.ListenAmongImages(dir, criu.SegmentSocket, 0o666); err != nil { // CRIU asks with the ids of the container
		return fmt.Errorf("serve shared memory: %w", err)
	}
	go func() {
		for {
			c, err := s.listen.AcceptUnix()
			if err != nil {
				return
			}
			s.answer(c)
			c.Close()
		}
	}()
	return nil
}

// answer hands out a segment, or no descriptor: then there is none.
func (s *Segments) answer(c *net.UnixConn) {
	var b [8]byte
	if n, err := c.Read(b[:]); err != nil || n != len(b) {
		return
	}
	var rights []byte
	if g := s.all[binary.NativeEndian.Uint64(b[:])]; g != nil && g.ready {
		rights = unix.UnixRights(int(g.f.Fd()))
	}
	_, _, _ = c.WriteMsgUnix([]byte{0}, rights, nil) // without an answer CRIU copies
}

// Close lets go of everything. What CRIU has been given stays the container's.
func (s *Segments) Close() {
	if s == nil {
		return
	}
	s.Stop()
	if s.listen != nil {
		s.listen.Close()
	}
	for _, g := range s.all {
		g.close()
	}
}
