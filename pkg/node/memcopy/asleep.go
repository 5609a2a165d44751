package memcopy

import (
	"iter"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/memtrack"
)

// aheadViewer is a [Viewer] that leaves out the processes that are [asleep] when the look at memory ends.
type aheadViewer interface {
	// Held returns when nothing more is written to their memory.
	Held()
}

// awake returns those of the processes that CRIU will dump, as far as that is known before the look at their pages.
func (c *Copier) awake(l *last, pids []int, v Viewer) (awake []int) {
	ahead, ok := v.(aheadViewer)
	if ok {
		ahead.Held()
	}
	for _, pid := range pids {
		z := asleep.Of(pid)
		if z != nil && (!ok || !v.Shows() || !c.track.TellsOwn() || l.w.r.Left != nil) {
			z.Drop()
		}
		if z.Dropped() {
			awake = append(awake, pid)
		}
	}
	return awake
}

// appendSleeper adds the pages that a sleeper's images name, unless the target has them as they are.
func (c *Copier) appendSleeper(work []piece, z *asleep.Process, p memtrack.Process) []piece {
	id := memory.Space{ID: uint64(z.ID)}
	s := c.noteAs(id, p)
	stale := func(watched bool) iter.Seq2[uint64, uint64] {
		return func(yield func(first, n uint64) bool) {
			for _, r := range p.Own {
				for first, left := r.First, r.Pages; left > 0; {
					same, n := s.same.Run(first, left)
					todo := false
					if !same {
						todo, n = s.todo.Run(first, n)
					}
					if !same && todo == watched && !yield(first, n) {
						return
					}
					first, left = first+n, left-n
				}
			}
		}
	}
	work = appendPieces(work, piece{id: id, s: s, must: true, written: s.vdso == z}, stale(true)) // after a round that has found it asleep
	work = appendPieces(work, piece{id: id, s: s, must: true, compare: true}, stale(false))
	return appendVDSO(work, piece{id: id, s: s, must: true, compare: true}, z)
}

// appendVDSO adds those of the kernel's pages that every dump has and the target lacks. A process that has written to them is no sleeper.
func appendVDSO(work []piece, like piece, z *asleep.Process) []piece {
	if like.s.vdso == z {
		return work
	}
	like.s.sentVDSO = z
	return appendPieces(work, like, z.VDSO.Runs())
}

// sharing leaves out the sleepers that have neither a shared mapping nor an open file with content.
func sharing(pids []int) []int {
	return slices.DeleteFunc(slices.Clone(pids), func(pid int) bool {
		z := asleep.Of(pid)
		return z != nil && !z.Shares && !z.HasFiles()
	})
}
