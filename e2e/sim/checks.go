package sim

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// tooLong is how long a cluster without faults may take to come to rest: several leases and deadlines.
const tooLong = 10 * time.Minute

// settle waits until nothing is left to be done, and checks that nothing is left behind.
func (w *World) settle() error {
	begin := time.Now()
	for {
		err := w.rest()
		if err == nil {
			return nil
		}
		if time.Since(begin) > tooLong {
			return fmt.Errorf("stuck for %v: %w", tooLong, err)
		}
		time.Sleep(time.Second)
	}
}

// rest tells why the cluster is not at rest.
func (w *World) rest() error {
	st := w.records.View()
	if n := st.Masters().Len(); n != len(w.masters) {
		return fmt.Errorf("%d masters take part", n)
	}
	for _, m := range w.machines {
		if n, _ := st.Nodes().Get(m.name); n.State != cluster.NodeOnline && !m.proc().isDead() {
			return fmt.Errorf("%s is not online", m.name)
		}
	}
	for m := range st.Migrations().All() {
		if !m.Closed {
			return fmt.Errorf("migration %s is open: %s", m.ID, m.Phase)
		}
	}
	for c := range st.Containers().All() {
		if err := w.inOrder(c); err != nil {
			return err
		}
	}
	for _, m := range w.machines {
		if err := m.clean(); err != nil {
			return err
		}
	}
	return w.overlay.inOrder()
}

// inOrder checks that a container is what its record says, in one place.
func (w *World) inOrder(c cluster.Container) error {
	want := []string{}
	if c.Want == cluster.WantRunning {
		want = append(want, c.Node)
	}
	if on := w.truth.where(c.CTID); !slices.Equal(on, want) {
		return fmt.Errorf("%s runs on %v, and should on %v (%s)", w.nameOf(c.CTID), on, want, summary(c))
	}
	if c.State == cluster.ContainerDestroying || c.State == cluster.ContainerCreating {
		return fmt.Errorf("%s is %s", w.nameOf(c.CTID), c.State)
	}
	if running := c.State == cluster.ContainerRunning; running != (c.Want == cluster.WantRunning) {
		return fmt.Errorf("%s is %s, wanted: %s", w.nameOf(c.CTID), summary(c), c.Want)
	}
	for _, m := range w.machines {
		if err := m.holds(c); err != nil {
			return err
		}
	}
	return w.preserved(c)
}

// holds checks what a machine has of a container.
func (m *machine) holds(c cluster.Container) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if s, has := m.standby[c.CTID]; has && !slices.Contains(c.Replica.Nodes(), m.name) && !c.KeepsStandby(m.name) || m.name == c.Replica.Node && s.epoch != c.Epoch {
		return fmt.Errorf("%s has a replica of %s at epoch %d, and the record says %+v", m.name, m.w.nameOf(c.CTID), s.epoch, c.Replica)
	}
	r := m.disk[c.CTID]
	switch {
	case (r != nil) != (m.name == c.Node):
		return fmt.Errorf("%s: a copy of %s: %v", m.name, m.w.nameOf(c.CTID), r != nil)
	case r != nil && r.epoch != c.Epoch:
		return fmt.Errorf("%s holds %s at epoch %d, and the record says %d", m.name, m.w.nameOf(c.CTID), r.epoch, c.Epoch)
	}
	return nil
}

// clean checks that no migration has left anything on a machine.
func (m *machine) clean() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.staged) > 0 || len(m.held) > 0 || len(m.dumps) > 0 {
		return fmt.Errorf("%s: left behind: staged %v, held %v, dumps %v", m.name, sortedKeys(m.staged), sortedKeys(m.held), sortedKeys(m.dumps))
	}
	for ctid := range m.standby {
		if _, known := m.w.records.View().Containers().Get(ctid); !known {
			return fmt.Errorf("%s: a replica of %s without a record", m.name, m.w.nameOf(ctid))
		}
	}
	for ctid := range m.tasks {
		if m.disk[ctid] == nil {
			return fmt.Errorf("%s: tasks of %s without a record", m.name, m.w.nameOf(ctid))
		}
	}
	for _, dir := range []string{"vz/lib/migrations", "vz/staging", "run/images"} {
		es, err := os.ReadDir(filepath.Join(m.dir, dir))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
		if len(es) > 0 {
			return fmt.Errorf("%s: %s/%s is left behind", m.name, dir, es[0].Name())
		}
	}
	return nil
}

// finish ends every fault, waits until the cluster is at rest, and asks it what it thinks of itself. It returns everything that was wrong
// since the world began.
func (w *World) finish() error {
	w.restoreAll()
	w.mu.Lock()
	w.traps = nil
	w.mu.Unlock()
	if w.lineage != nil {
		w.wayOut()
	} else if err := w.settle(); err != nil {
		w.broken("%v", err)
	} else if err := w.verify(); err != nil {
		w.broken("verify: %v", err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.violated) > 0 {
		return errors.New(strings.Join(w.violated, "\n"))
	}
	return nil
}

// verify asks the masters. What may be a moment between two steps is asked again.
func (w *World) verify() (err error) {
	for range 30 {
		var found []cluster.Finding
		if found, err = w.client.verify(); err != nil {
			return err
		}
		found = slices.DeleteFunc(found, func(f cluster.Finding) bool { return f.Severity != cluster.Problem })
		if len(found) == 0 {
			return nil
		}
		err = fmt.Errorf("%s: %s: %s", found[0].Code, found[0].Object, found[0].Text)
		time.Sleep(2 * time.Second)
	}
	return err
}
