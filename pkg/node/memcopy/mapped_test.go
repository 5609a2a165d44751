package memcopy

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

const readWrite = unix.PROT_READ | unix.PROT_WRITE

// mapper is a process with shared memory, and a child that has inherited it.
type mapper struct {
	b      []byte
	fd     int // of a memfd; it is closed before the rounds
	orders int // a pipe, for the child
	child  int
}

func (m *mapper) at() unsafe.Pointer { return unsafe.Pointer(&m.b[0]) }

// writeUnseen reads first, after which a write causes no fault unless the page is protected.
func writeUnseen(b []byte) { b[0] += b[1] }

// fork makes a child that waits for the pipe to close, writes to a page and exits. The child calls nothing that needs Go's runtime.
func fork(b []byte) (pid, pipe int) {
	var ends [2]int
	check(unix.Pipe(ends[:]))
	child, _, errno := unix.RawSyscall(unix.SYS_FORK, 0, 0, 0)
	if errno != 0 {
		panic(errno)
	}
	if child == 0 {
		var none byte
		unix.RawSyscallNoError(unix.SYS_CLOSE, uintptr(ends[1]), 0, 0)
		unix.RawSyscallNoError(unix.SYS_READ, uintptr(ends[0]), uintptr(unsafe.Pointer(&none)), 1)
		b[0] += b[1]
		unix.RawSyscallNoError(unix.SYS_EXIT_GROUP, 0, 0, 0)
	}
	unix.Close(ends[0])
	return int(child), ends[1]
}

func finish(pid, pipe int) {
	unix.Close(pipe)
	must(unix.Wait4(pid, nil, 0, nil))
}

// outside is a change by a process of the host, which is given the two processes, and the mapping's address and link.
type outside func(t *testing.T, pids []int, at int64, link string)

// mappedChange happens after the last round. least and most bound the pages that the freeze compares.
type mappedChange struct {
	name        string
	least, most uint64
	inside      func(m *mapper)
	prepare     func(m *mapper) (inside func()) // before the rounds
	outside     outside
}

func mapLink(link string) []byte {
	f := must(os.OpenFile(link, os.O_RDWR, 0))
	defer f.Close()
	return must(unix.Mmap(int(f.Fd()), 0, size, readWrite, unix.MAP_SHARED))
}

func writeFile(path string, at int64) {
	f := must(os.OpenFile(path, os.O_WRONLY, 0))
	defer f.Close()
	must(f.WriteAt([]byte("new"), at))
}

var mappedChanges = []mappedChange{
	{name: "read", inside: func(m *mapper) { _ = bytes.Count(m.b[:len(content)], []byte{1}) }},
	{name: "written", most: 2, inside: func(m *mapper) { writeUnseen(m.b[5*page:]); m.b[900*page]++ }},
	{name: "a hole is filled", most: 1, inside: func(m *mapper) { m.b[size-1]++ }},
	{name: "the kernel writes", most: 1, inside: func(m *mapper) { must(unix.Getrandom(m.b[page:][:16], 0)) }},
	{name: "other memory is mapped", inside: func(*mapper) { must(unix.Mmap(-1, 0, size, readWrite, unix.MAP_PRIVATE|unix.MAP_ANON)) }},
	{name: "a device writes", most: 1, inside: func(m *mapper) {
		must(unix.Read(must(unix.Open("/proc/self/exe", unix.O_RDONLY|unix.O_DIRECT, 0)), m.b[page:2*page]))
	}},
	// In a file that was opened by a path, punching is an event.
	{name: "punched", most: dataPages, inside: func(m *mapper) { check(unix.Madvise(m.b[page:2*page], unix.MADV_REMOVE)) }},
	{name: "punched and read", most: dataPages, inside: func(m *mapper) {
		check(unix.Madvise(m.b[page:2*page], unix.MADV_REMOVE))
		_ = bytes.Count(m.b[page:2*page], []byte{1})
	}},
	{name: "written, dropped and read", most: 1, inside: func(m *mapper) {
		m.b[page]++
		check(unix.Madvise(m.b[page:2*page], unix.MADV_DONTNEED))
		_ = bytes.Count(m.b[page:2*page], []byte{1})
	}},
	{name: "dropped and written", most: 1, inside: func(m *mapper) {
		check(unix.Madvise(m.b[page:2*page], unix.MADV_DONTNEED))
		writeUnseen(m.b[page:])
	}},
	{name: "written and reclaimed", most: dataPages, inside: func(m *mapper) { m.b[page]++; check(unix.Madvise(m.b, unix.MADV_PAGEOUT)) }},
	{name: "its page tables are freed", most: dataPages, inside: func(m *mapper) { clear(m.b[:len(content)]); check(unix.Madvise(m.b, unix.MADV_DONTNEED)) }},
	{name: "the child writes and exits", most: dataPages, inside: func(m *mapper) { finish(m.child, m.orders) }},
	{name: "a new child writes and exits", most: dataPages, inside: func(m *mapper) { finish(fork(m.b[page:])) }},
	{name: "written and unmapped", most: dataPages, inside: func(m *mapper) { m.b[page]++; check(unix.Munmap(m.b)) }},
	{name: "written and made read-only", most: dataPages, inside: func(m *mapper) { m.b[page]++; check(unix.Mprotect(m.b, unix.PROT_READ)) }},
	{name: "made writable again", most: dataPages, inside: func(m *mapper) {
		check(unix.Mprotect(m.b, unix.PROT_NONE))
		check(unix.Mprotect(m.b, readWrite))
		writeUnseen(m.b[page:])
	}},
	{name: "a copy of the mapping comes and goes", most: dataPages, inside: func(m *mapper) {
		at := must(unix.MremapPtr(m.at(), 0, nil, page, unix.MREMAP_MAYMOVE))
		writeUnseen(unsafe.Slice((*byte)(at), page))
		check(unix.MunmapPtr(at, page))
	}},
	{name: "moved there and back", most: dataPages, inside: func(m *mapper) {
		there := must(unix.MmapPtr(-1, 0, nil, size, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANON))
		must(unix.MremapPtr(m.at(), size, there, size, unix.MREMAP_MAYMOVE|unix.MREMAP_FIXED|unix.MREMAP_DONTUNMAP))
		writeUnseen(unsafe.Slice((*byte)(there), page))
		must(unix.MremapPtr(there, size, m.at(), size, unix.MREMAP_MAYMOVE|unix.MREMAP_FIXED))
	}},
	{name: "a page is mapped in another's place", most: dataPages, inside: func(m *mapper) {
		for _, number := range []uintptr{7, 0} {
			if _, _, errno := unix.Syscall6(unix.SYS_REMAP_FILE_PAGES, uintptr(m.at()), page, 0, number, 0, 0); errno != 0 {
				panic(errno)
			}
			m.b[0] += byte(number)
		}
	}},
	{name: "an unknown process writes and exits", most: dataPages, prepare: func(m *mapper) func() {
		pid, pipe := fork(m.b[page:])
		return func() { finish(pid, pipe) }
	}},
	{name: "a mapping of a part writes and goes", most: dataPages, prepare: func(m *mapper) func() {
		at := must(unix.MremapPtr(unsafe.Add(m.at(), page), 0, nil, page, unix.MREMAP_MAYMOVE))
		return func() { *(*byte)(at)++; check(unix.MunmapPtr(at, page)) }
	}},
	{name: "many mappings precede it", least: dataPages, most: dataPages, prepare: func(*mapper) func() {
		b := must(unix.Mmap(-1, 0, 16*size, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANON)) // too large for a gap behind it
		for at := 0; at < 2*dataPages*page; at += 2 * page {
			check(unix.Mprotect(b[at:at+page], unix.PROT_READ))
		}
		return func() {}
	}},
	{name: "memfd: a descriptor writes and is closed", most: dataPages, prepare: func(m *mapper) func() {
		fd := must(unix.Dup(m.fd))
		return func() { mapWriteAndClose(fd) }
	}},
	{name: "memfd: a descriptor in flight", most: dataPages, prepare: func(m *mapper) func() {
		pair := must(unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM, 0))
		check(unix.Sendmsg(pair[0], []byte{0}, unix.UnixRights(m.fd), nil, 0))
		return func() {
			control := make([]byte, unix.CmsgSpace(4))
			_, _, _, _, err := unix.Recvmsg(pair[1], []byte{0}, control, 0)
			check(err)
			mapWriteAndClose(must(unix.ParseUnixRights(&must(unix.ParseSocketControlMessage(control))[0]))[0])
		}
	}},
	{name: "through the child's mem", most: 1, outside: func(_ *testing.T, pids []int, at int64, _ string) {
		writeFile(fmt.Sprintf("/proc/%d/mem", pids[1]), at+page)
	}},
	{name: "by process_vm_writev", most: 1, outside: func(_ *testing.T, pids []int, at int64, _ string) {
		must(unix.ProcessVMWritev(pids[0], []unix.Iovec{{Base: new(byte), Len: 1}}, []unix.RemoteIovec{{Base: uintptr(at), Len: 1}}, 0))
	}},
	{name: "its link is read", outside: func(_ *testing.T, _ []int, _ int64, link string) {
		must(must(os.Open(link)).Read(make([]byte, page)))
	}},
	{name: "its link is written to", most: dataPages, outside: func(_ *testing.T, _ []int, _ int64, link string) { writeFile(link, page) }},
	{name: "cut and extended by its link", most: dataPages, outside: func(_ *testing.T, _ []int, _ int64, link string) {
		check(os.Truncate(link, page+5))
		check(os.Truncate(link, size))
	}},
	{name: "a mapping of its link comes and goes", most: dataPages, outside: func(_ *testing.T, _ []int, _ int64, link string) {
		b := mapLink(link)
		writeUnseen(b)
		check(unix.Munmap(b))
	}},
	{name: "a mapping of its link stays", most: dataPages, outside: func(t *testing.T, _ []int, _ int64, link string) {
		b := mapLink(link)
		writeUnseen(b)
		t.Cleanup(func() { check(unix.Munmap(b)) })
	}},
}

func mapWriteAndClose(fd int) {
	b := must(unix.Mmap(fd, 0, size, readWrite, unix.MAP_SHARED))
	writeUnseen(b)
	check(unix.Munmap(b))
	check(unix.Close(fd))
}

// The kinds of shared memory. CRIU restores anonymous memory as a memfd that it opens again.
const (
	anonymousKind = "anonymous"
	memfdKind     = "memfd"
	reopenedKind  = "reopened memfd"
)

// holdMapped is a mapper that prints its child's ID, and makes a change when it reads a line.
func holdMapped(kind, change string) {
	m := &mapper{fd: -1}
	if kind == anonymousKind {
		m.b = must(unix.Mmap(-1, 0, size, readWrite, unix.MAP_SHARED|unix.MAP_ANON))
	} else {
		m.fd = must(unix.MemfdCreate("mapped", 0))
		if check(unix.Ftruncate(m.fd, size)); kind == reopenedKind {
			m.b = mapLink(fmt.Sprintf("/proc/self/fd/%d", m.fd))
		} else {
			m.b = must(unix.Mmap(m.fd, 0, size, readWrite, unix.MAP_SHARED))
		}
	}
	copy(m.b, content)
	c := mappedChanges[slices.IndexFunc(mappedChanges, func(c mappedChange) bool { return c.name == change })]
	do := func() { c.inside(m) }
	if c.prepare != nil {
		do = c.prepare(m)
	}
	unix.Close(m.fd)
	if c.prepare == nil { // it would inherit what that has made
		m.child, m.orders = fork(m.b)
	}
	fmt.Println(m.child)
	for in := bufio.NewScanner(os.Stdin); in.Scan(); fmt.Println() {
		do()
	}
}

// However anonymous shared memory or a memfd changes after the last round, the target gets it, and the freeze compares no more than it must.
func TestMappedChangesAfterLastRound(t *testing.T) {
	for _, kind := range []string{anonymousKind, memfdKind, reopenedKind} {
		for _, c := range mappedChanges {
			if kind != anonymousKind || !strings.HasPrefix(c.name, "memfd:") {
				t.Run(filepath.Join(kind, c.name), func(t *testing.T) { c.try(t, kind) })
			}
		}
	}
}

func (c mappedChange) try(t *testing.T, kind string) {
	var pids []int
	r := newRig(t, nil, nil)
	r.pids = func() ([]int, error) {
		return slices.DeleteFunc(slices.Clone(pids), func(pid int) bool { return pid == 0 || unix.Kill(pid, 0) != nil }), nil
	}
	cmd := exec.Command("/proc/self/exe", "mapped", kind, c.name)
	cmd.Stderr = os.Stderr
	in, out := must(cmd.StdinPipe()), bufio.NewReader(must(cmd.StdoutPipe()))
	check(cmd.Start())
	defer func() { in.Close(); _ = cmd.Wait() }()
	pids = []int{cmd.Process.Pid, 0}
	must(fmt.Fscanln(out, &pids[1]))
	r.round()
	r.round()
	g := r.shared[0]
	if c.outside == nil {
		must(fmt.Fprintln(in))
		must(out.ReadByte())
	}
	for m := range must(proc.Maps(pids[0])) {
		if m.Shared() && c.outside != nil {
			c.outside(t, pids, int64(m.Start), fmt.Sprintf("/proc/%d/%s", pids[0], m.Link()))
		}
	}
	if n, err := r.freeze()[g.id.ID], r.arrived(g.id.ID, g.file); err != nil || n < c.least || n > c.most {
		t.Errorf("%d pages compared, want %d to %d; %v", n, c.least, c.most, err)
	}
}
