package memtrack

import (
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
)

// While a process sleeps its mappings stay as they are, and nobody injects code. So all its own pages are watched, also those in mappings of files.

// settled is a process since it was found asleep.
type settled struct {
	*asleep.Process
	maps    []mapping
	used    []mapping // those with pages of its own
	own     []Run     // that its images name
	scanner *scanner  // nil: there is no descriptor to spare
}

// sleeperRegions is the room that each sleeper has for the result of one scan.
const sleeperRegions = 128

// sleeper is [Tracker.process] for one that is asleep. It returns false for another. Under the freeze it drops one that has other pages than its images name.
// It may run for several processes at once.
func (t *Tracker) sleeper(pid int, running bool) (p Process, ok bool) {
	z, w := asleep.Of(pid), t.watched[pid]
	if z == nil {
		return p, false
	}
	defer func() {
		if !ok && !running {
			z.Drop()
		}
	}()
	if w == nil || t.lists {
		return p, false
	}
	if w.settled != nil && w.settled.Process != z {
		w.unsettle(pid)
	}
	var s *scanner
	var err error
	if w.settled != nil && w.settled.scanner != nil {
		s = w.settled.scanner
	} else if s, err = newScanner(pid, make([]pageRegion, sleeperRegions)); err != nil {
		return p, false
	}
	defer func() {
		if w.settled != nil && (w.settled.scanner == s || spare(s)) {
			w.settled.scanner = s
		} else {
			s.pagemap.Close()
		}
	}()
	if w.settled == nil && !w.settle(s, z) {
		return p, false
	}
	p.Pid = pid
	if !running {
		maps := w.settled.maps
		if z.SamePages.Load() {
			maps = w.settled.used
		}
		if err = last(s, w, maps, &p); err == nil && p.marked {
			w.unregister(pid)
			p = Process{Pid: pid}
			err = last(s, w, w.settled.maps, &p)
		}
		return p, err == nil && slices.Equal(p.Own, w.settled.own)
	}
	for _, m := range w.settled.maps {
		if written(s, w, m, &p) != nil { // it has ended. If not, what was protected is lost
			w.start = 0
			return p, false
		}
	}
	return p, true
}

// settle lists the mappings, and registers those of files that have pages of the process's own.
func (w *watched) settle(s *scanner, z *asleep.Process) bool {
	maps, err := proc.Maps(z.Host)
	if start, gone := startOf(z.Host); err != nil || gone != nil || start != w.start {
		return false
	}
	w.settled = &settled{Process: z}
	for first, n := range z.Own.Runs() {
		w.settled.own = append(w.settled.own, Run{first, n})
	}
	next, skipped := false, false
	for m := range maps {
		if next = next && !m.Shared(); !dumped(m) && (m.Path != "[vdso]" || z.VDSO.Len() == 0) { // a debugger can write to that; beside a proxy no dump has it
			continue
		}
		one, owns := mapping{m.Start, m.End, true, m.Inode != "0", next}, s.count(own(m.Start, m.End), 1) > 0
		w.settled.maps, next = append(w.settled.maps, one), true
		one.next = one.next && !skipped
		if skipped = !owns; owns {
			w.settled.used = append(w.settled.used, one)
		}
		if w.fd >= 0 && one.file && owns && z.Still() {
			_ = uffd.FD(w.fd).Register(m.Start, m.End, uffd.WriteProtected) // what the kernel refuses is compared
		}
	}
	return z.Still()
}

// spare tells whether the agent has descriptors enough to keep a scanner's.
func spare(s *scanner) bool {
	var limit unix.Rlimit
	return unix.Getrlimit(unix.RLIMIT_NOFILE, &limit) == nil && uint64(s.pagemap.Fd()) < limit.Cur/2
}

func (w *watched) unsettle(pid int) {
	if w.settled != nil {
		w.unregister(pid)
		w.forget()
	}
}

func (w *watched) forget() {
	if w.settled != nil && w.settled.scanner != nil {
		w.settled.scanner.pagemap.Close()
	}
	w.settled = nil
}

// unregister takes the mappings of files from the userfaultfd again, which removes their marks.
func (w *watched) unregister(pid int) {
	maps, _ := proc.Maps(pid) // none if it has ended
	for m := range maps {
		if w.fd >= 0 && dumped(m) && m.Inode != "0" {
			_ = uffd.FD(w.fd).Unregister(m.Start, m.End) // it was not registered
		}
	}
}
