package fswatch

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/procmap"
)

func self() ([]int, error) { return []int{os.Getpid()}, nil }

// in names the files of dir that are among inodes: this process has others open, too.
func in(dir string, inodes []uint64) (names []string) {
	list, _ := os.ReadDir(dir)
	for _, f := range list {
		var st unix.Stat_t
		if unix.Lstat(filepath.Join(dir, f.Name()), &st) == nil && slices.Contains(inodes, st.Ino) {
			names = append(names, f.Name())
		}
	}
	return names
}

// A queue that was too short is told once, and then all is well again.
func TestOverflowIsLost(t *testing.T) {
	needRoot(t)
	dir := t.TempDir()
	w, err := start(dir, nil, 0) // nobody reads, and the queue has its usual limit
	must(t, err)
	defer w.Close()
	limit, err := os.ReadFile("/proc/sys/fs/fanotify/max_queued_events")
	must(t, err)
	var n int
	_, err = fmt.Sscan(string(limit), &n)
	must(t, err)
	for i := range n + 1 {
		must(t, unix.Mknod(fmt.Sprintf("%s/%d", dir, i), unix.S_IFREG|0o600, 0))
	}
	d, err := w.Changed(t.Context())
	must(t, err)
	if !d.Lost || d.Reason == "" {
		t.Fatalf("not lost: %d names, %q", len(d.Names), d.Reason)
	}
	must(t, os.Mkdir(dir+"/new", 0o700))
	d, err = w.Changed(t.Context())
	must(t, err)
	if d.Lost || !slices.Equal(d.Trees, []string{"new"}) {
		t.Errorf("after that: %+v", d)
	}
}

// The kernel reports neither a store to a mapping nor an asynchronous write.
func TestSilentWritesAreFound(t *testing.T) {
	needRoot(t)
	dir := t.TempDir()
	for _, name := range []string{"aio", "mapped", "read", "idle"} {
		must(t, os.WriteFile(filepath.Join(dir, name), make([]byte, 8192), 0o600))
	}
	aio, err := os.OpenFile(dir+"/aio", os.O_RDWR, 0)
	must(t, err)
	defer aio.Close()
	read, err := os.Open(dir + "/read")
	must(t, err)
	defer read.Close()
	mapped, err := os.OpenFile(dir+"/mapped", os.O_RDWR, 0)
	must(t, err)
	memory, err := unix.Mmap(int(mapped.Fd()), 0, 8192, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	mapped.Close()
	readOnly, err := unix.Mmap(int(read.Fd()), 0, 8192, unix.PROT_READ, unix.MAP_SHARED)
	must(t, err)
	defer unix.Munmap(readOnly)
	w, err := Start(dir, self)
	must(t, err)
	defer w.Close()

	memory[1] = 1
	must(t, unix.Mprotect(memory, unix.PROT_READ)) // what was stored before counts
	asyncWrite(t, aio)
	expect := func(when string, names, inodes, open []string) {
		t.Helper()
		d, err := w.Changed(t.Context())
		must(t, err)
		if d.Lost || len(d.Trees) != 0 || !slices.Equal(d.Names, names) || !slices.Equal(in(dir, d.Inodes), inodes) || !slices.Equal(in(dir, d.Open), open) {
			t.Errorf("%s: %+v", when, d)
		}
	}
	expect("while in use", nil, []string{"mapped"}, []string{"aio"})
	must(t, unix.Munmap(memory))
	aio.Close()
	expect("after the last use", []string{"aio", "mapped"}, []string{"mapped"}, []string{"aio"})
	expect("after nothing", nil, nil, nil)
}

// A file can be mapped and closed after its process was looked at, and unmapped before the next look. An overlay reports nothing of that.
func TestShortMappingIsFound(t *testing.T) {
	needRoot(t)
	dir := os.Getenv(dirEnv)
	if dir == "" {
		dir = t.TempDir()
	}
	must(t, os.WriteFile(dir+"/mapped", make([]byte, 8192), 0o600))
	var memory []byte
	w, err := Start(dir, func() ([]int, error) {
		if memory != nil {
			return nil, nil
		}
		f, err := os.OpenFile(dir+"/mapped", os.O_RDWR, 0)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		memory, err = unix.Mmap(int(f.Fd()), 0, 8192, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		return nil, err // as if this process had been looked at before
	})
	must(t, err)
	defer w.Close()
	_, err = w.Changed(t.Context())
	must(t, err)
	memory[1] = 1
	must(t, unix.Munmap(memory))
	d, err := w.Changed(t.Context())
	must(t, err)
	if d.Lost || !slices.Contains(d.Names, "mapped") && !slices.Equal(in(dir, d.Inodes), []string{"mapped"}) {
		t.Errorf("%+v", d)
	}
	if d, err = w.Changed(t.Context()); err != nil || len(d.Names)+len(in(dir, d.Inodes)) != 0 {
		t.Errorf("after nothing: %+v, %v", d, err)
	}
}

// Where nothing reports changes, all must be looked at; but what was mapped can have changed without a new time.
func TestUnwatchedNamesMappedFiles(t *testing.T) {
	needRoot(t)
	dir := t.TempDir()
	f, err := os.Create(dir + "/mapped")
	must(t, err)
	must(t, f.Truncate(4096))
	memory, err := unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	f.Close()
	u, err := NewUnwatched(dir, self, errors.New("no kernel"))
	must(t, err)
	defer u.Close()
	expect := func(names ...string) {
		t.Helper()
		d, err := u.Changed(t.Context())
		must(t, err)
		if !d.Lost || d.Reason != "no kernel" || !slices.Equal(in(dir, d.Inodes), names) {
			t.Errorf("%+v, want %q", d, names)
		}
	}
	expect("mapped")
	must(t, unix.Munmap(memory))
	expect("mapped") // it may have changed since the last call
	expect()
}

// A process that has ended is normal, whether its parent has asked for it yet or not.
func TestEndedProcesses(t *testing.T) {
	needRoot(t)
	dir := t.TempDir()
	zombie := exec.Command("true")
	must(t, zombie.Start())
	defer zombie.Wait()
	must(t, unix.Waitid(unix.P_PID, zombie.Process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil))
	w, err := Start(dir, func() ([]int, error) { return []int{zombie.Process.Pid, 1 << 30}, nil })
	must(t, err)
	defer w.Close()
	if d, err := w.Changed(t.Context()); err != nil || d.Lost {
		t.Errorf("%+v, %v", d, err)
	}
}

// asyncWrite writes a byte by io_submit.
func asyncWrite(t *testing.T, f *os.File) {
	t.Helper()
	const pwrite = 1
	type iocb struct { // of linux/aio_abi.h
		_      [2]uint64
		opcode uint16
		_      int16
		fd     uint32
		buf    *byte
		n      uint64
		_      [3]uint64
	}
	var ring uintptr
	call := func(name string, nr, a, b, c, d uintptr) {
		t.Helper()
		if n, _, errno := unix.Syscall6(nr, a, b, c, d, 0, 0); errno != 0 || name != "io_setup" && n != 1 {
			t.Fatalf("%s: %d, %v", name, n, errno)
		}
	}
	call("io_setup", unix.SYS_IO_SETUP, 1, uintptr(unsafe.Pointer(&ring)), 0, 0)
	defer unix.Syscall(unix.SYS_IO_DESTROY, ring, 0, 0)
	cb := &iocb{opcode: pwrite, fd: uint32(f.Fd()), buf: &[]byte{'x'}[0], n: 1}
	var done [4]uint64
	call("io_submit", unix.SYS_IO_SUBMIT, ring, 1, uintptr(unsafe.Pointer(&cb)), 0)
	call("io_getevents", unix.SYS_IO_GETEVENTS, ring, 1, 1, uintptr(unsafe.Pointer(&done)))
	if done[2] != 1 {
		t.Fatalf("asynchronous write: %d", int64(done[2]))
	}
}

// What older kernels print is the same as what newer ones answer.
func TestMappingsBothWays(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "with blank"))
	must(t, err)
	defer f.Close()
	must(t, f.Truncate(4096))
	b, err := unix.Mmap(int(f.Fd()), 0, 4096, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	must(t, err)
	defer unix.Munmap(b)
	var got [2][]procmap.Mapping
	for i, find := range []func(int, bool, func(procmap.Mapping) error) error{procmap.Files, procmap.Printed} {
		maps, err := os.Open("/proc/self/maps")
		must(t, err)
		must(t, find(int(maps.Fd()), false, func(m procmap.Mapping) error {
			got[i] = append(got[i], m)
			return nil
		}))
		maps.Close()
	}
	if !slices.Equal(got[0], got[1]) || !slices.ContainsFunc(got[0], func(m procmap.Mapping) bool { return m.Shared && m.Start == uint64(uintptr(unsafe.Pointer(&b[0]))) }) {
		t.Errorf("asked: %v, printed: %v", got[0], got[1])
	}
}
