package memtrack

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// TestMain makes this binary the process that is watched when it is told to.
func TestMain(m *testing.M) {
	if len(os.Args) == 2 && os.Args[1] == "opener" {
		if err := ServeOpener(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	if what := os.Getenv("VZ_MEMTRACK"); what != "" {
		if err := behave(what); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// behave is a process whose memory changes in every way: several threads that write, mappings that come, go, grow, move and are emptied,
// children that run another program. Its standard input tells it to execute itself anew.
func behave(what string) error {
	if what == "kinds" {
		return kinds()
	}
	if what == "filtered" {
		return inThreads(1, callFiltered)
	}
	if what == "waiting" {
		return inThreads(8, waitForEvents)
	}
	if what == "executing" {
		return execute()
	}
	if what == "replacing" {
		return replace()
	}
	if what == "receiving" {
		if err := receiveLong(); err != nil {
			return err
		}
		what = "allocating"
	}
	if what == "scattered" {
		if err := scatter(); err != nil {
			return err
		}
		what = "allocating"
	}
	if what == "allocating" {
		return allocate(leastRegistered/8, leastRegistered*4)
	}
	if what == "direct" {
		f, err := os.OpenFile("/proc/self/exe", os.O_RDONLY|unix.O_DIRECT, 0)
		if err != nil {
			return err
		}
		defer f.Close()
	}
	const size = 16 << 20
	still, err := anonymous(size)
	if err != nil {
		return err
	}
	for i := 0; i < size; i += pageSize {
		still[i] = 1
	}
	if what == "moving" {
		return move(still)
	}
	fmt.Println("ready")
	if what == "still" || what == "direct" {
		time.Sleep(time.Hour)
	}
	for w := range 3 {
		go func() {
			r := rand.New(rand.NewPCG(uint64(w), 1))
			for {
				still[r.IntN(size/4)]++
			}
		}()
	}
	go func() {
		b := make([]byte, 1)
		if _, err := os.Stdin.Read(b); err == nil {
			_ = syscall.Exec("/proc/self/exe", os.Args, os.Environ())
		}
	}()
	r := rand.New(rand.NewPCG(9, 9))
	for {
		m, err := anonymous(r.IntN(64)*pageSize + pageSize)
		if err != nil {
			return err
		}
		for i := 0; i < len(m); i += pageSize {
			m[i] = byte(r.Uint32())
		}
		switch r.IntN(4) {
		case 0:
			if m, err = unix.Mremap(m, len(m)+32*pageSize, unix.MREMAP_MAYMOVE); err != nil {
				return err
			}
			m[len(m)-1] = 1
		case 1:
			if err := unix.Madvise(m, unix.MADV_DONTNEED); err != nil {
				return err
			}
			m[0] = byte(r.Uint32())
		case 2:
			if err := exec.Command("/bin/true").Run(); err != nil {
				return err
			}
		}
		if r.IntN(8) > 0 {
			if err := unix.Munmap(m); err != nil {
				return err
			}
		}
	}
}

// move has a process take a step for each byte that it reads: half of its memory moves away, then back, where all is written, and then all is written again.
func move(mem []byte) error {
	half := len(mem) / 2
	hole, err := anonymous(half)
	if err != nil {
		return err
	}
	here, away := unsafe.Pointer(&mem[half]), unsafe.Pointer(&hole[0])
	remap := func(from, to unsafe.Pointer) error {
		_, _, errno := unix.Syscall6(unix.SYS_MREMAP, uintptr(from), uintptr(half), uintptr(half), unix.MREMAP_MAYMOVE|unix.MREMAP_FIXED, uintptr(to), 0)
		if errno != 0 {
			return fmt.Errorf("mremap: %w", errno)
		}
		return nil
	}
	write := func() error {
		for i := 0; i < len(mem); i += pageSize {
			mem[i]++
		}
		return nil
	}
	back := func() error { return errors.Join(remap(away, here), write()) }
	for _, step := range []func() error{func() error { return remap(here, away) }, back, write} {
		fmt.Println("ready")
		if _, err := os.Stdin.Read(make([]byte, 1)); err != nil {
			return err
		}
		if err := step(); err != nil {
			return err
		}
	}
	fmt.Println("ready")
	time.Sleep(time.Hour)
	return nil
}

func anonymous(size int) ([]byte, error) {
	return unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
}

func start(t *testing.T, what string) (pid int, anew func()) {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), "VZ_MEMTRACK="+what)
	cmd.Stderr = os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: unix.SIGKILL}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	in, err := cmd.StdinPipe()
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
	ready := func() {
		if _, err := io.ReadFull(out, make([]byte, len("ready\n"))); err != nil {
			t.Fatal(err)
		}
	}
	ready()
	return cmd.Process.Pid, func() {
		fmt.Fprint(in, "x") // one byte for one time
		ready()
	}
}

func newTracker(t *testing.T) *Tracker {
	level := slog.LevelInfo
	if testing.Verbose() {
		level = slog.LevelDebug
	}
	tr := New([]string{"/proc/self/exe", "opener"}, slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: level})))
	t.Cleanup(tr.Close)
	return tr
}

// freeze stops every thread, as the freezer does.
func freeze(t *testing.T, pid int) {
	t.Helper()
	if err := unix.Kill(pid, unix.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	for {
		running := false
		stats, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
		for _, s := range stats {
			b, err := os.ReadFile(s)
			running = running || err == nil && !strings.Contains(string(b), ") T ")
		}
		if !running {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

// copied is what a follower knows for sure of a process.
type copied map[uint64][]byte

func (c copied) take(t *testing.T, p Process, read bool) {
	t.Helper()
	if p.Anew {
		clear(c)
	}
	mem, err := os.Open(fmt.Sprintf("/proc/%d/mem", p.Pid))
	if err != nil {
		t.Fatal(err)
	}
	defer mem.Close()
	for _, ch := range p.Changes {
		for page := ch.First; page < ch.First+ch.Pages; page++ {
			delete(c, page)
			b := make([]byte, pageSize)
			if !read || !ch.Sure {
				continue
			}
			if _, err := mem.ReadAt(b, int64(page*pageSize)); err == nil {
				c[page] = b
			}
		}
	}
}

// compare looks at every page of the frozen process that a dump would have.
func (c copied) compare(t *testing.T, pid int) (known, all int) {
	t.Helper()
	maps, err := mappings(pid)
	if err != nil {
		t.Fatal(err)
	}
	pagemap, err := os.Open(fmt.Sprintf("/proc/%d/pagemap", pid))
	if err != nil {
		t.Fatal(err)
	}
	defer pagemap.Close()
	s := &scanner{pagemap: pagemap, vec: make([]pageRegion, 16)}
	b := make([]byte, pageSize)
	for _, m := range maps {
		err := s.scan(own(m.start, m.end), func(r pageRegion) {
			for at := r.start; at < r.end; at += pageSize {
				all++
				had, ok := c[at/pageSize]
				if !ok {
					continue
				}
				known++
				if err := readMemory(pid, at, b); err != nil {
					t.Fatal(err)
				}
				if !bytes.Equal(b, had) {
					t.Errorf("page %#x has changed and nobody said so", at)
				}
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return known, all
}

// What the tracker does not name is as it was read, whatever the process does, a new program included.
func TestNothingIsMissed(t *testing.T) {
	pid, anew := start(t, "busy")
	tr := newTracker(t)
	c := copied{}
	watched := func() bool { w := tr.watched[pid]; return w != nil && w.fd >= 0 }
	for round := 0; round < 12 || !watched() && round < 100; round++ {
		ps := tr.Look([]int{pid})
		if len(ps) != 1 {
			t.Fatalf("%d processes", len(ps))
		}
		if tr.unable != nil {
			t.Skip(tr.unable)
		}
		c.take(t, ps[0], true)
		if round == 6 {
			anew()
		}
		time.Sleep(5 * time.Millisecond) // it changes something
	}
	freeze(t, pid)
	last := tr.Last([]int{pid})
	if len(last) != 1 || len(last[0].Changes) == 0 {
		t.Fatalf("last look: %+v", last)
	}
	c.take(t, last[0], false)
	known, all := c.compare(t, pid)
	t.Logf("%d of %d pages need not be read again", known, all)
	if known < all/4 {
		t.Error("too little is known to mean anything")
	}
	if err := unix.Kill(pid, unix.SIGCONT); err != nil {
		t.Error(err)
	}
}

// An idle process is not looked at twice, and a page that is written alone is named alone.
func TestOnlyWhatChanged(t *testing.T) {
	pid, _ := start(t, "still")
	tr := newTracker(t)
	count := func() (sure uint64) {
		for _, c := range tr.Look([]int{pid})[0].Changes {
			if c.Sure {
				sure += c.Pages
			}
		}
		return sure
	}
	first := count()
	if tr.unable != nil {
		t.Skip(tr.unable)
	}
	if first < 4096 {
		t.Errorf("the first look found %d pages", first)
	}
	if second := count(); second > first/4 {
		t.Errorf("the second look found %d pages of %d", second, first)
	}
}

// Memory that was moved away and back becomes one mapping with what is before it, and the kernel watches none of it any more, but remembers what it had
// protected.
func TestMovedBack(t *testing.T) {
	pid, step := start(t, "moving")
	tr := newTracker(t)
	for range 3 { // before it moves, when it is away, and when it is back
		tr.Look([]int{pid})
		step()
	}
	if tr.unable != nil {
		t.Skip(tr.unable)
	}
	freeze(t, pid)
	changed := uint64(0)
	for _, c := range tr.Last([]int{pid})[0].Changes {
		if c.Sure { // the others are named whether they have changed or not
			changed += c.Pages
		}
	}
	if changed < 4096 {
		t.Errorf("%d pages were seen to change, of at least 4096 that were written", changed)
	}
}

func TestDirectReaderIsNotTrusted(t *testing.T) {
	pid, _ := start(t, "direct")
	tr := newTracker(t)
	for range 2 {
		for _, c := range tr.Look([]int{pid})[0].Changes {
			if c.Sure {
				t.Fatalf("sure of %+v", c)
			}
		}
	}
}

// The injected call leaves system calls as they were: none fails that would not have.
func TestInterruptedCalls(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	cmd := exec.Command("sh", "-c", "sleep 0.5 && read x && wait && echo $x")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	cmd.Stdout = &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	opened := 0
	for begun := time.Now(); time.Since(begun) < time.Second; {
		for _, pid := range family(cmd.Process.Pid) {
			fd, _, err := register(pid, -1)
			if err == nil {
				opened++
				unix.Close(fd)
			}
		}
	}
	fmt.Fprintln(in, "fine")
	if err := cmd.Wait(); err != nil || out.String() != "fine\n" {
		t.Errorf("after %d calls: %q, %v", opened, out.String(), err)
	}
	if opened == 0 {
		t.Error("no call succeeded")
	}
}

func family(pid int) []int {
	all := []int{pid}
	b, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", pid, pid))
	for _, f := range strings.Fields(string(b)) {
		var child int
		if _, err := fmt.Sscan(f, &child); err == nil {
			all = append(all, child)
		}
	}
	return all
}
