package lazypages

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/checkpoint-restore/go-criu/v7/rpc"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/criu/criutest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/memorder"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages/lazytest"
	"github.com/vzcluster/vzcluster/pkg/node/memtest"
)

// moved is a process that was frozen, and whose memory is in a store now.
type moved struct {
	*memtest.Report
	t      testing.TB
	criu   string
	dir    string // CRIU's work directory
	images string
	cgroup string // by which it is killed
	pid    int
	store  *pagestore.Store
	spare  uint64

	limited string // the cgroup that may limit its memory

	held time.Duration // from the word that it may begin until everything was held
	free time.Time     // when it was let go
}

// freeze starts a checker with so much memory, has it carry out some orders, dumps it, and takes its pages into a store.
func freeze(t testing.TB, mib int, orders ...memtest.Order) *moved {
	t.Helper()
	path := criutest.Own(t)
	base, err := os.MkdirTemp("/dev/shm", "lazypages-")
	if err != nil {
		t.Fatal(err)
	}
	m := &moved{t: t, criu: path, dir: filepath.Join(base, "work"), images: filepath.Join(base, "images")}
	t.Cleanup(func() { os.RemoveAll(base) })
	for _, d := range []string{m.dir, m.images} {
		if err := os.Mkdir(d, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	m.cgroup, m.limited = newCgroup(t, "freezer", filepath.Base(base)), newCgroup(t, "memory", filepath.Base(base))
	m.begin(filepath.Join(base, "report"), mib)
	for _, o := range orders {
		m.ask(o)
	}
	m.dump()
	if m.store, err = lazytest.Take(m.images, filepath.Join(base, "store"), uint64(2*mib+mib/8+256)<<20); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = m.store.Remove() })
	return m
}

// newCgroup makes a cgroup where there is this controller: in v2 it is the same for all.
func newCgroup(t testing.TB, controller, name string) string {
	dir := filepath.Join("/sys/fs/cgroup", controller, name)
	if _, err := os.Stat(filepath.Dir(dir)); err != nil {
		dir = filepath.Join("/sys/fs/cgroup", name)
	}
	if _, err := os.Stat(dir); err == nil {
		return dir
	}
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Skipf("no cgroup: %v", err)
	}
	t.Cleanup(func() {
		for range 1000 {
			if err := os.Remove(dir); err == nil {
				return
			}
			time.Sleep(time.Millisecond)
		}
		t.Errorf("%s is still in use", dir)
	})
	return dir
}

func (m *moved) begin(file string, mib int) {
	var err error
	if m.Report, err = memtest.Open(file); err != nil {
		m.t.Fatal(err)
	}
	m.Size.Store(uint64(mib) << 20)
	cmd := exec.Command("/proc/self/exe", "checker", file)
	cmd.Dir = "/"
	cmd.Env = []string{"GOMAXPROCS=2"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		m.t.Fatal(err)
	}
	m.pid = cmd.Process.Pid
	go func() { _ = cmd.Wait() }()
	m.t.Cleanup(func() { _ = unix.Kill(m.pid, unix.SIGKILL) })
	m.until("the checker has its memory", func() bool { return m.Ready.Load() == 1 })
}

func (m *moved) until(what string, f func() bool) {
	m.t.Helper()
	for deadline := time.Now().Add(time.Minute); !f(); time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			m.t.Fatalf("not within a minute: %s", what)
		}
	}
}

func (m *moved) options(dir string) (*rpc.CriuOpts, func()) {
	images, err := os.Open(dir)
	if err != nil {
		m.t.Fatal(err)
	}
	work, err := os.Open(m.dir)
	if err != nil {
		m.t.Fatal(err)
	}
	return &rpc.CriuOpts{
		ImagesDirFd: proto.Int32(int32(images.Fd())), WorkDirFd: proto.Int32(int32(work.Fd())),
		ManageCgroups: proto.Bool(true), ManageCgroupsMode: rpc.CriuCgMode_IGNORE.Enum(), LogLevel: proto.Int32(2),
	}, func() {
		images.Close()
		work.Close()
	}
}

func (m *moved) dump() {
	w, err := criu.Start(criu.Config{Path: m.criu, Dir: m.dir})
	if err != nil {
		m.t.Fatal(err)
	}
	opts, done := m.options(m.images)
	defer done()
	opts.Pid = proto.Int32(int32(m.pid))
	all := append(children(m.pid), m.pid)
	if err := w.Dump(context.Background(), opts, nil); err != nil {
		m.t.Fatal(err)
	}
	m.until("their numbers are free", func() bool {
		return !slices.ContainsFunc(all, func(pid int) bool { return unix.Kill(pid, 0) == nil })
	})
}

func (m *moved) config() KeeperConfig {
	return KeeperConfig{Dir: m.dir, Cgroup: m.cgroup, Record: m.dir + ".record"}
}

// restore starts a keeper and restores from the store. hold is called when everything is held.
func (m *moved) restore(hold func() error) (*Keeper, error) {
	k, err := Start(m.config(), []string{"/proc/self/exe", "keep"})
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(k.Stop)
	w, err := criu.Start(criu.Config{Path: m.criu, Dir: m.dir, Cgroups: slices.Compact([]string{m.cgroup, m.limited})})
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(w.Kill)
	m.until("there is a filler", func() bool { return child(k.Pid()) != 0 })
	begun := time.Now()
	complete, err := k.Prepare(m.images, m.store, "", m.spare)
	if err != nil {
		m.t.Fatal(err)
	}
	opts, done := m.options(complete)
	defer done()
	opts.LazyPages = proto.Bool(true)
	return k, w.Restore(context.Background(), opts, criu.Hooks{criu.PostRestore: func(context.Context, int) error {
		m.held = time.Since(begun)
		if hold != nil {
			return hold()
		}
		m.free = time.Now()
		return nil
	}})
}

func (m *moved) ask(o memtest.Order) {
	m.t.Helper()
	if err := m.Ask(o, time.Minute); err != nil {
		m.t.Fatal(err)
	}
}

func (m *moved) right() {
	m.t.Helper()
	if n := m.Wrong.Load(); n != 0 {
		m.t.Errorf("%d words of memory are wrong: %v", n, m.Findings())
	}
}

// settled forgets the time that the checker stood still for the move.
func (m *moved) settled() {
	n := m.Checks.Load()
	m.until("the checker runs", func() bool { return m.Checks.Load() > n+1 })
	m.Stall.Store(0)
}

// children returns the processes that another one has started.
func children(parent int) (all []int) {
	lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", parent)) // of each thread
	for _, l := range lists {
		b, _ := os.ReadFile(l)
		for _, f := range strings.Fields(string(b)) {
			if pid, err := strconv.Atoi(f); err == nil {
				all = append(all, pid)
			}
		}
	}
	return all
}

// child returns one of them, 0 if there is none.
func child(parent int) int { return append(children(parent), 0)[0] }

func TestRestore(t *testing.T) {
	m := freeze(t, 200)
	k, err := m.restore(nil)
	if err != nil {
		t.Fatal(err)
	}
	m.settled()
	m.ask(memtest.OrderAll)
	<-k.Ended()
	stall := time.Duration(m.Stall.Load())
	m.ask(memtest.OrderAll)
	m.right()
	t.Log("longest stall while memory was filled:", stall)
}

// A process that moves, gives back and forks its memory before it is there sees what it would have seen.
func TestChangesWhileFilling(t *testing.T) {
	m := freeze(t, 100)
	m.Give(memorder.Grow) // the first thing that it does
	k, err := m.restore(nil)
	if err != nil {
		t.Fatal(err)
	}
	m.until("it has answered", func() bool { return m.Orders.Load() == 1 })
	for _, o := range []memtest.Order{memtest.OrderFork, memtest.OrderShuffle, memtest.OrderFork, memtest.OrderAll} {
		m.ask(o)
	}
	<-k.Ended()
	m.ask(memtest.OrderFork)
	m.right()
}

// The kernel takes no page while a thread is giving memory back.
func TestEndlessPurges(t *testing.T) {
	m := freeze(t, 100, memorder.Purge)
	k, err := m.restore(nil)
	if err != nil {
		t.Fatal(err)
	}
	select {
	case <-k.Ended():
	case <-time.After(time.Minute):
		t.Fatal("its memory is not complete after a minute")
	}
	m.ask(memtest.OrderAll)
	m.right()
}

// Pages that are still missing move to where memory has just been given back.
func TestMovesToEmptiedMemory(t *testing.T) { restoreWith(t, memorder.Compact) }

// The events are those of two threads, of which one takes the place that the other has left.
func TestMovesThatLeaveTheirPlaceMapped(t *testing.T) { restoreWith(t, memorder.Detour) }

func restoreWith(t *testing.T, order memtest.Order) {
	m := freeze(t, 100)
	m.Give(order)
	k, err := m.restore(nil)
	if err != nil {
		t.Fatal(err)
	}
	m.until("it has answered", func() bool { return m.Orders.Load() == 1 })
	<-k.Ended()
	m.ask(memtest.OrderAll)
	m.right()
}

// If that memory was given back so often that it is being unregistered, the process may be killed. It must not go on with zeros.
func TestMovesToUnregisteredMemory(t *testing.T) {
	m := freeze(t, 400)
	m.Give(memorder.Compact + mostRemovals*memorder.Again)
	k, err := m.restore(nil)
	if err != nil {
		t.Fatal(err)
	}
	<-k.Ended()
	lost := Lost(m.config().Record)
	if t.Log("lost:", lost); lost {
		m.until("it was killed", func() bool { return len(procs(m.cgroup)) == 0 })
		return
	}
	m.until("it has answered", func() bool { return m.Orders.Load() == 1 })
	m.ask(memtest.OrderAll)
	m.right()
}

func TestThreadsMoveMemory(t *testing.T) { whileFilling(t, memorder.Realloc) }

func TestWipeOnFork(t *testing.T) { whileFilling(t, memorder.Wiped) }

func whileFilling(t *testing.T, o memtest.Order) {
	m := freeze(t, 16, memorder.Scatter)
	m.Give(o)
	k, err := m.restore(nil)
	if err != nil {
		t.Fatal(err)
	}
	m.until("it has answered", func() bool { return m.Orders.Load() == 2 })
	<-k.Ended()
	m.right()
}

// end kills the process, which may be gone, and waits for the end of its keeper.
func (m *moved) end(k *Keeper) {
	m.t.Helper()
	_ = unix.Kill(m.pid, unix.SIGKILL)
	m.until("the process has ended", func() bool { return unix.Kill(m.pid, 0) != nil })
	select {
	case <-k.Ended():
	case <-time.After(time.Minute):
		m.t.Fatal("its keeper is still there")
	}
}

// Memory that two processes have in common stays common where there is no room for more.
func TestCommonMemory(t *testing.T) {
	const mib = 60
	m := freeze(t, mib, memtest.OrderTwin)
	for _, spare := range []uint64{1 << 30, 1 << 20} {
		m.spare = spare
		k, err := m.restore(nil)
		if err != nil {
			t.Fatal(err)
		}
		<-k.Ended()
		rounds := m.Rounds.Load()
		m.until("the child has checked everything", func() bool { return m.Rounds.Load() > rounds+1 })
		m.right()
		own := privateMiB(t, int(m.Twin.Load()))
		if common := own < mib/2; common != (spare < mib<<20) {
			t.Errorf("with %d MiB to spare the child has %d of %d MiB for itself", spare>>20, own, mib)
		}
		m.end(k)
		m.until("the child has ended", func() bool { return unix.Kill(int(m.Twin.Load()), 0) != nil })
	}
}

func TestTwentyProcesses(t *testing.T) {
	m := freeze(t, 8, slices.Repeat([]memtest.Order{memtest.OrderTwin}, 19)...)
	m.spare = 1 << 30 // each gets all pages for itself
	k, err := m.restore(nil)
	if err != nil {
		t.Fatal(err)
	}
	rounds := m.Rounds.Load()
	<-k.Ended()
	m.until("they have checked everything", func() bool { return m.Rounds.Load() > rounds+100 })
	m.right()
	if n := len(procs(m.cgroup)); n != 20 {
		t.Errorf("%d processes", n)
	}
	m.end(k)
	m.until("all have ended", func() bool { return len(procs(m.cgroup)) == 0 })
}

// privateMiB is what no other process has.
func privateMiB(t *testing.T, pid int) int {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
	if err != nil {
		t.Fatal(err)
	}
	sum := 0
	for line := range strings.Lines(string(b)) {
		var kib int
		if n, _ := fmt.Sscanf(line, "Private_Clean: %d", &kib); n == 1 {
			sum += kib
		}
		if n, _ := fmt.Sscanf(line, "Private_Dirty: %d", &kib); n == 1 {
			sum += kib
		}
	}
	return sum >> 10
}

// Whenever a filler dies, the process goes on with the right memory, or it dies.
func TestFillerDies(t *testing.T) {
	m := freeze(t, 100)
	survived := 0
	for try := range 8 {
		k, err := m.restore(nil)
		if err != nil {
			t.Fatal(err)
		}
		for f := 0; f < 3; { // the first one at once, the next as soon as it has begun
			select {
			case <-k.Ended():
				f = 3
				continue
			default:
			}
			if pid := child(k.Pid()); pid != 0 {
				time.Sleep(time.Duration(try*f) * time.Millisecond) // any moment will do
				_ = unix.Kill(pid, unix.SIGKILL)
				f++
			}
		}
		<-k.Ended()
		if !Lost(m.config().Record) {
			survived++
			m.ask(memtest.OrderAll)
		}
		m.right()
		m.end(k)
	}
	t.Logf("it survived %d times of 8", survived)
	if survived == 0 {
		t.Error("it never survived")
	}
}

// Without its keeper the filler goes on.
func TestKeeperDies(t *testing.T) {
	m := freeze(t, 100)
	k, err := m.restore(nil)
	if err != nil {
		t.Fatal(err)
	}
	filler := child(k.Pid())
	if err := unix.Kill(k.Pid(), unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	m.ask(memtest.OrderAll)
	m.until("the filler has ended", func() bool { return unix.Kill(filler, 0) != nil })
	m.ask(memtest.OrderAll)
	m.right()
	if complete, err := Watch(t.Context(), m.config().Record); err != nil || !complete {
		t.Errorf("complete %v, %v", complete, err)
	}
	m.end(k)
}

// When both die, whoever watches hears of it: what was missing reads as zeros.
func TestBothDie(t *testing.T) {
	m := freeze(t, 150)
	for range 5 { // it may be complete before they are dead
		k, err := m.restore(nil)
		if err != nil {
			t.Fatal(err)
		}
		filler := child(k.Pid())
		_ = unix.Kill(k.Pid(), unix.SIGKILL)
		_ = unix.Kill(filler, unix.SIGKILL)
		complete, err := Watch(t.Context(), m.config().Record)
		if err != nil {
			t.Fatal(err)
		}
		m.end(k)
		if complete == Lost(m.config().Record) {
			t.Errorf("complete %v, lost %v", complete, !complete)
		}
		if !complete {
			return
		}
	}
	t.Error("they were always faster")
}

// A container that needs more than its limit meets the kernel's OOM killer, as it would have without a move; and one that just fits runs on.
func TestMemoryLimit(t *testing.T) {
	m := freeze(t, 60)
	file := filepath.Join(m.limited, "memory.limit_in_bytes")
	if _, err := os.Stat(file); err != nil {
		file = filepath.Join(m.limited, "memory.max")
	}
	for _, mib := range []int{40, 120} {
		if err := os.WriteFile(file, fmt.Appendf(nil, "%d", mib<<20), 0); err != nil {
			t.Skipf("no memory controller: %v", err)
		}
		k, err := m.restore(nil)
		if err != nil && mib == 120 { // else it may have been killed before CRIU was done with it
			t.Fatal(err)
		}
		<-k.Ended()
		if mib == 120 {
			m.ask(memtest.OrderAll)
		} else {
			m.until("it was killed", func() bool { return len(procs(m.cgroup)) == 0 })
		}
		m.right()
		m.end(k)
	}
}

func procs(cgroup string) []string {
	b, _ := os.ReadFile(filepath.Join(cgroup, "cgroup.procs"))
	return strings.Fields(string(b))
}

// A restore that is given up leaves nothing behind, and can be done again.
func TestGivenUp(t *testing.T) {
	m := freeze(t, 20)
	no := errors.New("no")
	k, err := m.restore(func() error { return no })
	if !errors.Is(err, no) {
		t.Fatal(err)
	}
	m.end(k)
	for _, f := range []string{"never asked", "asked in vain"} {
		k, err := Start(m.config(), []string{"/proc/self/exe", "keep"})
		if err != nil {
			t.Fatal(err)
		}
		filler := 0
		m.until("it has a filler", func() bool { filler = child(k.Pid()); return filler != 0 })
		if f == "asked in vain" {
			os.Remove(filepath.Join(m.dir, planFile))
			c, err := net.Dial("unix", filepath.Join(m.dir, socketName))
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
		} else {
			k.Stop()
		}
		<-k.Ended()
		if unix.Kill(filler, 0) == nil {
			t.Errorf("%s: the filler is still there", f)
		}
	}
	if k, err = m.restore(nil); err != nil {
		t.Fatal(err)
	}
	m.ask(memtest.OrderAll)
	m.right()
	m.end(k)
}

// BenchmarkRestore has a process with so much memory restored, again and again. In ms: from the order to restore until everything is held
// before its first instruction, from then until no memory is missing, and for how long the process stood still at most in that time.
func BenchmarkRestore(b *testing.B) {
	for _, mib := range []int{64, 256, 1024, 4096} {
		b.Run(fmt.Sprintf("%dMiB", mib), func(b *testing.B) {
			m := freeze(b, mib)
			var held, filled, stall time.Duration
			b.ResetTimer()
			for b.Loop() {
				k, err := m.restore(nil)
				if err != nil {
					b.Fatal(err)
				}
				held += m.held
				m.settled()
				<-k.Ended()
				filled += time.Since(m.free)
				stall = max(stall, time.Duration(m.Stall.Load()))
				m.end(k)
			}
			m.right()
			for name, d := range map[string]time.Duration{"held-ms": held / time.Duration(b.N), "filled-ms": filled / time.Duration(b.N), "stall-ms": stall} {
				b.ReportMetric(float64(d.Microseconds())/1000, name)
			}
		})
	}
}
