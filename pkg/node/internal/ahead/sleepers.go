package ahead

import (
	"encoding/binary"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"github.com/checkpoint-restore/go-criu/v7/rpc"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// Sleepers are the processes that were dumped ahead, for one dump of the frozen container. nil has none.
type Sleepers struct {
	dir string

	mu    sync.Mutex // the look at memory can outlive a cancelled dump
	wires *kernel.Tripwires
	all   map[int]*sleeper // by pid on this host; nil: closed
}

type sleeper struct {
	threads     []thread
	pagemap     string        // its image
	pages, vdso *memory.Pages // that this names, and those among them that are the kernel's
	copied      bool
}

type thread struct {
	kernel.Thread
	dumped kernel.Portrait
}

// look tells whether nobody else has changed the thread.
func (t thread) look(wires *kernel.Tripwires) (now kernel.Portrait, same bool) {
	now, ok := wires.Look(t.Thread)
	return now, ok && now.Outward == t.dumped.Outward && !now.Signalled && !now.Reports
}

// slept tells whether no thread has been in its program since the dump. They are stopped, which has ended each one's call.
func (p *sleeper) slept(wires *kernel.Tripwires) bool {
	return !slices.ContainsFunc(p.threads, func(t thread) bool {
		now, same := t.look(wires)
		return !same || now.Events != 1 || now.Call < 0 || !blocked.Interrupts(now.Result)
	})
}

// Len is how many there are.
func (s *Sleepers) Len() int {
	if s == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.all)
}

// Offer tells the CRIU that gets these options of the images.
func (s *Sleepers) Offer(opts *rpc.CriuOpts) {
	if s != nil {
		opts.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(opts.ProtoReflect().GetUnknown(), optAheadDir, protowire.BytesType), s.dir))
	}
}

// Pages returns those that the images of a process name, and those of its vDSO, if it has slept since; else nil. CRIU must hold the process.
func (s *Sleepers) Pages(pid int) (named, vdso *memory.Pages) {
	if s == nil {
		return nil, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.all[pid]; p != nil && p.slept(s.wires) {
		return p.pages, p.vdso
	}
	return nil, nil
}

// Copied says that the frozen process has just these pages, and that the target gets all of them without CRIU.
func (s *Sleepers) Copied(pid int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.all[pid]; p != nil {
		p.copied = true
	}
}

// Decide tells CRIU, which holds all these processes and has dumped none, whose images it may take over. After an error it takes over none.
func (s *Sleepers) Decide(pids []int) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.all) == 0 {
		return nil
	}
	told := s.parentsToBeTold(pids)
	maps.DeleteFunc(s.all, func(_ int, p *sleeper) bool {
		return !p.copied || told[p.threads[0].dumped.Process] || !p.slept(s.wires)
	})
	if err := s.wires.Missed(); err != nil {
		clear(s.all)
		return err
	}
	var list []byte
	for _, pid := range slices.Sorted(maps.Keys(s.all)) {
		list = binary.NativeEndian.AppendUint32(list, uint32(pid))
	}
	return quick.WriteFile(filepath.Join(s.dir, "asleep"), list, 0o600) // a part of it is as true
}

// parentsToBeTold finds those whose wait would report a child's stop or continuation. Only the parent itself can tell whether it knows already.
func (s *Sleepers) parentsToBeTold(pids []int) map[kernel.ID]bool {
	parents := map[kernel.ID]bool{}
	for _, pid := range pids {
		var t kernel.Thread
		if p := s.all[pid]; p != nil {
			t = p.threads[0].Thread
		} else {
			t, _ = kernel.ThreadOf(pid) // one that has ended has nothing to report
		}
		if now, _ := s.wires.Look(t); now.Reports {
			parents[now.Parent] = true
		}
	}
	return parents
}

// Skipped counts those whose images a CRIU that has ended has taken over.
func (s *Sleepers) Skipped() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.all {
		if unix.Access(p.pagemap, unix.F_OK) != nil {
			n++
		}
	}
	return n
}

// Close removes the tripwires. It may be repeated.
func (s *Sleepers) Close() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.all != nil {
		s.all = nil
		go s.wires.Close() // the kernel visits every task of the host
	}
}
