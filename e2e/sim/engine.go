package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
)

// engine is a machine as one life of its agent sees it: a container runtime without containers. Each call takes its time, so that faults come
// before, between and after what it does. It behaves as pkg/node/container does, down to what that one leaves behind when it is killed.
type engine struct {
	m    *machine
	proc *process
}

var _ node.Runtime = (*engine)(nil)

// took is about how long calls last.
var took = map[string]time.Duration{
	"create": 300 * time.Millisecond, "attach": 50 * time.Millisecond, "start": 400 * time.Millisecond, "stop": 200 * time.Millisecond,
	"apply": 10 * time.Millisecond, "discard": 100 * time.Millisecond, "destroy": 100 * time.Millisecond,
	"source.preflight": 20 * time.Millisecond, "source.arm": 30 * time.Millisecond, "source.freeze": 2 * time.Millisecond,
	"source.dump": 60 * time.Millisecond, "source.thaw": time.Millisecond, "source.forward": time.Millisecond, "source.destroy": 200 * time.Millisecond,
	"target.reserve": 5 * time.Millisecond, "target.arm": 40 * time.Millisecond, "target.restore": 30 * time.Millisecond,
	"target.release": 15 * time.Millisecond, "target.discard": 50 * time.Millisecond,
	"task": time.Second, "round": 40 * time.Millisecond, "promote": 80 * time.Millisecond, "keep": 60 * time.Millisecond, "drop": 100 * time.Millisecond,
	"gateway.serve": 60 * time.Millisecond, "gateway.renew": 100 * time.Microsecond, "gateway.resign": 60 * time.Millisecond,
}

// pass takes half of the time of a call.
func (e *engine) pass(ctx context.Context, what string) error {
	if err := e.proc.gate(ctx); err != nil {
		return err
	}
	d := took[what] / 2
	d += time.Duration(luck(e.m.w.seed, e.m.name, what) % uint64(d/2+1))
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
		return ctx.Err()
	}
	return e.proc.gate(ctx)
}

// do is one call: f is what it does, at one instant in its middle.
func (e *engine) do(ctx context.Context, what, ctid string, f func(m *machine) error) error {
	if err := e.proc.gate(ctx); err != nil {
		return err
	}
	if err := e.pass(ctx, what); err != nil {
		return err
	}
	e.m.mu.Lock()
	err := f(e.m)
	e.m.mu.Unlock()
	if err != nil {
		return fmt.Errorf("%s %s: %w", what, ctid, err)
	}
	return e.pass(ctx, what)
}

// Copies implements [node.Runtime].
func (e *engine) Copies(ctx context.Context) ([]node.Copy, error) {
	if err := e.proc.gate(ctx); err != nil {
		return nil, err
	}
	m := e.m
	m.mu.Lock()
	defer m.mu.Unlock()
	var out []node.Copy
	for _, ctid := range sortedKeys(m.disk) {
		r := m.disk[ctid]
		c := node.Copy{CTID: ctid, Epoch: r.epoch, RunGen: r.runGen, SpecGen: r.specGen, State: cluster.CopyStopped, Guarded: r.ha, Fenced: r.fenced, Torn: r.torn}
		t := m.tasks[ctid]
		switch {
		case t != nil && t.runs():
			c.State, c.Pid = cluster.CopyRunning, 4711
		case t != nil:
			c.State, c.Pid = cluster.CopyFrozen, 4711
		case r.starting:
			c.RunGen = r.before
		}
		if t != nil {
			c.Guarded, c.Fenced, c.Torn = t.guarded, false, false
		}
		out = append(out, c)
	}
	for _, key := range sortedKeys(m.staged) {
		out = append(out, node.Copy{CTID: m.staged[key].ctid, Epoch: m.staged[key].epoch, State: cluster.CopyStaged})
	}
	return out, nil
}

func recordOf(c cluster.Container) *record {
	return &record{ctid: c.CTID, epoch: c.Epoch, runGen: c.RunGen, specGen: c.SpecGen, storage: c.Spec.Storage, ha: c.Spec.HA, stored: c}
}

// Create implements [node.Runtime].
func (e *engine) Create(ctx context.Context, c cluster.Container, templateTar string) error {
	return e.do(ctx, "create", c.CTID, func(m *machine) error {
		if _, err := os.Stat(templateTar); err != nil {
			return err
		}
		if m.disk[c.CTID] != nil {
			return nil
		}
		r := recordOf(c)
		if c.Spec.Storage != "" {
			if err := m.w.storage.claim(m, c.CTID, c.Epoch); err != nil {
				return err
			}
		}
		m.disk[c.CTID] = r
		root := m.root(c.CTID)
		return errors.Join(os.MkdirAll(root, 0o755), writeCount(root, 0))
	})
}

// Attach implements [node.Runtime].
func (e *engine) Attach(ctx context.Context, c cluster.Container) error {
	return e.do(ctx, "attach", c.CTID, func(m *machine) error {
		if r := m.disk[c.CTID]; r != nil {
			if r.epoch != c.Epoch {
				return fmt.Errorf("this host holds a copy of epoch %d, not %d", r.epoch, c.Epoch)
			}
			return nil
		}
		if err := m.w.storage.claim(m, c.CTID, c.Epoch); err != nil {
			return err
		}
		m.disk[c.CTID] = recordOf(c)
		return nil
	})
}

// Start implements [node.Runtime]. The order is durable before init runs.
func (e *engine) Start(ctx context.Context, c cluster.Container) error {
	m := e.m
	if err := e.do(ctx, "start", c.CTID, func(m *machine) error {
		r := m.disk[c.CTID]
		if r == nil || r.epoch > c.Epoch {
			return errors.New("this host holds no copy of that epoch")
		}
		if t := m.tasks[c.CTID]; t != nil && !t.runs() {
			return errors.New("it is frozen")
		}
		if err := m.refusal(c); err != nil {
			r.runGen = c.RunGen
			return err
		}
		r.before, r.starting, r.stored = r.runGen, true, c
		r.epoch, r.runGen, r.specGen, r.ha, r.fenced, r.torn = c.Epoch, c.RunGen, c.SpecGen, c.Spec.HA, false, false
		return nil
	}); err != nil {
		return err
	}
	defer func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		if r := m.disk[c.CTID]; r != nil {
			r.starting = false
		}
	}()
	if c.Spec.HA {
		if err := m.guard.leased(ctx, e.proc); err != nil {
			return err
		}
	}
	if err := e.pass(ctx, "start"); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.tasks[c.CTID] != nil {
		return nil
	}
	if c.Spec.Storage != "" {
		if err := m.w.storage.claim(m, c.CTID, c.Epoch); err != nil {
			return err
		}
	}
	n, err := readCount(m.root(c.CTID))
	if err != nil {
		return err
	}
	m.run(c.CTID, &tasks{epoch: c.Epoch, count: n, guarded: c.Spec.HA})
	return nil
}

// run lets new tasks begin, as far as the guard lets them. Called with mu held.
func (m *machine) run(ctid string, t *tasks) {
	m.tasks[ctid] = t
	if t.guarded {
		delete(m.guard.orders, ctid)
		m.guard.judge(ctid, t)
		if m.tasks[ctid] == nil {
			return
		}
	}
	m.settle(ctid, t)
}

// Stop implements [node.Runtime].
func (e *engine) Stop(ctx context.Context, c cluster.Container) error {
	return e.do(ctx, "stop", c.CTID, func(m *machine) error {
		r := m.disk[c.CTID]
		if r == nil || r.epoch > c.Epoch {
			return errors.New("this host holds no copy of that epoch")
		}
		if t := m.tasks[c.CTID]; t != nil && !t.runs() && !c.Force {
			return errors.New("it is frozen: stop it with force")
		}
		m.end(c.CTID)
		r.epoch, r.runGen = c.Epoch, c.RunGen
		return nil
	})
}

// Apply implements [node.Runtime].
func (e *engine) Apply(ctx context.Context, c cluster.Container) error {
	return e.do(ctx, "apply", c.CTID, func(m *machine) error {
		r := m.disk[c.CTID]
		if r == nil || r.epoch > c.Epoch {
			return errors.New("this host holds no copy of that epoch")
		}
		r.epoch, r.specGen, r.ha, r.stored = c.Epoch, c.SpecGen, c.Spec.HA, c
		if t := m.tasks[c.CTID]; t != nil {
			t.epoch, t.guarded = c.Epoch, c.Spec.HA
		}
		return nil
	})
}

// Remove implements [node.Runtime].
func (e *engine) Remove(ctx context.Context, ctid string, epoch cluster.Epoch) error {
	return e.do(ctx, "discard", ctid, func(m *machine) error { return m.remove(ctid, epoch, false) })
}

// Erase implements [node.Runtime].
func (e *engine) Erase(ctx context.Context, ctid string, epoch cluster.Epoch) error {
	return e.do(ctx, "destroy", ctid, func(m *machine) error { return m.remove(ctid, epoch, true) })
}

// remove takes the copy of one epoch away (R6). Called with mu held.
func (m *machine) remove(ctid string, epoch cluster.Epoch, all bool) error {
	r := m.disk[ctid]
	if r == nil || r.epoch != epoch {
		return nil
	}
	m.end(ctid)
	root := m.root(ctid)
	delete(m.disk, ctid)
	m.takeArchives(ctid)
	if r.storage != "" && (!all || !m.w.storage.owned(m, ctid, epoch)) {
		return nil // the disk is another node's by now
	}
	if n, err := readCount(root); err == nil {
		m.w.truth.deletes(m, ctid, epoch, n)
	}
	m.w.events.add("%s: the files of %s are removed", m.name, m.w.nameOf(ctid))
	return os.RemoveAll(root)
}

// Usage implements [node.Runtime].
func (e *engine) Usage(context.Context, string) (cluster.Usage, error) {
	e.m.mu.Lock()
	defer e.m.mu.Unlock()
	return cluster.Usage{MemoryBytes: 1, DiskBytes: e.m.diskUsed}, nil
}

// DiskFree implements [node.DiskMeter].
func (e *engine) DiskFree() (uint64, error) {
	e.m.mu.Lock()
	defer e.m.mu.Unlock()
	return cmp.Or(e.m.diskFree, 64<<30), nil
}

// Exec implements [node.Runtime].
func (e *engine) Exec(context.Context, string, node.ExecSpec) (int, error) { return 0, nil }

// ConsoleTail implements [node.Runtime].
func (e *engine) ConsoleTail(string, int64) ([]byte, error) { return nil, nil }

// Info implements [node.Runtime].
func (e *engine) Info(context.Context) (cluster.NodeInfo, error) {
	info := cluster.NodeInfo{
		Capacity: cluster.Resources{CPUMilli: 8000, MemoryBytes: 8 << 30, DiskBytes: 64 << 30},
		Features: cluster.Features{Kernel: "6.12.0", CRIU: "4.2", CRIUVersion: 40200, Cgroup: "v2", Arch: "amd64"},
	}
	if e.m.w.storage != nil {
		info.Storage = []cluster.Storage{{Name: storageName, ID: "5t0"}}
	}
	e.m.mu.Lock()
	defer e.m.mu.Unlock()
	if e.m.alter != nil {
		e.m.alter(&info)
	}
	return info, nil
}

// Sweep implements [node.Runtime].
func (e *engine) Sweep(ctx context.Context, keep map[string]bool) error {
	if err := e.proc.gate(ctx); err != nil {
		return err
	}
	m := e.m
	m.mu.Lock()
	defer m.mu.Unlock()
	for key := range m.staged {
		if attempt := filepath.Ext(key)[1:]; !keep[attempt] {
			delete(m.staged, key)
			if err := os.RemoveAll(m.stage(key)); err != nil {
				return err
			}
		}
	}
	return nil
}
