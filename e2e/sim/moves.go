package sim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/basis"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/node/nodetest"
)

// image is the file of a dump: the number that the tasks had in memory.
const image = "pages-1.img"

// Preflight implements [migrate.SourceEngine].
func (e *engine) Preflight(ctx context.Context, a migrate.Attempt) error {
	// There is no failpoint at what only looks.
	if err := e.m.w.reach(ctx, e.proc, "source.preflight.before"); err != nil {
		return err
	}
	if found := e.devices(a.Container.CTID); found != nil {
		return found
	}
	return e.with(ctx, "source.preflight", a, func(*machine, *tasks) error { return nil })
}

// with is do for a call about a container that has tasks here.
func (e *engine) with(ctx context.Context, what string, a migrate.Attempt, f func(m *machine, t *tasks) error) error {
	return e.do(ctx, what, a.Container.CTID, func(m *machine) error {
		t := m.tasks[a.Container.CTID]
		if t == nil {
			return errors.New("it does not run")
		}
		return f(m, t)
	})
}

// Root implements [migrate.SourceEngine].
func (e *engine) Root(a migrate.Attempt) string {
	if a.Container.Spec.Storage != "" {
		return filepath.Join(e.m.dir, "nothing") // the files are there already
	}
	e.m.mu.Lock()
	defer e.m.mu.Unlock()
	return e.m.root(a.Container.CTID)
}

// ConsoleLog implements [migrate.SourceEngine].
func (e *engine) ConsoleLog(migrate.Attempt) string { return "" }

// Track implements [migrate.SourceEngine].
func (e *engine) Track(context.Context, migrate.Attempt) (rootsync.Tracker, error) { return nil, nil }

// Arm implements [migrate.SourceEngine].
func (e *engine) Arm(ctx context.Context, a migrate.Attempt) error {
	return e.with(ctx, "source.arm", a, func(*machine, *tasks) error { return nil })
}

// Freeze implements [migrate.SourceEngine].
func (e *engine) Freeze(ctx context.Context, a migrate.Attempt) error {
	return e.with(ctx, "source.freeze", a, func(m *machine, t *tasks) error {
		t.frozen, t.cut = true, true
		m.settle(a.Container.CTID, t)
		return nil
	})
}

// Throttle implements [migrate.SourceEngine]: how fast a fake container writes plays no part.
func (e *engine) Throttle(ctx context.Context, _ migrate.Attempt, _ float64) error {
	return e.proc.gate(ctx)
}

// Halt implements [migrate.SourceEngine].
func (e *engine) Halt(ctx context.Context, a migrate.Attempt) error {
	return e.do(ctx, "source.halt", a.Container.CTID, func(m *machine) error {
		m.end(a.Container.CTID)
		return nil
	})
}

// MemoryUsed implements [migrate.SourceEngine] and [migrate.TargetEngine]: fake containers have none.
func (e *engine) MemoryUsed(migrate.Attempt) (uint64, error) { return 0, nil }

// CopyMemory implements [migrate.SourceEngine].
func (e *engine) CopyMemory(ctx context.Context, a migrate.Attempt) (memory.Source, error) {
	return &memorySource{e, a}, e.proc.gate(ctx)
}

// memorySource copies what tasks remember while they run: their count.
type memorySource struct {
	e *engine
	a migrate.Attempt
}

func (s *memorySource) Copy(ctx context.Context, round *memory.Round) (sent memory.Sent, err error) {
	if err := s.e.proc.gate(ctx); err != nil {
		return sent, err
	}
	count := uint64(0)
	s.e.m.mu.Lock()
	if t := s.e.m.tasks[s.a.Container.CTID]; t != nil {
		count = t.count
	}
	s.e.m.mu.Unlock()
	return nodetest.SendPage(ctx, round, fmt.Sprint(count))
}

func (*memorySource) Confirm() {}
func (*memorySource) Forget()  {}
func (*memorySource) Close()   {}

// Dump implements [migrate.SourceEngine].
func (e *engine) Dump(ctx context.Context, a migrate.Attempt, dir string, last *memory.Round, _ func(string) error) (sent memory.Sent, err error) {
	ctid := a.Container.CTID
	e.m.mu.Lock()
	e.m.dumps[ctid] = true
	e.m.mu.Unlock()
	defer func() {
		if !e.proc.isDead() {
			e.m.mu.Lock()
			delete(e.m.dumps, ctid)
			e.m.mu.Unlock()
		}
	}()
	count := uint64(0)
	err = e.with(ctx, "source.dump", a, func(_ *machine, t *tasks) error {
		if t.runs() {
			return errors.New("it is not frozen")
		}
		count = t.count
		return os.WriteFile(filepath.Join(dir, image), fmt.Append(nil, t.count), 0o600)
	})
	switch {
	case err != nil || last == nil:
	case last.Left != nil:
		nodetest.LeavePage(last)
	default:
		sent, err = nodetest.SendPage(ctx, last, fmt.Sprint(count))
	}
	return sent, err
}

// EndDump implements [migrate.SourceEngine].
func (*engine) EndDump(context.Context, migrate.Attempt) error { return nil }

// Thaw implements [migrate.SourceEngine].
func (e *engine) Thaw(ctx context.Context, a migrate.Attempt) error {
	return e.do(ctx, "source.thaw", a.Container.CTID, func(m *machine) error {
		if t := m.tasks[a.Container.CTID]; t != nil {
			t.frozen, t.cut = false, false
			m.settle(a.Container.CTID, t)
		}
		return nil
	})
}

// Forward implements [migrate.SourceEngine].
func (e *engine) Forward(ctx context.Context, a migrate.Attempt) error {
	return e.do(ctx, "source.forward", a.Container.CTID, func(*machine) error { return nil })
}

// Destroy implements [migrate.SourceEngine]: not a copy of a later epoch, which has come back since.
func (e *engine) Destroy(ctx context.Context, a migrate.Attempt) error {
	return e.do(ctx, "source.destroy", a.Container.CTID, func(m *machine) error {
		if r := m.disk[a.Container.CTID]; r != nil && r.epoch <= a.Epoch {
			return m.remove(a.Container.CTID, r.epoch, false)
		}
		return nil
	})
}

func stageKey(a migrate.Attempt) string { return a.Container.CTID + "." + a.ID }

// Reserve implements [migrate.TargetEngine].
func (e *engine) Reserve(ctx context.Context, a migrate.Attempt) (string, error) {
	key := stageKey(a)
	return e.m.stage(key), e.do(ctx, "target.reserve", a.Container.CTID, func(m *machine) error {
		if r := m.disk[a.Container.CTID]; r != nil {
			return fmt.Errorf("this host holds a copy of epoch %d", r.epoch)
		}
		m.staged[key] = recordOf(a.Container)
		return os.MkdirAll(m.stage(key), 0o755)
	})
}

// Staged implements [migrate.TargetEngine].
func (e *engine) Staged(a migrate.Attempt) (string, bool) {
	e.m.mu.Lock()
	defer e.m.mu.Unlock()
	return e.m.stage(stageKey(a)), e.m.staged[stageKey(a)] != nil
}

// ImportConsoleLog implements [migrate.TargetEngine].
func (e *engine) ImportConsoleLog(context.Context, migrate.Attempt, string) error { return nil }

// Prepare implements [migrate.TargetEngine].
func (e *engine) Prepare(ctx context.Context, a migrate.Attempt, _ *pagestore.Store) error {
	return e.do(ctx, "target.arm", a.Container.CTID, func(m *machine) error {
		if m.staged[stageKey(a)] == nil {
			return errors.New("nothing is staged")
		}
		return nil
	})
}

// AwaitMemory implements [migrate.TargetEngine].
func (e *engine) AwaitMemory(context.Context, migrate.Attempt) error { return nil }

// Restore implements [migrate.TargetEngine].
func (e *engine) Restore(ctx context.Context, a migrate.Attempt, dir string, pages *pagestore.Store, begun func()) error {
	begun()
	return e.do(ctx, "target.restore", a.Container.CTID, func(m *machine) error {
		if _, err := os.Stat(filepath.Join(dir, migrate.LeftFile)); err == nil {
			late, err := pagestore.OpenLate(pagestore.LatePath(pages.Path()))
			if err != nil {
				return err
			}
			m.held[a.ID] = &tasks{epoch: a.Epoch + 1, late: late, guarded: a.Container.Spec.HA}
			return nil
		}
		raw, err := os.ReadFile(filepath.Join(dir, image))
		if err == nil && pages != nil {
			raw, err = nodetest.StoredPage(pages)
		}
		if err != nil {
			return err
		}
		var n uint64
		if _, err := fmt.Sscan(string(raw), &n); err != nil {
			return err
		}
		m.held[a.ID] = &tasks{epoch: a.Epoch + 1, count: n, guarded: a.Container.Spec.HA}
		return nil
	})
}

// Release implements [migrate.TargetEngine].
func (e *engine) Release(ctx context.Context, a migrate.Attempt, epoch cluster.Epoch, announced func()) error {
	ctid, key := a.Container.CTID, stageKey(a)
	return e.do(ctx, "target.release", ctid, func(m *machine) error {
		if err := m.makeLive(a, key, epoch); err != nil {
			return err
		}
		if m.tasks[ctid] != nil {
			return nil // it runs already
		}
		t := m.held[a.ID]
		if t == nil {
			return migrate.ErrLost
		}
		announced()
		delete(m.held, a.ID)
		onDisk, err := readCount(m.root(ctid))
		if err != nil {
			return err
		}
		if t.late != nil {
			t.count = onDisk
			m.w.wg.Go(func() { m.awaitMemory(ctid, t) })
		}
		if onDisk != t.count {
			m.w.broken("%s has %d in memory and %d on the disk that came with it to %s", m.w.nameOf(ctid), t.count, onDisk, m.name)
		}
		t.epoch = epoch
		m.run(ctid, t)
		return nil
	})
}

// makeLive turns the staged files into the container's root. Called with mu held.
func (m *machine) makeLive(a migrate.Attempt, key string, epoch cluster.Epoch) error {
	ctid := a.Container.CTID
	if r := m.disk[ctid]; r != nil {
		if r.epoch >= epoch {
			return nil
		}
		return fmt.Errorf("this host holds a copy of epoch %d", r.epoch)
	}
	if m.staged[key] == nil {
		return errors.New("nothing is staged")
	}
	if err := m.requireWhole(a); err != nil {
		return err
	}
	if a.Container.Spec.Storage != "" {
		if err := m.w.storage.claim(m, ctid, epoch); err != nil {
			return err
		}
	}
	r := recordOf(a.Container)
	r.epoch = epoch
	m.dropStandby(ctid)
	m.disk[ctid] = r
	delete(m.staged, key)
	if r.storage != "" {
		return os.RemoveAll(m.stage(key))
	}
	root := m.root(ctid)
	if err := os.MkdirAll(filepath.Dir(root), 0o755); err != nil {
		return err
	}
	return os.Rename(m.stage(key), root)
}

// requireWhole judges staged files that are about to count as a copy.
func (m *machine) requireWhole(a migrate.Attempt) error {
	if m.staged[stageKey(a)].synced {
		return nil
	}
	m.w.broken("%s takes the partial files of %s for a copy", m.name, m.w.nameOf(a.Container.CTID))
	return errors.New("the files are partial")
}

// noteSynced is called when a target has made durable all that an attempt brings. It does not tell simultaneous ones apart.
func (m *machine) noteSynced() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, r := range m.staged {
		r.synced = true
	}
}

// AddFormer implements [migrate.TargetEngine]: nothing is kept.
func (e *engine) AddFormer(context.Context, migrate.Attempt, *basis.Library) error { return nil }

// Discard implements [migrate.TargetEngine].
func (e *engine) Discard(ctx context.Context, a migrate.Attempt) error {
	return e.do(ctx, "target.discard", a.Container.CTID, func(m *machine) error {
		if r := m.staged[stageKey(a)]; r != nil && a.Container.KeepBelow > a.Epoch && r.storage == "" && m.disk[r.ctid] == nil {
			count, err := readCount(m.stage(stageKey(a)))
			if err := errors.Join(err, m.requireWhole(a)); err != nil {
				return err
			}
			m.setAside(r.stored, a.Epoch+1, count)
			m.w.events.add("%s: what it has received of %s is kept", m.name, m.w.nameOf(r.ctid))
		}
		delete(m.held, a.ID)
		delete(m.staged, stageKey(a))
		return os.RemoveAll(m.stage(stageKey(a)))
	})
}
