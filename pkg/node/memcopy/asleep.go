package memcopy

import (
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/memtrack"
)

// aheadViewer is a [Viewer] that may leave out a process whose images it has already.
type aheadViewer interface {
	// Pages returns those that these images name and those of its vDSO, which every dump has; or nil.
	Pages(pid int) (named, vdso *memory.Pages)
	// Copied allows it.
	Copied(pid int)
}

// fewPages are not worth hiding from a CRIU that will hardly look at them.
const fewPages = 256

// asleep notes what CRIU would have brought of a process that it may leave out. done: it needs no hiding.
func (l *last) asleep(p memtrack.Process, id memory.Space, s *space, v Viewer) (done bool) {
	ahead, ok := v.(aheadViewer)
	if !ok || l.w.r.Left != nil {
		return false
	}
	named, vdso := ahead.Pages(p.Pid)
	if named == nil {
		return false
	}
	own := memory.PagesOf(runs(p.Own))
	for range own.Except(named) {
		return false
	}
	for range memory.PagesOf(named.Except(own)).Except(vdso) { // a file was cut short, or a page was reclaimed
		return false
	}
	watched := memory.PagesOf(own.Except(memory.PagesOf(memory.PagesOf(own.Except(&s.same)).Except(&s.todo))))
	ahead.Copied(p.Pid)
	if done = named.Len() <= fewPages; done {
		l.hidden[id] = watched
	}
	l.first = appendPieces(l.first, piece{id: id, s: s, compare: true, must: true}, named.Except(watched))
	return done
}
