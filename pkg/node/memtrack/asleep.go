package memtrack

import (
	"slices"

	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
)

// While a process sleeps its mappings stay as they are, and nobody injects code. So all its own pages are watched, also those in mappings of files.

// settled is a process since it was found asleep.
type settled struct {
	*asleep.Process
	maps []mapping
	own  []Run // that its images name
}

// sleeper is [Tracker.process] for one that is asleep. It returns false for another. Under the freeze it drops one that has other pages than its images name.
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
	s, err := newScanner(pid, t.vec)
	if err != nil {
		return p, false
	}
	defer s.pagemap.Close()
	if (w.settled == nil || w.settled.Process != z) && !w.settle(s, z) {
		return p, false
	}
	p.Pid = pid
	if !running {
		before := w.settled
		if err = last(s, w, before.maps, &p); err == nil && p.marked {
			w.unsettle(pid)
			p = Process{Pid: pid}
			err = last(s, w, before.maps, &p)
		}
		return p, err == nil && slices.Equal(p.Own, before.own)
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
	w.unsettle(z.Host)
	maps, err := proc.Maps(z.Host)
	if start, gone := startOf(z.Host); err != nil || gone != nil || start != w.start {
		return false
	}
	w.settled = &settled{Process: z}
	for first, n := range z.Own.Runs() {
		w.settled.own = append(w.settled.own, Run{first, n})
	}
	next := false
	for m := range maps {
		if next = next && !m.Shared(); !dumped(m) && m.Path != "[vdso]" { // a debugger can write to that
			continue
		}
		w.settled.maps, next = append(w.settled.maps, mapping{m.Start, m.End, true, m.Inode != "0", next}), true
		if w.fd >= 0 && m.Inode != "0" && s.count(own(m.Start, m.End), 1) > 0 && z.Still() {
			_ = uffd.FD(w.fd).Register(m.Start, m.End, uffd.WriteProtected) // what the kernel refuses is compared
		}
	}
	return z.Still()
}

// unsettle takes the mappings of files from the userfaultfd again, which removes their marks.
func (w *watched) unsettle(pid int) {
	if w.settled == nil {
		return
	}
	w.settled = nil
	maps, _ := proc.Maps(pid) // none if it has ended
	for m := range maps {
		if w.fd >= 0 && dumped(m) && m.Inode != "0" {
			_ = uffd.FD(w.fd).Unregister(m.Start, m.End) // it was not registered
		}
	}
}
