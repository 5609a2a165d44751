package ahead

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	core_x86 "github.com/checkpoint-restore/go-criu/v7/crit/images/core-x86"
	"github.com/checkpoint-restore/go-criu/v7/rpc"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// Sleepers are the processes that were dumped ahead, for the dumps of one attempt. Package [asleep] knows them until they are dropped. nil has none.
type Sleepers struct {
	dir    string
	files  map[kernel.ID]*openFile
	frozen atomic.Bool // the last look holds

	open  sync.RWMutex // of wires, for who comes by way of package asleep
	wires *kernel.Tripwires

	mu   sync.Mutex       // the look at memory can outlive a cancelled dump
	all  map[int]*sleeper // by pid on this host; nil: closed
	kept kept             // by this dump
}

type sleeper struct {
	*asleep.Process
	threads     []thread
	descriptors []descriptor
	polls       bool // it has an epoll set
}

type thread struct {
	kernel.Thread
	tid, id int
	dumped  kernel.Portrait
	args    [5]uint64 // in its image
	parent  bool      // at this freeze
}

// CRIU's files of the verdicts: see criu/include/vz/sleepers.h.
const stillFile, keptFile = "still", "kept"

// add reads what the dumps need of a process's images. If it has run or ended by now, that is never used.
func (s *Sleepers) add(p *sleeper) error {
	z := &asleep.Process{Host: p.threads[0].tid, VDSO: &memory.Pages{}, Sleeps: func() bool { return s.frozen.Load() || s.sleeps(p) }}
	for i := range p.threads {
		t := &p.threads[i]
		status, _ := proc.Read(t.tid, "status")
		ids := proc.IDs(status)
		if len(ids) == 0 {
			return nil
		}
		t.id, z.Threads = ids[len(ids)-1], append(z.Threads, t.tid)
		err := criuimg.Edit(filepath.Join(s.dir, coreImage(t.id)), criuimg.Registers, &core_x86.UserX86RegsEntry{}, func(r *core_x86.UserX86RegsEntry) bool {
			t.args = [5]uint64{r.GetDi(), r.GetSi(), r.GetDx(), r.GetR10(), r.GetR8()}
			return false
		})
		if errors.Is(err, os.ErrNotExist) { // the thread has started since
			return nil
		}
		if err != nil {
			return err
		}
	}
	z.ID = p.threads[0].id
	m, err := pagemap.Read(filepath.Join(s.dir, fmt.Sprintf("pagemap-%d.img", z.ID)))
	if err != nil {
		return err
	}
	named := m.Pages()
	maps, gone := proc.Maps(z.Host)
	if gone != nil {
		return nil
	}
	for m := range maps {
		z.Shares = z.Shares || m.Shared()
		for page := m.Start / memory.PageSize; m.Path == "[vdso]" && page < m.End/memory.PageSize; page++ {
			if named.Has(page) {
				z.VDSO.Add(page, 1)
			}
		}
	}
	z.Own = memory.PagesOf(named.Except(z.VDSO))
	for _, d := range p.descriptors {
		z.Files = append(z.Files, d.File)
	}
	p.Process, s.all[z.Host] = z, p
	asleep.Add(z)
	return nil
}

// look tells whether nobody else has changed the thread.
func (t *thread) look(wires *kernel.Tripwires) (now kernel.Portrait, same bool) {
	now, ok := wires.Look(t.Thread)
	return now, ok && now.Outward == t.dumped.Outward && !now.Signalled && !now.Reports
}

// slept tells whether a thread has not been in its program since its wire was set. A freeze or a stop may have ended its call.
func slept(now kernel.Glance) bool {
	return !now.Signalled && !now.Reports && (now.Events == 0 || now.Events == 1 && now.Call >= 0 && blocked.Interrupts(now.Result))
}

// sleeps is for a process that CRIU does not hold. It shows each thread to see.
func (s *Sleepers) sleeps(p *sleeper, see ...func(*thread, *kernel.Portrait)) bool {
	s.open.RLock()
	defer s.open.RUnlock()
	for i := range p.threads {
		if s.wires == nil {
			return false
		}
		now, same := p.threads[i].look(s.wires)
		if !same || now.Traced || !slept(now.Glance) {
			return false
		}
		for _, see := range see {
			see(&p.threads[i], &now)
		}
	}
	return true
}

// lock returns false, and has not locked, if there are none.
func (s *Sleepers) lock() bool {
	if s == nil {
		return false
	}
	if s.mu.Lock(); len(s.all) == 0 {
		s.kept = kept{}
		s.mu.Unlock()
		return false
	}
	return true
}

// keep drops the others.
func (s *Sleepers) keep(those func(*sleeper) bool) {
	maps.DeleteFunc(s.all, func(_ int, p *sleeper) bool {
		if p.Dropped() || !those(p) {
			p.Drop()
		}
		return p.Dropped()
	})
}

// sift is keep on several processors.
func (s *Sleepers) sift(those func(*sleeper) bool) {
	quick.Map(slices.Collect(maps.Values(s.all)), func(p *sleeper) (_ struct{}) {
		if !p.Dropped() && !those(p) {
			p.Drop()
		}
		return
	})
	s.keep(func(*sleeper) bool { return true })
}

// orNone drops all after an error.
func (s *Sleepers) orNone(err error) error {
	if err != nil {
		s.keep(func(*sleeper) bool { return false })
	}
	return err
}

// Len is how many there are.
func (s *Sleepers) Len() int {
	if !s.lock() {
		return 0
	}
	defer s.mu.Unlock()
	return len(s.all)
}

// Dir has their images.
func (s *Sleepers) Dir() string {
	if s == nil {
		return ""
	}
	return s.dir
}

// Images returns the paths of those, in the order of their names.
func (s *Sleepers) Images() (paths []string) {
	if !s.lock() {
		return nil
	}
	defer s.mu.Unlock()
	for _, p := range s.all {
		names := imagesOf(p.ID, p.listed(nil))
		if len(p.descriptors) == 0 {
			names = names[:len(names)-1]
		}
		for _, name := range names {
			paths = append(paths, filepath.Join(s.dir, name))
		}
	}
	slices.Sort(paths)
	return paths
}

func (p *sleeper) listed(calls blocked.Calls) []Thread {
	all := make([]Thread, len(p.threads))
	for i := range p.threads {
		t := &p.threads[i]
		all[i].ID = t.id
		if args, ok := calls.Args(t.tid); ok && args != t.args {
			all[i].Args = new(args)
		}
	}
	return all
}

// Offer tells the CRIU that gets these options of the images.
func (s *Sleepers) Offer(opts *rpc.CriuOpts) error {
	if s == nil {
		return nil
	}
	s.frozen.Store(false)                                // this CRIU has not been told
	for _, name := range []string{stillFile, keptFile} { // of an earlier dump
		if err := os.Remove(filepath.Join(s.dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	opts.ProtoReflect().SetUnknown(protowire.AppendString(protowire.AppendTag(opts.ProtoReflect().GetUnknown(), optAheadDir, protowire.BytesType), s.dir))
	return nil
}

// Frozen finds those of a frozen container that have not run, and tells CRIU. Until Thaw they count as asleep without another look. After an error
// there are none.
func (s *Sleepers) Frozen() error {
	if !s.lock() {
		return nil
	}
	defer s.mu.Unlock()
	s.kept = kept{}
	for _, f := range s.files {
		*f = openFile{id: f.id}
	}
	s.sift(func(p *sleeper) bool {
		return s.sleeps(p, func(t *thread, now *kernel.Portrait) { t.parent = now.HasChildren }) && p.lookAtFiles(s.wires)
	})
	var still []byte
	for _, p := range s.all {
		p.Childless.Store(true)
		for i := range p.threads {
			t, children := &p.threads[i], 0
			if t.parent {
				children = 1
				p.Childless.Store(false)
			}
			still = appendWords(still, p.Host, t.tid, t.id, children)
		}
	}
	s.frozen.Store(true)
	err := s.wires.Missed()
	if err == nil {
		err = quick.WriteFile(filepath.Join(s.dir, stillFile), still, 0o600)
	}
	if err != nil {
		_ = os.Remove(filepath.Join(s.dir, stillFile)) // it may not be there
	}
	return s.orNone(err)
}

// Held drops those whose calls have come to an end on the way from the freezer to CRIU's hold. pids are all that it holds. After an error there
// are none.
func (s *Sleepers) Held(pids []int) error {
	if !s.lock() {
		return nil
	}
	defer s.mu.Unlock()
	told := map[kernel.ID]bool{} // whose wait would report a child's stop or continuation. Only the parent itself can tell whether it knows already
	counted := s.wires.MissedPages() == nil
	s.sift(func(p *sleeper) bool {
		for i := range p.threads {
			now, ok := s.wires.Glance(p.threads[i].Thread)
			if !ok || !slept(now) {
				return false
			}
			p.SamePages.Store(now.SamePages && counted)
		}
		return s.frozen.Load()
	})
	for _, pid := range pids {
		if s.all[pid] != nil {
			continue
		}
		t, _ := kernel.ThreadOf(pid) // one that has ended has nothing to report
		if now, _ := s.wires.Glance(t); now.Reports {
			told[now.Parent] = true
		}
	}
	s.keep(func(p *sleeper) bool { return !told[p.threads[0].dumped.Process] })
	return s.orNone(s.wires.Missed())
}

// Decide has CRIU, which has dumped none yet, leave out those that the look at memory has not dropped.
func (s *Sleepers) Decide(calls blocked.Calls) error {
	if !s.lock() {
		return nil
	}
	defer s.mu.Unlock()
	s.keep(func(*sleeper) bool { return true })
	all := slices.SortedFunc(maps.Values(s.all), func(a, b *sleeper) int { return a.ID - b.ID })
	s.kept.list = make(List, len(all))
	for _, p := range all {
		s.kept.list[p.ID] = p.listed(calls)
	}
	var list []byte
	list, s.kept.copies = choose(all)
	return quick.WriteFile(filepath.Join(s.dir, keptFile), list, 0o600)
}

// Threads returns those of the sleepers, by their ids on this host.
func (s *Sleepers) Threads() map[int]bool {
	if !s.lock() {
		return nil
	}
	defer s.mu.Unlock()
	tids := make(map[int]bool, len(s.all))
	for _, p := range s.all {
		for _, tid := range p.Process.Threads {
			tids[tid] = true
		}
	}
	return tids
}

// Name adds the list of those that Decide has kept to the images of the dump, and tells how many they are.
func (s *Sleepers) Name(images string) (int, error) {
	if s == nil {
		return 0, nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.kept.list) == 0 {
		return 0, nil
	}
	return len(s.kept.list), quick.WriteFile(filepath.Join(images, KeptImage), s.kept.encode(), 0o600)
}

// Thaw precedes that of calls. Each wire is set anew when its thread is sure to go on with its call.
func (s *Sleepers) Thaw(calls blocked.Calls) {
	if !s.lock() {
		return
	}
	defer s.mu.Unlock()
	looked := s.frozen.Swap(false)
	var sparing sync.Mutex
	s.sift(func(p *sleeper) bool {
		p.Childless.Store(false)
		p.SamePages.Store(false)
		for i := range p.threads {
			t := &p.threads[i]
			now, ok := s.wires.Glance(t.Thread)
			if !ok || !looked || !slept(now) {
				return false
			}
			set := func() {
				s.open.RLock()
				defer s.open.RUnlock()
				if s.wires == nil || s.wires.Set(t.Thread) != nil {
					p.Drop()
				}
			}
			sparing.Lock()
			spared := calls.Spare(p.Process, t.tid, now.Result, set)
			if sparing.Unlock(); spared {
				set()
			}
		}
		return true
	})
}

// Close drops all, and removes the tripwires. It may be repeated.
func (s *Sleepers) Close() {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keep(func(*sleeper) bool { return false })
	s.open.Lock()
	defer s.open.Unlock()
	if s.wires != nil {
		go s.wires.Close() // the kernel visits every task of the host
	}
	s.all, s.wires = nil, nil
}
