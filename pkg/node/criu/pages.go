package criu

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/checkpoint-restore/go-criu/v7/rpc"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// PageRun is pages of a dump that follow one another.
type PageRun struct {
	Shared       bool
	ID           uint64 // of the process in its container, or of the shared segment
	First, Pages uint64 // by number
	Lazy         bool   // CRIU can restore the process without them
}

// PageTaker takes the pages of a dump.
type PageTaker interface {
	// Take is given every run of pages that CRIU sends, in its order, and may read their content. CRIU waits for it.
	Take(r PageRun, content *PageContent) error
	// Hidden names the pages of a process, by its id in its container, or of a shared segment that CRIU was not shown, in ascending order. Every one of a
	// process can be restored lazily.
	Hidden(shared bool, id uint64) iter.Seq2[uint64, uint64]
}

// PageContent is the content of a run. What is not read is thrown away without being copied.
type PageContent struct {
	s    *pageServer
	left int // bytes
}

// Read fills p with what comes next. There has to be so much.
func (c *PageContent) Read(p []byte) error {
	if len(p) > c.left {
		return fmt.Errorf("read %d bytes of pages, there are %d: %w", len(p), c.left, io.ErrUnexpectedEOF)
	}
	c.left -= len(p)
	return c.s.read(p)
}

// Skip throws away so many bytes.
func (c *PageContent) Skip(bytes int) error {
	if bytes > c.left {
		return fmt.Errorf("skip %d bytes of pages, there are %d: %w", bytes, c.left, io.ErrUnexpectedEOF)
	}
	c.left -= bytes
	return c.s.skip(bytes)
}

const pageSize = 4096

// The protocol of CRIU's page server (criu/page-xfer.c), in the host's byte order, as it is since 4.2: command and flags (u32), padding,
// pages (u64), address (u64), id and kind (u64).
const (
	psHeader = 32

	psOpen       = 4 // answered with a byte: is there an earlier image?
	psPages      = 6
	psClose      = 0x1023 // answered with the status, four bytes
	psForceClose = 0x1024

	// All answers are zeros, so CRIU gets them beforehand and need not wait for any. It gets more of them in bulk, because
	// each write takes most of a kilobyte of the socket's buffer until it is read.
	psAnswers = 4 << 10

	psProcess, psShared = 1, 2
)

// pageSocket makes the socket between CRIU, which gets the returned end, and the page server.
func (w *Worker) pageSocket() (*os.File, error) {
	fds, err := unix.Socketpair(unix.AF_LOCAL, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	_ = unix.SetsockoptInt(fds[1], unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, 1<<20) // CRIU waits less; it works without
	w.pages = os.NewFile(uintptr(fds[0]), "pages")
	return os.NewFile(uintptr(fds[1]), "pages"), nil
}

// pagesFD is the page server's socket in the worker: the one behind standard files and its own socket.
const pagesFD = 4

func (w *Worker) shownDir() string { return filepath.Join(w.cfg.Dir, "pages") }

func (w *Worker) makeShownDir() error {
	if err := os.Mkdir(w.shownDir(), 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	return nil
}

// Shows tells whether CRIU dumps what [Worker.Show] says.
func (w *Worker) Shows() bool { return w.shows }

// Show has CRIU dump just these pages of a frozen process, and guards where the process has some; both by number, in ascending order. It has to be
// called before CRIU looks, which it does after [QueryExtFiles].
func (w *Worker) Show(pid int, pages, guards iter.Seq2[uint64, uint64]) error {
	if err := w.makeShownDir(); err != nil {
		return fmt.Errorf("show pages: %w", err)
	}
	// As PAGEMAP_SCAN has them.
	const present, swapped, guard = 1 << 3, 1 << 4, 1 << 8
	type region struct{ start, end, categories uint64 }
	var all []region
	for first, n := range pages {
		all = append(all, region{first * pageSize, (first + n) * pageSize, present})
	}
	for first, n := range guards {
		all = append(all, region{first * pageSize, (first + n) * pageSize, swapped | guard})
	}
	slices.SortFunc(all, func(a, b region) int { return cmp.Compare(a.start, b.start) })
	var b []byte
	for _, r := range all {
		for _, v := range []uint64{r.start, r.end, r.categories} {
			b = binary.NativeEndian.AppendUint64(b, v)
		}
	}
	if err := quick.WriteFile(filepath.Join(w.shownDir(), strconv.Itoa(pid)), b, 0o600); err != nil {
		return fmt.Errorf("show pages: %w", err)
	}
	return nil
}

// ShowMappings reads the mappings of a frozen process for CRIU. That takes the kernel some time for each, and CRIU has other things to do before it comes to them. If it comes
// earlier it reads them itself.
func (w *Worker) ShowMappings(pid int) error {
	if !w.shows || !w.has("shown-mappings") {
		return nil
	}
	file := filepath.Join(w.shownDir(), fmt.Sprintf("smaps-%d", pid))
	err := w.makeShownDir()
	if err == nil {
		err = quick.Read(fmt.Sprintf("/proc/%d/smaps", pid), func(all []byte) error { return quick.WriteFile(file+".new", ofMappings(all), 0o600) })
	}
	if err == nil {
		err = unix.Rename(file+".new", file)
	}
	if err != nil {
		return fmt.Errorf("show mappings: %w", err)
	}
	return nil
}

// ofMappings keeps of smaps what CRIU reads: where each mapping is, its flags and any protection key. The lines between say how much memory it has.
func ofMappings(smaps []byte) []byte {
	out := smaps[:0] // in place
	for line := range bytes.Lines(smaps) {
		if line[0] < 'A' || line[0] > 'Z' || bytes.HasPrefix(line, []byte("VmFlags:")) || bytes.HasPrefix(line, []byte("ProtectionKey:")) && !bytes.HasSuffix(line, []byte(" 0\n")) {
			out = append(out, line...)
		}
	}
	return out
}

// HideSegment has CRIU dump no page of a shared segment, of which f is the whole. When it has to be called: see [Worker.Show].
func (w *Worker) HideSegment(f *os.File) error {
	var st unix.Stat_t
	err := unix.Fstat(int(f.Fd()), &st)
	if err == nil {
		err = w.makeShownDir()
	}
	if err == nil {
		err = quick.WriteFile(filepath.Join(w.shownDir(), fmt.Sprintf("%d:%d", st.Dev, st.Ino)), nil, 0o600)
	}
	if err != nil {
		return fmt.Errorf("hide segment: %w", err)
	}
	return nil
}

// File is one in a tmpfs.
type File struct{ Dev, Inode uint64 }

// MaxHiddenFiles is how many [Worker.HideFiles] takes: tar gets their names as arguments.
const MaxHiddenFiles = 1 << 10

// HideFiles has CRIU dump a hole in the place of each of these files, in tmpfs that the container mounted itself. When it has to be called: see
// [Worker.Show].
func (w *Worker) HideFiles(files []File) error {
	list := ","
	for _, f := range files {
		list += fmt.Sprintf("%d:%d,", f.Dev, f.Inode)
	}
	err := w.makeShownDir()
	if err == nil {
		err = quick.WriteFile(filepath.Join(w.shownDir(), "files"), []byte(list), 0o600)
	}
	if err != nil {
		return fmt.Errorf("hide files: %w", err)
	}
	return nil
}

// Begin has a CRIU that was told of a dump by [Worker.PrepareDump] take hold of the tasks, which have to stand still by now. DumpPages has to follow, and does the
// same if this was not called.
func (w *Worker) Begin() error {
	if w.begun || w.pages == nil {
		return nil
	}
	w.begun, w.since = true, time.Now()
	// A CRIU with the feature wait-to-seize waits for this, any other one until its first notification is answered.
	if n, err := unix.Write(int(w.pages.Fd()), make([]byte, psAnswers)); err != nil || n < psAnswers {
		return fmt.Errorf("page server: %w", cmp.Or(err, io.ErrShortWrite))
	}
	return nil
}

// DumpPages is [Worker.Dump] of a worker that was started with Config.Pages: images has no pages images, and take is given the pages instead.
// images is the directory that opts name.
func (w *Worker) DumpPages(ctx context.Context, opts *rpc.CriuOpts, hooks Hooks, images string, take PageTaker) error {
	err := w.Begin()
	var fd int
	if err == nil {
		fd, err = unix.FcntlInt(w.pages.Fd(), unix.F_DUPFD_CLOEXEC, 0) // the worker's own is closed with it, while somebody may still read
	}
	if err != nil {
		w.Kill()
		return fmt.Errorf("socket for pages: %w", err)
	}
	defer unix.Close(fd)
	served := make(chan struct{})
	var failed error
	go func() {
		defer close(served)
		failed = servePages(fd, images, servedTaker{take, w})
		_ = unix.Shutdown(fd, unix.SHUT_RDWR) // CRIU must not wait for room that nobody makes
	}()
	all, complete := Hooks{}, hooks[PostDump]
	maps.Copy(all, hooks)
	all[PostDump] = func(ctx context.Context, pid int) error {
		<-served // CRIU did not wait for the last answer, and so not for the images of its page maps
		if failed != nil || complete == nil {
			return failed
		}
		return complete(ctx, pid)
	}
	err = w.Dump(ctx, opts, all)
	_ = unix.Shutdown(fd, unix.SHUT_RDWR)
	<-served
	return errors.Join(err, failed)
}

// pageServer stands where CRIU expects its own page server: it writes the same pagemap images, and gives the pages to somebody else.
type pageServer struct {
	fd     int    // a blocking stream socket
	drain  [2]int // a pipe: the way from a socket to where nothing is kept
	null   *os.File
	images string
	take   PageTaker

	id   uint64 // of the image being written, as in the protocol; 0: none
	maps pagemap.Map
}

// servePages serves one dump until CRIU closes it. The socket's end without that is an error.
func servePages(fd int, images string, take PageTaker) (err error) {
	s := &pageServer{fd: fd, images: images, take: take}
	if err := unix.Pipe2(s.drain[:], unix.O_CLOEXEC); err != nil {
		return fmt.Errorf("page server: %w", err)
	}
	defer unix.Close(s.drain[0])
	defer unix.Close(s.drain[1])
	_, _ = unix.FcntlInt(uintptr(s.drain[1]), unix.F_SETPIPE_SZ, 1<<20) // fewer turns; it works without
	if s.null, err = os.OpenFile("/dev/null", os.O_WRONLY, 0); err != nil {
		return fmt.Errorf("page server: %w", err)
	}
	defer s.null.Close()
	for {
		closed, err := s.serve()
		if err != nil {
			return fmt.Errorf("page server: %w", err)
		}
		if closed {
			return nil
		}
	}
}

func (s *pageServer) serve() (closed bool, err error) {
	var h [psHeader]byte
	if err := s.read(h[:]); err != nil {
		return false, err
	}
	le := binary.LittleEndian
	cmd, pages, address, id := le.Uint32(h[:]), le.Uint64(h[8:]), le.Uint64(h[16:]), le.Uint64(h[24:])
	switch op, flags := cmd&0xffff, cmd>>16; op {
	case psOpen:
		if err := s.finish(); err != nil {
			return false, err
		}
		s.id, s.maps = id, pagemap.Map{PagesID: s.maps.PagesID + 1}
		if s.maps.PagesID%(psAnswers/2) != 0 {
			return false, nil
		}
		err := s.write(make([]byte, psAnswers/2))
		if errors.Is(err, unix.EPIPE) {
			err = nil // CRIU has asked for everything, and closed its end
		}
		return false, err
	case psPages:
		if id != s.id || flags&pagemap.Present == 0 || address%pageSize != 0 || pages == 0 || pages > 1<<40 {
			return false, fmt.Errorf("unexpected pages: %d at %#x with flags %#x", pages, address, flags)
		}
		s.maps.Entries = append(s.maps.Entries, pagemap.Entry{Address: address, Pages: pages, Flags: flags})
		c := &PageContent{s, int(pages * pageSize)}
		run := PageRun{Shared: id&0xff == psShared, ID: id >> 8, First: address / pageSize, Pages: pages, Lazy: flags&pagemap.Lazy != 0}
		if err := s.take.Take(run, c); err != nil {
			return false, err
		}
		return false, c.Skip(c.left)
	case psClose, psForceClose:
		if err := s.finish(); err != nil {
			return false, err
		}
		return true, nil
	}
	return false, fmt.Errorf("unexpected command %#x", cmd)
}

// finish writes the image of what has come.
func (s *pageServer) finish() error {
	kind, id := s.id&0xff, s.id>>8
	name, flags := "pagemap-%d.img", uint32(pagemap.Lazy|pagemap.Present)
	switch kind {
	case 0:
		return nil
	case psProcess:
	case psShared:
		name, flags = "pagemap-shmem-%d.img", pagemap.Present
	default:
		return fmt.Errorf("pages of kind %d", kind)
	}
	var hidden []pagemap.Entry
	for first, n := range s.take.Hidden(kind == psShared, id) {
		hidden = append(hidden, pagemap.Entry{Address: first * pageSize, Pages: n, Flags: flags})
	}
	s.maps.Add(hidden) // of those that CRIU has sent all the same it knows better
	return s.maps.Write(filepath.Join(s.images, fmt.Sprintf(name, id)))
}

func (s *pageServer) read(p []byte) error {
	for len(p) > 0 {
		n, err := unix.Read(s.fd, p)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return err
		case n == 0:
			return io.ErrUnexpectedEOF
		default:
			p = p[n:]
		}
	}
	return nil
}

func (s *pageServer) write(p []byte) error {
	n, err := unix.Write(s.fd, p)
	if err == nil && n < len(p) {
		err = io.ErrShortWrite
	}
	return err
}

func (s *pageServer) skip(bytes int) error {
	for bytes > 0 {
		n, err := splice(s.fd, s.drain[1], bytes)
		if err != nil {
			return err
		}
		bytes -= n
		for n > 0 {
			m, err := splice(s.drain[0], int(s.null.Fd()), n)
			if err != nil {
				return err
			}
			n -= m
		}
	}
	return nil
}

func splice(from, to, bytes int) (int, error) {
	for {
		n, err := unix.Splice(from, nil, to, nil, bytes, unix.SPLICE_F_MOVE)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return 0, err
		case n == 0:
			return 0, io.ErrUnexpectedEOF
		default:
			return int(n), nil
		}
	}
}
