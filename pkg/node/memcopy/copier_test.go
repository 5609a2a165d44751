package memcopy

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/checkpoint-restore/go-criu/v7/rpc"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/criu/criutest"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
	"github.com/vzcluster/vzcluster/pkg/node/memtrack"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// TestMain makes this binary the process that is copied when it is told to.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == "opener" {
		if err := memtrack.ServeOpener(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	if len(os.Args) == 2 && os.Args[1] == "segments" {
		holdSegments()
		return
	}
	if len(os.Args) == 4 && os.Args[1] == "mapped" {
		holdMapped(os.Args[2], os.Args[3])
		return
	}
	if os.Getenv("VZ_MEMCOPY") != "" {
		if err := behave(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// behave writes all the time: to memory of its own, to shared memory, to a private mapping of a file, and to memfds, one of which is not mapped.
func behave() error {
	const size = 8 << 20
	f, err := os.Open("/proc/self/exe")
	if err != nil {
		return err
	}
	defer f.Close()
	mapped, err := newMemfd("mapped", size)
	if err != nil {
		return err
	}
	defer mapped.Close()
	open, err := newMemfd("open", size/8-100)
	if err != nil {
		return err
	}
	defer open.Close()
	var all [][]byte
	for _, m := range []struct{ fd, flags int }{
		{-1, unix.MAP_PRIVATE | unix.MAP_ANONYMOUS}, {-1, unix.MAP_SHARED | unix.MAP_ANONYMOUS}, {int(f.Fd()), unix.MAP_PRIVATE},
		{int(mapped.Fd()), unix.MAP_SHARED},
	} {
		b, err := unix.Mmap(m.fd, 0, size, unix.PROT_READ|unix.PROT_WRITE, m.flags)
		if err != nil {
			return err
		}
		for i := 0; i < size/2; i += memory.PageSize {
			b[i] = byte(i>>12) | 1
		}
		all = append(all, b)
	}
	fmt.Println("ready")
	r := rand.New(rand.NewPCG(1, 2))
	for {
		all[r.IntN(len(all))][r.IntN(size/8)] = byte(r.Uint32())
		if r.IntN(1000) == 0 {
			if _, err := open.WriteAt([]byte{byte(r.Uint32()) | 1}, r.Int64N(size/8-100)); err != nil {
				return err
			}
			time.Sleep(time.Millisecond)
		}
	}
}

func newMemfd(name string, size int64) (*os.File, error) {
	fd, err := unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	if err != nil {
		return nil, err
	}
	f := os.NewFile(uintptr(fd), name)
	return f, f.Truncate(size)
}

type target struct {
	mu    sync.Mutex
	pages map[memory.Space]map[uint64][]byte
	r     *memory.Receiver
}

func (d *target) Put(r memory.Run) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.pages[r.Space] == nil {
		d.pages[r.Space] = map[uint64][]byte{}
	}
	for i := range r.Pages {
		p := make([]byte, memory.PageSize)
		if r.Content != nil {
			copy(p, r.Content[i*memory.PageSize:])
		}
		d.pages[r.Space][r.First+i] = p
	}
	return nil
}

func (d *target) SendMemory(_ context.Context, b *vzpb.MemoryBatch) error { return d.r.Apply(b) }

func (d *target) round(n uint32) *memory.Round {
	return &memory.Round{Number: n, Lanes: []memory.Lane{d, d}}
}

// The target has every page of the dump as it is in the frozen process, and most of it came before.
func TestCopyIsTheDump(t *testing.T) {
	for name, path := range builds(t) {
		t.Run(name, func(t *testing.T) {
			taken, all := testCopyIsTheDump(t, path)
			if name == "hidden" && taken > all*2/3 || name == "whole" && taken < all {
				t.Errorf("CRIU has sent %d of %d pages", taken, all)
			}
		})
	}
}

func builds(t *testing.T) map[string]string {
	return map[string]string{"whole": criutest.Stock(t), "hidden": criutest.Own(t)}
}

// testCopyIsTheDump returns how many pages CRIU has sent, and how many there are.
func testCopyIsTheDump(t *testing.T, path string) (taken, all uint64) {
	ctx := context.Background()
	pid := start(t)
	d := &target{pages: map[memory.Space]map[uint64][]byte{}}
	var err error
	if d.r, err = memory.NewReceiver(d); err != nil {
		t.Fatal(err)
	}
	c := New(func() ([]int, error) { return []int{pid}, nil }, nil, []string{"/proc/self/exe", "opener"}, slog.Default())
	defer c.Close()
	for n := range uint32(5) {
		r := d.round(n + 1)
		sent, err := c.Copy(ctx, r)
		if err == nil {
			err = d.r.End(ctx, r.End())
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("round %d: %d pages", n+1, sent.Pages)
		if done, total := r.Done.Load(), r.Total.Load(); done != total || total < sent.Pages {
			t.Errorf("who watches is told of %d of %d pages", done, total)
		}
		if n != 2 { // as if the streams had been cut
			c.Confirm()
		}
	}

	r := d.round(6)
	images := t.TempDir()
	taken = dump(t, criu.Config{Path: path, Pages: true}, pid, images, c, r, func() {
		sent, err := c.End(ctx)
		if err == nil {
			err = d.r.End(ctx, r.End())
		}
		if err != nil {
			t.Error(err)
			return
		}
		maps, err := filepath.Glob(images + "/pagemap-*.img")
		if err != nil || len(maps) != 4 {
			t.Errorf("%v, %v", maps, err)
		}
		for _, file := range maps {
			all += d.compare(t, pid, file)
		}
		expectAll(t, pid, fmt.Sprintf("%s/pagemap-%d.img", images, pid))
		t.Logf("%d of %d pages were left for the dump", sent.Pages, all)
		if sent.Pages > all/2 {
			t.Error("too many pages were left for the dump")
		}
	})
	t.Logf("CRIU has sent %d of %d pages", taken, all)
	return taken, all
}

func start(t *testing.T) int {
	t.Helper()
	cmd := exec.Command("/proc/self/exe")
	// The C library would have the kernel write the number of the processor into each thread's memory, even while it is dumped.
	cmd.Env = append(os.Environ(), "VZ_MEMCOPY=1", "GLIBC_TUNABLES=glibc.pthread.rseq=0")
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: unix.SIGKILL}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	runtime.LockOSThread() // the death signal comes when the thread ends
	t.Cleanup(runtime.UnlockOSThread)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	if _, err := io.ReadFull(out, make([]byte, len("ready\n"))); err != nil {
		t.Fatal(err)
	}
	return cmd.Process.Pid
}

// dump freezes the process and dumps it, and returns how many pages CRIU has sent. complete is called while it stands still and its images are complete.
func dump(t *testing.T, cfg criu.Config, pid int, images string, c *Copier, r *memory.Round, complete func()) uint64 {
	t.Helper()
	ctx := context.Background()
	if err := unix.Kill(pid, unix.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	for stopped := false; !stopped; time.Sleep(time.Millisecond) {
		stats, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		stopped = !slices.ContainsFunc(stats, func(s string) bool {
			b, err := os.ReadFile(s)
			return err == nil && !bytes.Contains(b, []byte(") T "))
		})
	}
	work := t.TempDir()
	cfg.Dir = work
	w, err := criu.Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	var fds [2]*os.File
	for i, dir := range []string{images, work} {
		if fds[i], err = os.Open(dir); err != nil {
			t.Fatal(err)
		}
		defer fds[i].Close()
	}
	opts := &rpc.CriuOpts{ImagesDirFd: proto.Int32(int32(fds[0].Fd())), WorkDirFd: proto.Int32(int32(fds[1].Fd())), Pid: proto.Int32(int32(pid)),
		LeaveRunning: proto.Bool(true), NetworkLock: rpc.CriuNetworkLockMethod_SKIP.Enum(),
		ManageCgroups: proto.Bool(true), ManageCgroupsMode: rpc.CriuCgMode_IGNORE.Enum(), ShellJob: proto.Bool(true)}
	c.Begin(ctx, r, w)
	hooks := criu.Hooks{criu.QueryExtFiles: func(ctx context.Context, _ int) error { return c.Looked(ctx) }, criu.PostDump: func(context.Context, int) error {
		complete()
		return nil
	}}
	taker := &counter{Copier: c}
	if err := w.DumpPages(ctx, opts, hooks, images, taker); err != nil {
		t.Fatal(err)
	}
	return taker.pages
}

// counter counts the pages that CRIU has taken hold of.
type counter struct {
	*Copier
	pages uint64
}

func (c *counter) Take(r criu.PageRun, content *criu.PageContent) error {
	c.pages += r.Pages
	return c.Copier.Take(r, content)
}

// expectAll has an image name every page of the process's own that is not empty.
func expectAll(t *testing.T, pid int, file string) {
	t.Helper()
	m, err := pagemap.Read(file)
	if err != nil {
		t.Fatal(err)
	}
	had := &memory.Pages{}
	for _, e := range m.Entries {
		had.Add(e.Address/memory.PageSize, e.Pages)
	}
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		t.Fatal(err)
	}
	table, err := os.Open(fmt.Sprintf("/proc/%d/pagemap", pid))
	if err != nil {
		t.Fatal(err)
	}
	defer table.Close()
	own, content, empty := 0, make([]byte, memory.PageSize), make([]byte, memory.PageSize)
	for line := range strings.Lines(string(maps)) {
		var start, end uint64
		var mode string
		if n, err := fmt.Sscanf(line, "%x-%x %s", &start, &end, &mode); n != 3 || err != nil {
			t.Fatal(line, err)
		}
		if mode[3] != 'p' || mode[2] == 'x' || strings.Contains(line, "[v") { // CRIU has changed code for a moment, and put back what is in the file
			continue
		}
		for page := start / memory.PageSize; page < end/memory.PageSize; page++ {
			var e [8]byte
			if _, err := table.ReadAt(e[:], int64(page*8)); err != nil {
				t.Fatal(err)
			}
			const present, ofFile = 1 << 63, 1 << 61
			if v := binary.NativeEndian.Uint64(e[:]); v&present == 0 || v&ofFile != 0 {
				continue
			}
			if !readForced(pid, int64(page*memory.PageSize), content) || bytes.Equal(content, empty) {
				continue
			}
			if own++; !had.Has(page) {
				t.Errorf("page %#x is not in the images: %s", page, line)
				return
			}
		}
	}
	if own < 1000 {
		t.Errorf("only %d pages", own)
	}
}

// compare looks up every page that an image names, and compares those of the process itself.
func (d *target) compare(t *testing.T, pid int, file string) (pages uint64) {
	t.Helper()
	m, err := pagemap.Read(file)
	if err != nil {
		t.Fatal(err)
	}
	id := memory.Space{ID: uint64(pid)}
	if _, err := fmt.Sscanf(filepath.Base(file), "pagemap-shmem-%d.img", &id.ID); err == nil {
		id.Shared = true
	}
	now := make([]byte, memory.PageSize)
	for _, e := range m.Entries {
		pages += e.Pages
		for at := e.Address; at < e.Address+e.Pages*memory.PageSize; at += memory.PageSize {
			had, ok := d.pages[id][at/memory.PageSize]
			if !ok {
				t.Errorf("%s: page %#x is missing", filepath.Base(file), at)
				return pages
			}
			if id.Shared {
				continue // below, through the process
			}
			if !readForced(pid, int64(at), now) || !bytes.Equal(now, had) {
				t.Errorf("%s: page %#x differs", filepath.Base(file), at)
				return pages
			}
		}
	}
	if id.Shared {
		d.compareSegment(t, pid, id)
	}
	return pages
}

func (d *target) compareSegment(t *testing.T, pid int, id memory.Space) {
	t.Helper()
	all := segments([]int{pid}, nil, slog.Default())
	defer closeAll(all)
	i := slices.IndexFunc(all, func(g segment) bool { return g.id == id })
	if i < 0 {
		t.Errorf("segment %d is neither mapped nor open", id.ID)
		return
	}
	now := make([]byte, memory.PageSize)
	for page := range d.pages[id] {
		if got := readFile(all[i].file, [][2]uint64{{page, 1}}, now); !got[0] || !bytes.Equal(d.pages[id][page], now) {
			t.Errorf("page %d of segment %d differs", page, id.ID)
		}
	}
	if uint64(len(d.pages[id])) < all[i].pages.Len() {
		t.Errorf("%d of %d pages of segment %d have come", len(d.pages[id]), all[i].pages.Len(), id.ID)
	}
}

// viewer is a CRIU that is told what not to look at.
type viewer struct{ hidden int }

func (*viewer) Shows() bool                                                          { return true }
func (*viewer) Show(int, iter.Seq2[uint64, uint64], iter.Seq2[uint64, uint64]) error { return nil }
func (v *viewer) HideSegment(*os.File) error                                         { v.hidden++; return nil }

// A file in memory may have been deleted since the last round while a process has it open: then its content is in the dump alone, so CRIU must see it.
func TestFilesAreNotHidden(t *testing.T) {
	ctx := context.Background()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, make([]byte, 3*memory.PageSize), 0o600); err != nil {
		t.Fatal(err)
	}
	d := &target{pages: map[memory.Space]map[uint64][]byte{}}
	var err error
	if d.r, err = memory.NewReceiver(d); err != nil {
		t.Fatal(err)
	}
	files := func() []*os.File {
		f, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		return []*os.File{f}
	}
	c := New(func() ([]int, error) { return nil, nil }, files, nil, slog.Default())
	defer c.Close()
	if _, err := c.Copy(ctx, d.round(1)); err != nil {
		t.Fatal(err)
	}
	c.Confirm()
	v := &viewer{}
	c.Begin(ctx, d.round(2), v)
	if err := c.Looked(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := c.End(ctx); err != nil {
		t.Fatal(err)
	}
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		t.Fatal(err)
	}
	if _, pages, ok := c.File(st.Dev, st.Ino); !ok || pages.Len() != 3 || v.hidden != 0 {
		t.Errorf("known: %v; %d files hidden", ok, v.hidden)
	}
}

// readForced reads a page, also of a mapping that the process itself may not read.
func readForced(pid int, at int64, p []byte) bool {
	return readPages(pid, [][2]uint64{{uint64(at) / memory.PageSize, 1}}, p)[0]
}
