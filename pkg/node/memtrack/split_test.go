package memtrack

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// replace is a process that puts one mapping in the place of another, and grows it. The kernel grows only what is one mapping.
func replace() error {
	fmt.Println("ready")
	for r := rand.New(rand.NewPCG(1, 1)); ; {
		m, err := anonymous((1 + r.IntN(64)) * pageSize)
		if err != nil {
			return err
		}
		for i := 0; i < len(m); i += pageSize {
			m[i] = 1
		}
		if m, err = unix.Mremap(m, len(m)+32*pageSize, unix.MREMAP_MAYMOVE); err != nil {
			return fmt.Errorf("mremap: %w", err)
		}
		if err := unix.Munmap(m); err != nil {
			return err
		}
	}
}

// allocate is a process that maps and fills so many pages, and attaches a segment, for each byte that it reads.
func allocate(pages ...int) error {
	for _, n := range pages {
		fmt.Println("ready")
		if _, err := os.Stdin.Read(make([]byte, 1)); err != nil {
			return err
		}
		m, err := anonymous(n * pageSize)
		if err != nil {
			return err
		}
		for i := 0; i < len(m); i += pageSize {
			m[i] = 1
		}
		id, err := unix.SysvShmGet(unix.IPC_PRIVATE, pageSize, 0o600)
		if err != nil {
			return err
		}
		_, err = unix.SysvShmAttach(id, 0, 0)
		if _, rerr := unix.SysvShmCtl(id, unix.IPC_RMID, nil); err != nil || rerr != nil {
			return errors.Join(err, rerr)
		}
	}
	fmt.Println("ready")
	time.Sleep(time.Hour)
	return nil
}

// receiveLong returns when another thread waits on a socket with a timeout.
func receiveLong() error {
	fds, err := unix.Socketpair(unix.AF_LOCAL, unix.SOCK_STREAM, 0)
	if err == nil {
		err = unix.SetsockoptTimeval(fds[0], unix.SOL_SOCKET, unix.SO_RCVTIMEO, &unix.Timeval{Sec: 3600})
	}
	if err != nil {
		return err
	}
	tid := make(chan int)
	go func() {
		runtime.LockOSThread()
		for tid <- unix.Gettid(); ; {
			_, _, _ = unix.Recvfrom(fds[0], make([]byte, 1), 0)
		}
	}()
	for call := fmt.Sprintf("/proc/self/task/%d/syscall", <-tid); ; time.Sleep(time.Millisecond) {
		if b, err := os.ReadFile(call); err != nil || strings.HasPrefix(string(b), fmt.Sprint(unix.SYS_RECVFROM, " ")) {
			return err
		}
	}
}

func largest(t *testing.T, pid int) mapping {
	t.Helper()
	maps, err := mappings(pid)
	if err != nil {
		t.Fatal(err)
	}
	i := slices.IndexFunc(maps, func(m mapping) bool { return m.watchable && m.end-m.start >= 16<<20 && resident(t, pid, m) >= 4096 })
	if i < 0 {
		t.Fatal("no mapping has 16 MiB of pages")
	}
	return maps[i]
}

func resident(t *testing.T, pid int, m mapping) (pages uint64) {
	t.Helper()
	runs, err := (&Tracker{vec: make([]pageRegion, 16)}).matching(fmt.Sprintf("/proc/%d/pagemap", pid), own(m.start, m.end))
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range runs {
		pages += r.Pages
	}
	return pages
}

func TestNoMappingIsSplit(t *testing.T) {
	pid, _ := start(t, "replacing")
	for n := range 40 {
		tr := newTracker(t)
		for range 25 {
			tr.Look([]int{pid})
		}
		if tr.unable != nil {
			t.Skip(tr.unable)
		}
		if maps, _ := mappings(pid); len(maps) == 0 {
			t.Fatalf("the process has failed under tracker %d", n)
		}
		tr.Close()
	}
}

// A shared mapping may be gone when its turn comes, with private memory in its place.
func TestProtectLeavesOtherMappings(t *testing.T) {
	pid, _ := start(t, "still")
	tr := newTracker(t)
	tr.Look([]int{pid})
	if tr.unable != nil {
		t.Skip(tr.unable)
	}
	m := largest(t, pid)
	if err := tr.Protect(SharedMapping{pid, m.start + pageSize, m.end - pageSize}); err == nil {
		t.Error("private memory was protected as shared memory, which hides what was written to it")
	}
	if now := largest(t, pid); now != m {
		t.Errorf("the mapping %+v has become %+v", m, now)
	}
}

// A process is stopped again only for a new mapping that is worth it.
func TestNewMappings(t *testing.T) {
	const small, large = leastRegistered / 8, leastRegistered * 4
	pid, step := start(t, "allocating")
	tr := newTracker(t)
	look := func() (sure uint64, stops int) {
		for _, c := range tr.Look([]int{pid})[0].Changes {
			if c.Sure {
				sure += c.Pages
			}
		}
		return sure, tr.watched[pid].stops
	}
	_, first := look()
	if tr.unable != nil {
		t.Skip(tr.unable)
	}
	step()
	if _, stops := look(); stops != first {
		t.Errorf("stopped for %d new pages", small)
	}
	step()
	if sure, stops := look(); sure < large || stops != first+1 {
		t.Errorf("of %d new pages %d are watched, after %d more stops", large, sure, stops-first)
	}
	if sure, stops := look(); sure >= large || stops != first+1 {
		t.Errorf("an idle process has %d written pages, after %d more stops", sure, stops-first)
	}
}

// scatter makes many mappings.
func scatter() error {
	m, err := anonymous(2 * manyMappings * pageSize)
	for at := 0; at < len(m) && err == nil; at += 2 * pageSize {
		err = unix.Mprotect(m[at:at+pageSize], unix.PROT_NONE)
	}
	return err
}

// Each stop starts the timeout of a socket again, which would then never end, and lasts the longer the more mappings there are.
func TestCostlyStopIsTheLast(t *testing.T) {
	for _, what := range []string{"receiving", "scattered"} {
		t.Run(what, func(t *testing.T) {
			pid, step := start(t, what)
			tr := newTracker(t)
			tr.Look([]int{pid})
			if tr.unable != nil {
				t.Skip(tr.unable)
			}
			step()
			step()
			var compared uint64
			for _, c := range tr.Look([]int{pid})[0].Changes {
				if !c.Sure {
					compared += c.Pages
				}
			}
			segments := 0
			maps, _ := proc.Maps(pid)
			for m := range maps {
				if m.Shared() && strings.HasPrefix(m.Path, "/SYSV") {
					if segments++; tr.Protect(SharedMapping{pid, m.Start, m.End}) == nil {
						t.Error("a new segment was protected")
					}
				}
			}
			if stops := tr.watched[pid].stops; stops != 1 || segments != 2 || compared < leastRegistered*4 {
				t.Errorf("%d stops, %d segments, and %d pages to compare", stops, segments, compared)
			}
		})
	}
}

// execute is a process with many threads that executes itself again and again.
func execute() error {
	for range 16 {
		go func() {
			runtime.LockOSThread()
			time.Sleep(time.Hour)
		}()
	}
	if len(os.Args) == 1 {
		fmt.Println("ready")
	}
	time.Sleep(rand.N(5 * time.Millisecond))
	return unix.Exec("/proc/self/exe", []string{"again", "again"}, os.Environ())
}

// An exec waits until the other threads are reaped, and meanwhile no further one can be seized.
func TestStopDuringAnExec(t *testing.T) {
	pid, _ := start(t, "executing")
	for range 200 {
		tr := newTracker(t)
		if tr.unable != nil {
			t.Skip(tr.unable)
		}
		if tr.Look([]int{pid}); tr.unable != nil {
			_ = tr.opener.cmd.Process.Kill()
			t.Fatal(tr.unable)
		}
		tr.Close()
	}
}
