package sim

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
)

// keptRecord is what a kept copy has beside its root.
type keptRecord struct {
	stored   cluster.Container
	archives []string
}

// keeper is a machine as an [inventory.Keeper].
type keeper struct{ m *machine }

func (k keeper) Records(want func(cluster.CopyRole, string) bool) (out []cluster.CopyRecord, _ error) {
	for _, r := range k.m.records() { // want takes the agent's lock
		if want(r.Role, r.CTID) {
			out = append(out, r)
		}
	}
	return out, nil
}

func (keeper) Rebuild(context.Context, cluster.Container) error {
	return errors.New("this host loses no records")
}

func (keeper) Halt(context.Context, cluster.Container) error {
	return errors.New("this host loses its disk only together with its processes")
}

func (keeper) Survey(context.Context, string, []string) ([]cluster.StorageDirectory, error) {
	return nil, status.Error(codes.Unimplemented, "this host's shared storage has no directories")
}

func (m *machine) records() (all []cluster.CopyRecord) {
	m.mu.Lock()
	defer m.mu.Unlock()
	add := func(role cluster.CopyRole, epoch cluster.Epoch, c cluster.Container) {
		c.Epoch = epoch
		all = append(all, cluster.CopyRecord{CopyName: cluster.CopyName{CTID: c.CTID, Epoch: epoch}, Role: role, Container: &c})
	}
	for ctid, r := range m.disk {
		delete(m.rootless, ctid) // its record has taken that one's place
		add(cluster.HeldAsContainer, r.epoch, r.stored)
	}
	for _, r := range m.rootless {
		add(cluster.HeldWithoutRoot, r.epoch, r.stored)
	}
	for _, s := range m.standby {
		add(cluster.HeldAsReplica, s.epoch, s.stored)
	}
	for name := range m.kept {
		add(cluster.HeldAsKept, name.Epoch, m.keptWith[name].stored)
	}
	return all
}

// Remove implements [node.Runtime].
func (e tasker) Remove(ctx context.Context, ctid string, epoch cluster.Epoch) error {
	return e.do(ctx, "discard", ctid, func(m *machine) error {
		if r := m.rootless[ctid]; r != nil && r.epoch == epoch && m.disk[ctid] == nil {
			delete(m.rootless, ctid)
			m.takeArchives(ctid)
		}
		return m.remove(ctid, epoch, false)
	})
}

// Reserve implements [migrate.TargetEngine].
func (e tasker) Reserve(ctx context.Context, a migrate.Attempt) (string, error) {
	if e.m.lacksDisk() {
		return "", errNoDisk
	}
	return e.engine.Reserve(ctx, a)
}

// Promote implements [node.Replicator], also for a kept copy.
func (e tasker) Promote(ctx context.Context, c cluster.Container) error {
	if c.Replica.Kept.CTID == "" {
		return e.replicator.Promote(ctx, c)
	}
	return e.do(ctx, "promote", c.CTID, func(m *machine) error {
		name := c.Replica.Kept
		count, ok := m.kept[name]
		if !ok {
			return errors.New("this host keeps no such copy")
		}
		m.takeArchives(c.CTID)
		for _, file := range m.keptWith[name].archives {
			m.w.must(m.saveArchive(c, file))
		}
		delete(m.kept, name)
		if s, ok := m.standby[c.CTID]; ok { // an owner has no replica
			s.stored.Snapshots, s.stored.Suspended = nil, cluster.Snapshot{}
			m.setAside(s.stored, s.epoch, s.count)
			delete(m.standby, c.CTID)
		}
		m.w.events.add("%s: %s is made from a kept copy", m.name, m.w.nameOf(c.CTID))
		return m.put(c, count)
	})
}

// setAside makes a kept copy without snapshots. Called with mu held.
func (m *machine) setAside(c cluster.Container, epoch cluster.Epoch, count uint64) {
	name := cluster.CopyName{CTID: c.CTID, Epoch: epoch}
	m.kept[name], m.keptWith[name] = count, keptRecord{stored: c}
}
