package memcopy

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sysvshm"
)

const (
	page      = memory.PageSize
	dataPages = 1536 // of each file and segment; a hole follows
	size      = (dataPages + 8) * page
)

var content = bytes.Repeat([]byte("content."), dataPages*page/8)

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// segmentChanges happen after the last round, each to the segment whose ID is its index. most is how many pages the freeze may compare.
var segmentChanges = []struct {
	name string
	most uint64
	do   func(id int, b []byte)
}{
	{"nobody has it attached", 0, nil},
	{"read", 0, func(_ int, b []byte) { _ = bytes.Count(b[:len(content)], []byte{1}) }},
	{"written", 2, func(_ int, b []byte) { b[5*page]++; b[900*page]++ }},
	{"a hole is filled", 1, func(_ int, b []byte) { b[size-1]++ }},
	{"the kernel writes", 1, func(_ int, b []byte) { must(unix.Getrandom(b[page:][:16], 0)) }},
	{"punched", 0, func(_ int, b []byte) { check(unix.Madvise(b[page:2*page], unix.MADV_REMOVE)) }},
	{"punched and read", 1, func(_ int, b []byte) {
		check(unix.Madvise(b[page:2*page], unix.MADV_REMOVE))
		_ = bytes.Count(b[page:2*page], []byte{1})
	}},
	{"its page tables are freed", dataPages, func(_ int, b []byte) { clear(b[:len(content)]); check(unix.Madvise(b, unix.MADV_DONTNEED)) }},
	{"a mapping comes and goes", dataPages, func(id int, _ []byte) {
		b := must(unix.SysvShmAttach(id, 0, 0))
		b[page]++
		check(unix.SysvShmDetach(b))
	}},
	{"a copy of the mapping comes and goes", dataPages, func(_ int, b []byte) {
		at := must(unix.MremapPtr(unsafe.Pointer(&b[0]), 0, nil, page, unix.MREMAP_MAYMOVE))
		*(*byte)(at)++
		check(unix.MunmapPtr(at, page))
	}},
}

// holdSegments is a process that makes the segments, and changes them when it reads a line.
func holdSegments() {
	var all [][]byte
	for _, c := range segmentChanges {
		b := must(unix.SysvShmAttach(must(unix.SysvShmGet(unix.IPC_PRIVATE, size, 0o600)), 0, 0))
		if copy(b, content); c.do == nil {
			check(unix.SysvShmDetach(b))
		}
		all = append(all, b)
	}
	fmt.Println()
	for in := bufio.NewScanner(os.Stdin); in.Scan(); fmt.Println() {
		for id, c := range segmentChanges[1:] {
			c.do(id+1, all[id+1])
		}
	}
}

// rig copies to a target in this process.
type rig struct {
	*Copier
	t      *testing.T
	d      *target
	rounds uint32
}

func newRig(t *testing.T, pids []int, files func() []*os.File) *rig {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	r := &rig{t: t, d: &target{pages: map[memory.Space]map[uint64][]byte{}}}
	r.d.r = must(memory.NewReceiver(r.d))
	r.Copier = New(func() ([]int, error) { return pids, nil }, files, []string{"/proc/self/exe", "opener"}, slog.Default())
	t.Cleanup(r.Close)
	return r
}

func (r *rig) round() {
	r.rounds++
	must(r.Copy(r.t.Context(), r.d.round(r.rounds)))
	r.Confirm()
}

// freeze does the last round, and returns how many pages of each segment that has compared.
func (r *rig) freeze() map[uint64]uint64 {
	r.endReleasing()
	compared := map[uint64]uint64{}
	for _, g := range r.shared {
		compared[g.id.ID] = must(r.changed(&g, must(r.pids()))).Len()
	}
	r.Begin(r.t.Context(), r.d.round(r.rounds+1), &viewer{})
	must(r.End(r.t.Context()))
	return compared
}

// arrived compares what the target would restore with a file.
func (r *rig) arrived(id uint64, f *os.File) error {
	want := must(os.ReadFile(ownPath(f)))
	got := make([]byte, len(want)+page)
	for first, n := range r.Hidden(true, id) {
		for p := first; p < first+n; p++ {
			if copy(got[p*page:], r.d.pages[memory.Space{Shared: true, ID: id}][p]) != page {
				return fmt.Errorf("page %d has not come", p)
			}
		}
	}
	if !bytes.Equal(got[:len(want)], want) {
		return errors.New("the target has another content")
	}
	return nil
}

// However a System V segment changes after the last round, the target gets it, and the freeze compares no more than it must.
func TestSegmentChangesAfterLastRound(t *testing.T) {
	pids := []int{0}
	r := newRig(t, pids, nil)
	cmd := exec.Command("/proc/self/exe", "segments")
	cmd.Stderr, cmd.SysProcAttr = os.Stderr, &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWIPC}
	in, out := must(cmd.StdinPipe()), bufio.NewReader(must(cmd.StdoutPipe()))
	check(cmd.Start())
	defer func() { in.Close(); _ = cmd.Wait() }()
	pids[0] = cmd.Process.Pid
	must(out.ReadByte())
	r.round()
	time.Sleep(1100 * time.Millisecond) // the times of attachments are in seconds
	r.round()
	must(fmt.Fprintln(in))
	must(out.ReadByte())
	compared := r.freeze()
	for id, c := range segmentChanges {
		err := sysvshm.Inside(pids[0], func() error {
			f := must(sysvshm.Open(id))
			defer f.Close()
			return r.arrived(uint64(id), f)
		})
		if n := compared[uint64(id)]; err != nil || n > c.most {
			t.Errorf("%s: %d pages compared, want at most %d; %v", c.name, n, c.most, err)
		}
	}
}

// The same for a file in a tmpfs: only one without a writer is left out.
func TestFileChangesAfterLastRound(t *testing.T) {
	mapped := func(path string) []byte {
		f := must(os.OpenFile(path, os.O_RDWR, 0))
		defer f.Close()
		b := must(unix.Mmap(int(f.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED))
		_ = bytes.Count(b[:page], []byte{1}) // after a read, a write causes no fault and changes no time
		return b
	}
	// Each is called before the round, and what it returns after it.
	for name, prepare := range map[string]func(r *rig, path string) func(){
		"read":      func(_ *rig, path string) func() { return func() { must(os.ReadFile(path)) } },
		"rewritten": func(_ *rig, path string) func() { return func() { check(os.WriteFile(path, content[3:], 0)) } },
		"grown": func(_ *rig, path string) func() {
			return func() { check(os.WriteFile(path, bytes.Repeat(content, 2), 0)) }
		},
		"cut and extended by its name": func(_ *rig, path string) func() {
			return func() { check(errors.Join(os.Truncate(path, page+5), os.Truncate(path, size))) }
		},
		"a mapping comes and goes": func(_ *rig, path string) func() {
			return func() { b := mapped(path); b[0]++; check(unix.Munmap(b)) }
		},
		"a mapping goes": func(_ *rig, path string) func() {
			b := mapped(path)
			return func() { b[0]++; check(unix.Munmap(b)) }
		},
		"a mapping stays": func(r *rig, path string) func() {
			b := mapped(path)
			r.t.Cleanup(func() { check(unix.Munmap(b)) })
			return func() { b[0]++ }
		},
		"the target has lost it": func(r *rig, _ string) func() { return func() { clear(r.d.pages); r.Forget() } },
	} {
		t.Run(name, func(t *testing.T) {
			dir := must(os.MkdirTemp("/dev/shm", "memcopy"))
			defer os.RemoveAll(dir)
			path := filepath.Join(dir, "file")
			check(errors.Join(os.WriteFile(path, content, 0o600), os.Truncate(path, size)))
			r := newRig(t, nil, func() []*os.File { return []*os.File{must(os.Open(path))} })
			change := prepare(r, path)
			r.round()
			r.round()
			change()
			g := r.shared[0]
			if n, err := r.freeze()[g.id.ID], r.arrived(g.id.ID, g.file); err != nil || name == "read" && n > 0 {
				t.Errorf("%d pages compared; %v", n, err)
			}
		})
	}
}

// A container may run on after a dump. What was sent beside that is not what the hashes of the round before describe.
func TestPageChangesBackAfterADump(t *testing.T) {
	f := must(os.CreateTemp("/dev/shm", "memcopy"))
	defer os.Remove(f.Name())
	defer f.Close()
	must(f.Write(content))
	r := newRig(t, nil, func() []*os.File { return []*os.File{must(os.Open(f.Name()))} })
	for _, first := range []byte{content[0] + 1, content[0]} {
		r.round()
		must(f.WriteAt([]byte{first}, 0))
		r.freeze()
		r.rounds++
		check(r.arrived(r.shared[0].id.ID, f))
		must(f.WriteAt(content[:1], 0))
	}
}
