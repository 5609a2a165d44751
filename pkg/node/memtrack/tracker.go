package memtrack

import (
	"context"
	"errors"
	"log/slog"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/procfd"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// Change is pages, by number, that may have changed since the last look. Pages that have gone are not named.
type Change struct {
	First, Pages uint64
	// Sure: written since the last look, or new; and as long as the page is not named again, it has not changed. Otherwise it is only a page
	// that nobody watches.
	Sure bool
}

// Run is pages that follow one another, by number.
type Run struct{ First, Pages uint64 }

// Process is what was seen of one process.
type Process struct {
	Pid     int // on this host
	Changes []Change
	// Own are all pages that a dump would have, Guards those where the process has put a guard (MADV_GUARD_INSTALL). Both ascend. Only Last tells them,
	// and only if [Tracker.TellsOwn].
	Own, Guards []Run
	// Anew: nothing that was said of this process before counts any more: what was known for sure is not.
	Anew bool

	marked bool // a page of a sleeper's file was swapped out, or has gone and left a mark
}

// Tracker watches the processes that it is shown. Not safe for concurrent use.
type Tracker struct {
	watched map[int]*watched
	vec     []pageRegion
	log     *slog.Logger
	command []string
	opener  *opener
	unable  error // it can't be done here
	lists   bool  // without PAGEMAP_SCAN: see list.go
}

type watched struct {
	start  uint64 // when the process began: its id may be another's by now
	fd     int    // its userfaultfd, -1: none
	stops  int    // how often it was stopped to register mappings
	failed int    // and how often in vain
	costly bool   // see register
	direct bool   // a device may write into it

	settled *settled // nil: it may run
}

const (
	maxStops, maxFailed = 16, 3
	// leastRegistered is how many pages of new mappings are worth a stop. Fewer are compared.
	leastRegistered = 512
	scanRegions     = 1 << 12
)

// New returns a tracker that watches nobody yet. command runs [ServeOpener]. Close it.
func New(command []string, log *slog.Logger) *Tracker {
	t := &Tracker{watched: map[int]*watched{}, vec: make([]pageRegion, scanRegions), command: command, log: log}
	if t.unable = failpoint.Do(context.Background(), failpoint.HostWatch, CanWatch); t.unable != nil {
		t.lists = true
		log.Info("memory can't be watched here: it is compared", "err", t.unable)
	}
	return t
}

// TellsOwn tells whether [Process.Own] is there, and exact.
func (t *Tracker) TellsOwn() bool { return !t.lists && guardsAreTold() }

// Close lets go of all processes. That takes some 50 ms for each GiB that was watched, in which they can't map memory.
func (t *Tracker) Close() {
	for pid, w := range t.watched {
		w.unsettle(pid)
		w.drop()
	}
	clear(t.watched)
	if t.opener != nil {
		t.opener.close()
		t.opener = nil
	}
}

func (w *watched) drop() {
	w.forget()
	if w.fd >= 0 {
		unix.Close(w.fd)
		w.fd = -1
	}
}

// Look tells what has changed in each of the processes since the last look, and watches them from here on. Those that end meanwhile are left
// out. Read a page after the look that names it: then what was read is what counts until it is named again.
func (t *Tracker) Look(pids []int) []Process { return t.look(pids, true) }

// Last is a look at processes that are frozen: it changes nothing.
func (t *Tracker) Last(pids []int) []Process { return t.look(pids, false) }

func (t *Tracker) look(pids []int, running bool) []Process {
	all, seen := make([]Process, 0, len(pids)), make(map[int]bool, len(pids))
	var awake []int
	for i, p := range quick.Map(pids, func(pid int) *Process {
		if p, ok := t.sleeper(pid, running); ok {
			return &p
		}
		return nil
	}) {
		if p != nil {
			all, seen[p.Pid] = append(all, *p), true
		} else {
			awake = append(awake, pids[i])
		}
	}
	for _, pid := range t.alone(awake) {
		seen[pid] = true
		p, err := t.process(pid, running)
		if err != nil {
			t.log.Debug("process not scanned", "pid", pid, "err", err)
			continue
		}
		all = append(all, p)
	}
	for pid, w := range t.watched {
		if !seen[pid] {
			w.drop()
			delete(t.watched, pid)
		}
	}
	return all
}

// alone leaves one process of each address space, the oldest: between vfork and exec there are two, and each look would miss what the other
// has seen.
func (t *Tracker) alone(pids []int) []int {
	sorted := slices.Clone(pids)
	slices.SortFunc(sorted, func(a, b int) int {
		switch order, _ := kcmpVM(a, b); order {
		case 1:
			return -1
		case 2:
			return 1
		}
		return 0
	})
	var all []int
	for _, pid := range sorted {
		n := len(all)
		if n == 0 || !sharesVM(all[n-1], pid) {
			all = append(all, pid)
		} else if older(pid, all[n-1]) {
			all[n-1] = pid
		}
	}
	return all
}

func sharesVM(a, b int) bool {
	order, err := kcmpVM(a, b)
	return err == nil && order == 0
}

func older(a, b int) bool {
	first, err1 := startOf(a)
	second, err2 := startOf(b)
	return err1 == nil && (err2 != nil || first < second || first == second && a < b)
}

// kcmpVM compares address spaces: 0 the same, 1 less, 2 greater.
func kcmpVM(a, b int) (int, error) {
	const vm = 1 // KCMP_VM
	r, _, errno := unix.Syscall6(unix.SYS_KCMP, uintptr(a), uintptr(b), vm, 0, 0, 0)
	if errno != 0 {
		return 3, errno
	}
	return int(r), nil
}

func (t *Tracker) process(pid int, running bool) (Process, error) {
	p := Process{Pid: pid}
	start, err := startOf(pid)
	if err != nil {
		return p, err
	}
	w := t.watched[pid]
	if w == nil || w.start != start {
		if w != nil {
			w.drop()
		}
		w = &watched{start: start, fd: -1}
		t.watched[pid] = w
		p.Anew = true
	}
	w.unsettle(pid)
	if t.lists {
		if running { // frozen it has whatever the dump finds
			err = list(pid, &p)
		}
		return p, err
	}
	if running && t.mayStop(w) && (w.fd < 0 || t.wantsRegistering(pid)) {
		if err := t.register(w, pid); err != nil {
			t.log.Debug("a process can't be watched: its memory is compared", "pid", pid, "err", err)
		}
	}
	maps, err := mappings(pid)
	if err != nil {
		return p, err
	}
	s, err := newScanner(pid, t.vec)
	if err != nil {
		return p, err
	}
	defer s.pagemap.Close()
	if !running {
		err := last(s, w, maps, &p) // before p is returned
		return p, err
	}
	for _, m := range maps {
		if err := written(s, w, m, &p); err != nil {
			return p, err
		}
	}
	// After the look: what a device was already writing when its page was protected would never be seen.
	if !w.direct && w.fd >= 0 && readsDirectly(pid) {
		t.log.Debug("a process reads files with O_DIRECT: its memory is compared", "pid", pid)
		w.direct = true
		w.drop()
		p.Anew = true
		for i := range p.Changes {
			p.Changes[i].Sure = false
		}
	}
	return p, nil
}

func (t *Tracker) mayStop(w *watched) bool {
	return t.unable == nil && !w.direct && w.stops < maxStops && w.failed < maxFailed && (w.fd < 0 || !w.costly)
}

// wantsRegistering tells whether a process has enough unwatched pages to stop it for, or no watched ones: then it runs another program.
func (t *Tracker) wantsRegistering(pid int) bool {
	s, err := newScanner(pid, t.vec)
	if err != nil {
		return false // it has ended
	}
	defer s.pagemap.Close()
	maps, _ := mappings(pid)
	some, pages := false, uint64(0)
	for _, m := range maps {
		if !m.watchable {
			continue
		}
		a := own(m.start, m.end)
		a.mask, a.inverted = a.mask|isProtectable, a.inverted|isProtectable
		if pages += s.count(a, leastRegistered); pages >= leastRegistered {
			return true
		}
		some = some || s.protectable(m)
	}
	return !some
}

// register has the opener run [register].
func (t *Tracker) register(w *watched, pid int) (err error) {
	if t.opener == nil {
		if t.opener, err = startOpener(t.command); err != nil {
			t.unable = err
			t.log.Warn("memory can't be watched here: it is compared", "err", err)
			return err
		}
	}
	fd, costly, err := t.opener.register(pid, w.fd)
	w.drop()
	if w.fd, w.stops, w.costly = fd, w.stops+1, w.costly || costly; err != nil {
		w.failed++
	}
	if errors.Is(err, errOpener) {
		t.unable = err
	}
	return err
}

// written adds what has changed in one mapping of a process that runs. The kernel passes over what has taken a registered mapping's place: the next look names it.
func written(s *scanner, w *watched, m mapping, p *Process) error {
	a, sure := own(m.start, m.end), m.watchable && w.fd >= 0 && s.protectable(m)
	if sure {
		a.mask, a.flags = a.mask|isWritten, scanProtect
	}
	return s.scan(a, func(r pageRegion) { p.changed(r.start, r.end, sure) })
}

// changed adds pages by their addresses.
func (p *Process) changed(start, end uint64, sure bool) {
	first, pages := start/pageSize, (end-start)/pageSize
	if n := len(p.Changes); n > 0 && p.Changes[n-1].Sure == sure && p.Changes[n-1].First+p.Changes[n-1].Pages == first {
		p.Changes[n-1].Pages += pages
		return
	}
	p.Changes = append(p.Changes, Change{First: first, Pages: pages, Sure: sure})
}

// last adds what a frozen process has, and what has changed. Mappings without a gap that matters are scanned together: the process stands still.
func last(s *scanner, w *watched, maps []mapping, p *Process) error {
	for len(maps) > 0 {
		n := 1
		for n < len(maps) && maps[n].next {
			n++
		}
		a := own(maps[0].start, maps[n-1].end)
		a.returned |= isWritten | isProtectable | guards()
		at := maps[:n]
		err := s.scan(a, func(r pageRegion) {
			for r.start < r.end {
				for at[0].end <= r.start {
					at = at[1:]
				}
				m, end := at[0], min(r.end, at[0].end)
				first, pages := r.start/pageSize, (end-r.start)/pageSize
				if r.categories&isGuard != 0 {
					p.Guards = appendRun(p.Guards, first, pages)
				} else {
					p.Own = appendRun(p.Own, first, pages)
					p.marked = p.marked || m.file && r.categories&(isPresent|isProtectable) == isProtectable
					watched := m.watchable && w.fd >= 0 && r.categories&isProtectable != 0
					if !watched || r.categories&isWritten != 0 {
						p.changed(r.start, end, watched)
					}
				}
				r.start = end
			}
		})
		if err != nil {
			return err
		}
		maps = maps[n:]
	}
	return nil
}

func appendRun(all []Run, first, pages uint64) []Run {
	if n := len(all); n > 0 && all[n-1].First+all[n-1].Pages == first {
		all[n-1].Pages += pages
		return all
	}
	return append(all, Run{first, pages})
}

// startOf is when a process began, in clock ticks since boot.
func startOf(pid int) (uint64, error) {
	s, err := proc.ReadStat(pid)
	return s.Start, err
}

// readsDirectly tells whether the process has a file open with O_DIRECT.
func readsDirectly(pid int) bool {
	for l := range procfd.All(pid) {
		if state, err := procfd.State(pid, l.FD); err == nil && state.Flags&unix.O_DIRECT != 0 {
			return true
		}
	}
	return false
}
