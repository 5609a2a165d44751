package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/turn"
)

// Census counts what a running container has. What ends meanwhile is left out. A count beyond its limit is an error of [cluster.Blockers].
func (e *Engine) Census(ctx context.Context, c cluster.Container) (census.Counts, error) {
	b, err := e.boxes.RunningBox(c)
	if err != nil {
		return census.Counts{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, lookLimit)
	defer cancel()
	return wait.OrLeave(ctx, func() (census.Counts, error) { return e.count(ctx, b, false) })
}

func (e *Engine) count(ctx context.Context, b *sandbox.Box, lenient bool) (census.Counts, error) {
	g, counts := e.guest(b, stableUnless(false)), census.Counts{Lenient: lenient}
	defer g.Close()
	err := carry.Count(ctx, g, e.units(b), &counts)
	if many, ok := errors.AsType[census.TooMany](err); ok {
		err = carry.TooMany(many)
	}
	return counts, err
}

// pidsOf tells how many pids a container has, or 0.
func pidsOf(b *sandbox.Box) int {
	text, _ := proc.ReadFile(filepath.Join(cmp.Or(b.Cgroups.Path("pids"), b.Cgroups.Path("")), "pids.current"))
	n, _ := strconv.Atoi(strings.TrimSpace(text))
	return n
}

// A container may grow after it was counted. Counting it under each freeze would lengthen the short ones, which are short because it has not.
// So it is counted again only beside work that lasts.
const (
	recountAfter = 250 * time.Millisecond
	// recountRest is how many times as long as a count has taken it is until the next.
	recountRest = 20
)

// growth watches a container until stop is called. A nil one does nothing.
type growth struct {
	ctx context.Context // its cause is ErrNotRunning, or the blocker of a count that is a tenth beyond its limit
	end context.CancelCauseFunc

	counting sync.Mutex
	next     time.Time // no count is due before
}

// count runs one, with g.counting held, and sets when the next is due.
func (g *growth) count(f func() error) error {
	begin := time.Now()
	err := f()
	g.next = time.Now().Add(max(recountAfter, recountRest*time.Since(begin)))
	return err
}

func (e *Engine) watchGrowth(b *sandbox.Box) *growth {
	ctx, end := context.WithCancelCause(context.Background())
	g := &growth{ctx: ctx, end: end}
	go func() {
		var start uint64
		for range wait.Ticks(ctx, recountAfter) {
			if s, _ := proc.ReadStat(b.Init); start == 0 {
				start = s.Start
			}
			if !sys.Alive(b.Init, start) {
				end(sandbox.ErrNotRunning)
			} else if g.counting.TryLock() {
				if time.Now().After(g.next) {
					if err := g.count(func() error { _, err := e.count(ctx, b, true); return err }); errors.As(err, new(cluster.Blockers)) {
						end(err) // any other is the watched work's to find
					}
				}
				g.counting.Unlock()
			}
		}
	}()
	return g
}

// spare puts the first count off by as long as that of some sleepers would take: they do not grow.
func (g *growth) spare(sleepers int) {
	g.counting.Lock()
	defer g.counting.Unlock()
	g.next = time.Now().Add(time.Duration(sleepers) * time.Millisecond)
}

func (g *growth) stop() {
	if g != nil {
		g.end(nil)
	}
}

// guard returns a context that also ends with the watch's finding.
func (g *growth) guard(ctx context.Context) (_ context.Context, end func()) {
	if g == nil {
		return ctx, func() {}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	unwatch := context.AfterFunc(g.ctx, func() {
		if found := context.Cause(g.ctx); !errors.Is(found, context.Canceled) {
			cancel(found)
		}
	})
	return ctx, func() { unwatch(); cancel(nil) }
}

// outgrown replaces the error of guarded work by the finding that has ended it.
func outgrown(ctx context.Context, err error) error {
	if found := context.Cause(ctx); err != nil && (errors.As(found, new(cluster.Blockers)) || errors.Is(found, sandbox.ErrNotRunning)) {
		return found
	}
	return err
}

// lookLimit is how long a look may take: less than the masters allow for a migration's preparation.
const lookLimit = 25 * time.Second

// look counts a running container, and then has f look at it closely: with a context that ends with ctx, when the container ends, when
// it outgrows a limit, and after lookLimit. The last two are errors of [cluster.Blockers].
//
// A container has one look at a time. One that is stuck in a system call is left behind, and keeps further ones from beginning.
func look[T any](ctx context.Context, e *Engine, b *sandbox.Box, f func(context.Context) (T, error)) (none T, _ error) {
	ctx, cancel := context.WithTimeoutCause(ctx, lookLimit, census.Late(lookLimit))
	defer cancel()
	mine := e.turnToLook(b.CTID)
	if mine.LockContext(ctx) != nil {
		return none, context.Cause(ctx)
	}
	growth := e.watchGrowth(b)
	defer growth.stop()
	ctx, end := growth.guard(ctx)
	defer end()
	result, err := wait.OrLeave(ctx, func() (T, error) {
		defer mine.Unlock()
		growth.counting.Lock()
		err := growth.count(func() error { _, err := e.count(ctx, b, false); return err })
		if growth.counting.Unlock(); err != nil {
			return none, err
		}
		return f(ctx)
	})
	return result, outgrown(ctx, err)
}

func (e *Engine) turnToLook(ctid string) *turn.Turn {
	stored, _ := e.looks.LoadOrStore(ctid, new(turn.Turn))
	return stored.(*turn.Turn)
}
