package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/internal/inventory"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
)

// tasker is a replicator that runs tasks, and knows what is on its disk. The workload's number is the version of its files: a rollback is
// one more write, and does not lower it.
type tasker struct {
	replicator
	inventory.Provider
}

var _ node.TaskRunner = tasker{}

// RunTask implements [node.TaskRunner]. The journal is written first, as the real one is.
func (e tasker) RunTask(ctx context.Context, c cluster.Container, env node.TaskEnv) (result cluster.TaskResult) {
	var err error
	if c.Task.Kind == cluster.TaskImport && c.Task.Source.ID == "" || c.Task.Kind == cluster.TaskBackup && c.Task.AllVolumes {
		err = e.stream(ctx, c, env)
	} else if c.Task.Kind == cluster.TaskImport {
		err = e.do(ctx, "task", c.CTID, func(m *machine) error { return m.importBackup(c) })
	} else if err = e.do(ctx, "apply", c.CTID, func(m *machine) error { return m.beginTask(c) }); err == nil {
		err = e.do(ctx, "task", c.CTID, func(m *machine) error { return m.runTask(c) })
	}
	e.m.mu.Lock()
	defer e.m.mu.Unlock()
	if r := e.m.disk[c.CTID]; r != nil && r.journal.ID == c.Task.ID && !r.journal.Open {
		return r.journal.TaskResult
	}
	if err != nil {
		result.Error = err.Error()
	}
	return result
}

// stream is an import, or either side of a clone. What the archive holds does not matter.
func (e tasker) stream(ctx context.Context, c cluster.Container, env node.TaskEnv) error {
	s, err := env.Stream(ctx)
	if err != nil {
		return err
	}
	if c.Task.Kind == cluster.TaskBackup {
		_, err = s.Write([]byte{0})
	} else if _, err = io.Copy(io.Discard, s); err == nil {
		err = e.do(ctx, "task", c.CTID, func(m *machine) error { return m.put(c, 0) })
	}
	return err
}

// beginTask is called with mu held, as are the other methods of a machine in this file.
func (m *machine) beginTask(c cluster.Container) error {
	switch r := m.disk[c.CTID]; {
	case r == nil || r.epoch > c.Epoch:
		return errors.New("this host holds no copy of that epoch")
	case r.journal.ID == c.Task.ID:
		return errors.New("the agent or its host was restarted meanwhile")
	default:
		r.journal = c.Task
		return nil
	}
}

func (m *machine) runTask(c cluster.Container) (err error) {
	t, r := c.Task, m.disk[c.CTID]
	if k := m.tasks[c.CTID]; r == nil || k != nil && !k.runs() || k == nil && t.Memory && t.Kind != cluster.TaskRestoreSnapshot {
		return errors.New("it does not run")
	}
	var result cluster.TaskResult
	switch t.Kind {
	case cluster.TaskBackup:
		result.ResticID = m.w.vault.add(c, m.version(c.CTID))
	case cluster.TaskSnapshot:
		err = m.saveArchive(c, cluster.RootFile(t.ID))
	case cluster.TaskRestoreSnapshot:
		err = m.rollBack(c)
	case cluster.TaskSuspend:
		m.end(c.CTID)
	default:
		err = fmt.Errorf("this node does not know the task %q", t.Kind)
	}
	if err == nil && t.Memory {
		err = m.saveArchive(c, cluster.MemoryFile(t.ID))
	}
	if err != nil {
		return err
	}
	c.CloseTask(result, t.Began)
	if r.journal = c.Task; t.Kind != cluster.TaskBackup {
		r.noteSnapshots(c)
	}
	m.w.events.add("%s: the %s of %s is done", m.name, t.Title(), m.w.nameOf(c.CTID))
	return nil
}

func (m *machine) rollBack(c cluster.Container) (err error) {
	if s, ok := c.FindSnapshot(c.Task.Snapshot); ok {
		_, err = os.Stat(filepath.Join(m.archives(c), cluster.RootFile(s.ID)))
	} else {
		_, err = m.w.vault.find(c.Task.Source.ID)
	}
	if err != nil {
		return errors.New("its archive is missing")
	}
	if m.w.lineage.mark("rollback", c.CTID, c.Task.ID) {
		m.w.broken("%s is rolled back twice for one order", m.w.nameOf(c.CTID))
	}
	m.end(c.CTID)
	return nil
}

func (m *machine) importBackup(c cluster.Container) error {
	b, err := m.w.vault.find(c.Task.Source.ID)
	if err == nil && c.Spec.Storage != "" {
		err = m.w.storage.claim(m, c.CTID, c.Epoch)
	}
	switch r := m.disk[c.CTID]; {
	case err != nil || r != nil && r.epoch == c.Epoch:
		return err
	case r != nil:
		return fmt.Errorf("this host holds a copy of epoch %d", r.epoch)
	case m.away != nil:
		return errNoDisk
	}
	m.w.events.add("%s: %s is made from a backup", m.name, m.w.nameOf(c.CTID))
	return m.put(c, b.count)
}

// put makes a stopped container with these files.
func (m *machine) put(c cluster.Container, count uint64) error {
	m.disk[c.CTID] = recordOf(c)
	return errors.Join(os.MkdirAll(m.root(c.CTID), 0o755), writeCount(m.root(c.CTID), count))
}

// version is the workload's number in the live copy.
func (m *machine) version(ctid string) uint64 {
	if t := m.tasks[ctid]; t != nil {
		return t.now()
	}
	n, err := readCount(m.root(ctid))
	m.w.must(err)
	return n
}

func (r *record) noteSnapshots(c cluster.Container) {
	was := &r.stored
	if c.Task.ID > was.Task.ID || c.Task.ID == was.Task.ID && (was.Task.Open || len(c.SnapshotFiles()) < len(was.SnapshotFiles())) {
		was.Task, was.Snapshots, was.Suspended, was.LastBackup = c.Task, c.Snapshots, c.Suspended, c.LastBackup
	}
}

// archives is the directory of a container's snapshots and saved memory.
func (m *machine) archives(c cluster.Container) string {
	if c.Spec.Storage != "" {
		return m.w.storage.root(c.CTID) + ".snapshots"
	}
	return filepath.Join(m.dir, "vz", "snapshots", c.CTID)
}

func (m *machine) saveArchive(c cluster.Container, name string) error {
	return errors.Join(os.MkdirAll(m.archives(c), 0o755), os.WriteFile(filepath.Join(m.archives(c), name), []byte(name), 0o600))
}

// takeArchives removes a copy's snapshots from this host, and returns their names.
func (m *machine) takeArchives(ctid string) (names []string) {
	dir := m.archives(cluster.Container{CTID: ctid})
	files, _ := os.ReadDir(dir) // it need not exist
	for _, f := range files {
		names = append(names, f.Name())
	}
	m.w.must(os.RemoveAll(dir))
	return names
}

// Start implements [node.Runtime].
func (e tasker) Start(ctx context.Context, c cluster.Container) error {
	if _, err := os.Stat(filepath.Join(e.m.archives(c), cluster.MemoryFile(c.Suspended.ID))); c.IsSuspended() && err != nil {
		return errors.New("resume: its saved memory is missing")
	}
	return e.engine.Start(ctx, c)
}

// PruneSnapshots implements [node.TaskRunner].
func (e tasker) PruneSnapshots(c cluster.Container) error {
	return e.do(e.m.w.ctx, "apply", c.CTID, func(m *machine) (err error) {
		r := m.disk[c.CTID]
		if r == nil || r.epoch < c.Epoch {
			return nil
		}
		r.noteSnapshots(c)
		m.w.lineage.lists(c)
		files, _ := os.ReadDir(m.archives(c)) // it need not exist
		for _, f := range files {
			digits, _, _ := strings.Cut(f.Name(), ".")
			if id, _ := strconv.ParseUint(digits, 10, 64); id <= c.Task.ID && !slices.Contains(c.SnapshotFiles(), f.Name()) {
				m.w.lineage.deletesSnapshot(m, c.CTID, id)
				err = errors.Join(err, os.Remove(filepath.Join(m.archives(c), f.Name())))
			}
		}
		return err
	})
}

// OpenSnapshotFile implements [node.TaskRunner].
func (e tasker) OpenSnapshotFile(c cluster.Container, name string) (io.ReadCloser, int64, error) {
	f, err := os.Open(filepath.Join(e.m.archives(c), name))
	return f, int64(len(name)), err
}

// PutSnapshotFile implements [node.TaskRunner].
func (e tasker) PutSnapshotFile(c cluster.Container, name string, content io.Reader, _ int64) error {
	if got, err := io.ReadAll(content); err != nil || string(got) != name {
		return errors.Join(errors.New("the archive is damaged"), err)
	}
	return e.do(e.m.w.ctx, "apply", c.CTID, func(m *machine) error { return m.saveArchive(c, name) })
}
