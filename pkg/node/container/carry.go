package container

import (
	"context"
	"slices"

	"github.com/opencontainers/cgroups"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/files"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/firewall"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/ipc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/lastpid"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/netstate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/sockets"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/tcp"
)

var _ migrate.Carrier = (*Runtime)(nil)

// units returns new units for one migration or check, in the order in which they run.
func (r *Runtime) units() []carry.Unit {
	return append(guestUnits(r),
		&dumpable{r},
		&netstate.Sysctls{},
		&netstate.Routing{},
		&sockets.NonLocal{},
		&sockets.Names{},
		&sockets.Binds{},
		&sockets.Peers{},
		&sockets.Options{}, // after Peers, which replaces sockets, and before connections inherit from their listeners
		&sockets.Queues{},
		&tcp.Failed{},
		&tcp.Unowned{},
		&firewall.Unit{},
		&tcp.Lock{},
		&ipc.MessageQueues{},
		&ipc.SemUndo{},
		&ipc.Modes{},
		&lastpid.Unit{},
		&files.Inodes{},
		&files.MappedLocks{},
		&files.Locks{},
		&files.Unlinked{},
		&files.Tmpfs{},
		&files.LinkWatches{},
		&files.Inotify{},
	)
}

func (r *Runtime) guest(c cluster.Container, m cgroups.Manager, init int) *carry.Guest {
	g := &carry.Guest{Container: c, Init: init, Pids: func() ([]int, error) { return pids(m) }, StableInodes: c.Spec.Storage != "" || r.keepsInodes(c)}
	g.Isolate = func() error {
		n, _ := r.attachment(c)
		return n.Close()
	}
	return g
}

// Carries implements [migrate.Carrier].
func (r *Runtime) Carries() []string { return append(carry.Names(r.units()), extendedDevices) }

// TargetCarries implements [migrate.Carrier].
func (r *Runtime) TargetCarries(a migrate.Attempt, kinds []string) {
	r.moves.source(a).peerUnits = append([]string{}, kinds...)
}

// UnlinkedBytes implements [migrate.Carrier].
func (r *Runtime) UnlinkedBytes(_ context.Context, a migrate.Attempt) (uint64, error) {
	g, err := r.runningGuest(a.Container)
	if err != nil {
		return 0, err
	}
	defer g.Close()
	return files.UnlinkedBytes(g)
}

// armUnits prepares the units for the dump that s has prepared. Idempotent.
func (r *Runtime) armUnits(ctx context.Context, a migrate.Attempt, s *sourceMove) (err error) {
	if s.peerUnits == nil {
		s.peerUnits = r.Carries()
	}
	s.dump.devices = devicePacker{idBase: a.Container.IDBase, basic: !slices.Contains(s.peerUnits, extendedDevices)}
	if s.carry == nil && s.dump.devices.basic {
		if err := r.checkBasicDevices(a.Container, s.memory != nil); err != nil {
			return err
		}
	}
	if s.carry == nil {
		g := r.guest(a.Container, s.dump.cgroup, s.dump.pid)
		if s.images != "" {
			g.StableInodes = s.inPlace
		}
		s.carry, err = carry.Arm(ctx, g, r.units, s.peerUnits)
	}
	s.dump.carry = s.carry
	return err
}

// drain lets a frozen container finish what it has begun, while new connections wait in the holder.
func (s *sourceMove) drain() error {
	if err := s.thawTasks(s.dump.freezer, s.dump.cgroup); err != nil || s.holder == nil {
		return err
	}
	return s.holder.Drain()
}

// restoreNetwork fills the empty network namespace of a restored init.
func (r *Runtime) restoreNetwork(ctx context.Context, c cluster.Container, t *targetMove, pid int) error {
	n, _ := r.attachment(c)
	for i := range n {
		n[i].Unplugged, n[i].Neighbours = true, t.neighbours
	}
	if !t.carry.Has(&netstate.Routing{}) { // the source's agent is of an older release: the record is all there is
		return n.Attach(ctx, pid, nil)
	}
	return n.Attach(ctx, pid, func() error { return t.carry.Restore(pid, carry.Network) })
}

// abortUnits undoes what the units did to the frozen container. A failure must not keep it frozen.
func (r *Runtime) abortUnits(ctid string, s *sourceMove) {
	if err := s.carry.Abort(); err != nil {
		r.log.Error("some state was lost in the aborted migration", "ctid", ctid, "err", err)
	}
}

// releaseUnits runs the last stage, whose failure cannot undo the migration.
func (r *Runtime) releaseUnits(ctid string, t *targetMove) {
	if err := t.carry.Restore(t.pid, carry.Released); err != nil {
		r.log.Error("the container runs, but some of its settings were not restored", "ctid", ctid, "err", err)
	}
}
