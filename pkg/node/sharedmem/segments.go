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
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
)

// Segments are those of one container. Its methods are called one after the other; nil has none.
type Segments struct {
	all    map[uint64]*segment
	listen *net.UnixListener
	owner  int
}

type segment struct {
	f     *os.File // a memfd such as CRIU would make
	has   pagestore.Copy
	ready bool // it is complete
}

// Make makes a copy of every segment that the store has by now, charged to a memory cgroup and owned by a user of this host. command runs [Allocate]. An
// error leaves nothing behind. CRIU may want none of them, and make its own beside them: so there are none (nil) if twice as much is more than limit bytes, which
// the cgroup may have; 0 or less: it has no limit.
func Make(ctx context.Context, store *pagestore.Store, cgroup string, limit int64, owner int, command []string) (*Segments, error) {
	s := &Segments{all: map[uint64]*segment{}, owner: owner}
	ids := slices.DeleteFunc(store.Segments(), func(id uint64) bool { return id&memory.FileSegment != 0 || store.SegmentName(id) == "" })
	sum := uint64(0)
	for _, id := range ids {
		sum += store.SegmentBytes(id)
	}
	if limit > 0 && 2*sum > uint64(limit) {
		return nil, nil
	}
	for _, id := range ids {
		if err := s.make(ctx, store, id, cgroup, command); err != nil {
			s.Close()
			return nil, fmt.Errorf("make shared memory: %w", err)
		}
	}
	return s, nil
}

func (s *Segments) make(ctx context.Context, store *pagestore.Store, id uint64, cgroup string, command []string) error {
	f, err := newMemfd(store.SegmentName(id))
	if err != nil {
		return err
	}
	g := &segment{f: f}
	s.all[id] = g
	if err := f.Chown(s.owner, s.owner); err != nil {
		return err
	}
	var now pagestore.Copy
	if err := store.Update(space(id), &now, func([]pagestore.Change) error { return nil }); err != nil {
		return err
	}
	if err := Charge(ctx, []Part{{f, now.Pages.Runs()}}, cgroup, command); err != nil {
		return err
	}
	return store.Update(space(id), &g.has, g.write)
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
		var err error
		if c.Content == nil {
			err = g.punch(c.First, c.Pages)
		} else {
			_, err = g.f.WriteAt(c.Content, int64(c.First*memory.PageSize))
		}
		if err != nil {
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

// Complete brings everything up to date with the sealed store and the images of the frozen container. Segments that have come later are CRIU's.
func (s *Segments) Complete(store *pagestore.Store, images string) error {
	if s == nil {
		return nil
	}
	for id, g := range s.all {
		m, err := pagemap.Read(filepath.Join(images, fmt.Sprintf("pagemap-shmem-%d.img", id)))
		if errors.Is(err, fs.ErrNotExist) {
			continue // it has gone
		}
		if err == nil {
			err = store.Update(space(id), &g.has, g.write)
		}
		if err == nil {
			err = g.complete(m)
		}
		if err != nil {
			return fmt.Errorf("complete shared memory %d: %w", id, err)
		}
	}
	return nil
}

func (g *segment) complete(m pagemap.Map) error {
	for first, n := range g.has.Pages.Except(m.Pages()) {
		if err := g.punch(first, n); err != nil {
			return err
		}
	}
	g.ready = true
	return nil
}

// Serve answers a CRIU that restores from the images in dir.
func (s *Segments) Serve(dir string) error {
	if s == nil || len(s.all) == 0 {
		return nil
	}
	d, err := os.Open(dir) // the path of a socket may have 107 bytes
	if err != nil {
		return fmt.Errorf("serve shared memory: %w", err)
	}
	defer d.Close()
	at := fmt.Sprintf("/proc/self/fd/%d/%s", d.Fd(), criu.SegmentSocket)
	if s.listen, err = net.ListenUnix("unixpacket", &net.UnixAddr{Name: at, Net: "unixpacket"}); err != nil {
		return fmt.Errorf("serve shared memory: %w", err)
	}
	s.listen.SetUnlinkOnClose(false)            // it goes with the images
	if err := os.Chmod(at, 0o666); err != nil { // CRIU asks with the ids of the container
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
	if s.listen != nil {
		s.listen.Close()
	}
	for _, g := range s.all {
		g.f.Close()
	}
}
