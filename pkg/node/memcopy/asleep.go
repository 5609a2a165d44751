package memcopy

import (
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/memtrack"
)

// aheadViewer is a [Viewer] that may leave out a process whose images it has already.
type aheadViewer interface {
	// Pages returns those that these images name, or nil.
	Pages(pid int) *memory.Pages
	// Copied allows it.
	Copied(pid int)
}

// fewPages are not worth hiding from a CRIU that will hardly look at them.
const fewPages = 256

// asleep adds to the work what CRIU would have brought of a process that it may leave out. done: it needs no hiding.
func (l *last) asleep(work []piece, p memtrack.Process, id memory.Space, s *space, v Viewer) (_ []piece, done bool) {
	ahead, ok := v.(aheadViewer)
	if !ok || l.w.r.Left != nil {
		return work, false
	}
	named := ahead.Pages(p.Pid)
	if named == nil {
		return work, false
	}
	own := memory.PagesOf(runs(p.Own))
	for range own.Except(named) {
		return work, false
	}
	watched := memory.PagesOf(own.Except(memory.PagesOf(memory.PagesOf(own.Except(&s.same)).Except(&s.todo))))
	ahead.Copied(p.Pid)
	if done = named.Len() <= fewPages; done {
		l.hidden[id] = watched
	}
	return appendPieces(work, piece{id: id, s: s, compare: true, must: true}, named.Except(watched)), done
}
