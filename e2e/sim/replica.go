package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootcopy"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// replicator is an engine that keeps replicas. A round is the workload's number on a real stream between the agents.
type replicator struct{ *engine }

var (
	_ node.Replicator = replicator{}
	_ migrate.Demoter = replicator{}
)

// standby is a complete replica.
type standby struct {
	epoch  cluster.Epoch
	count  uint64
	at     time.Time // no later than its instant
	boot   int       // its age is known only in this one
	stored cluster.Container
}

func volumesOf(c cluster.Container) (names []string) {
	for _, v := range c.Spec.Volumes {
		names = append(names, v.Name)
	}
	return names
}

// Replicate implements [node.Replicator].
func (e replicator) Replicate(_ context.Context, _ cluster.Container, to rootcopy.Config) (node.Replication, error) {
	return &replication{e: e, to: to}, nil
}

type replication struct {
	e    replicator
	to   rootcopy.Config
	conn *grpc.ClientConn
}

func (r *replication) Close() (err error) {
	if r.conn != nil {
		err, r.conn = r.conn.Close(), nil
	}
	return err
}

func (r *replication) Round(ctx context.Context) (_ cluster.ReplicaRound, err error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	if r.conn == nil {
		r.conn, err = r.to.Dial()
	}
	if err == nil {
		err = r.send(ctx)
	}
	if err != nil {
		return cluster.ReplicaRound{}, errors.Join(fmt.Errorf("%w: %w", rootcopy.ErrBroken, err), r.Close())
	}
	return cluster.ReplicaRound{Files: 1, Bytes: 8}, nil
}

func (r *replication) send(ctx context.Context) error {
	stream, err := vzpb.NewNodeClient(r.conn).Transfer(ctx)
	if err != nil {
		return err
	}
	ask := func(f *vzpb.TransferFrame) error {
		_ = stream.Send(f) // the answer has the reason
		_, err := stream.Recv()
		return err
	}
	if err := ask(&vzpb.TransferFrame{Part: &vzpb.TransferFrame_Open{Open: r.to.Open}}); err != nil {
		return err
	}
	ctid, end := r.to.Open.Ctid, &vzpb.TransferRoundEnd{Consistent: true}
	if err := r.e.do(ctx, "round", ctid, func(m *machine) (err error) {
		if end.Last, err = readCount(m.root(ctid)); m.tasks[ctid] != nil {
			end.Last = m.tasks[ctid].now()
		}
		return err
	}); err != nil {
		return err
	}
	return ask(&vzpb.TransferFrame{Part: &vzpb.TransferFrame_RoundEnd{RoundEnd: end}})
}

// ServeReplica implements [node.Replicator].
func (e replicator) ServeReplica(c cluster.Container, _ *vzpb.TransferOpen, stream grpc.BidiStreamingServer[vzpb.TransferFrame, vzpb.TransferReply]) error {
	at := time.Now()
	if err := stream.Send(&vzpb.TransferReply{}); err != nil {
		return err
	}
	f, err := stream.Recv()
	if err != nil {
		return err
	}
	if err := e.do(stream.Context(), "round", c.CTID, func(m *machine) error {
		if err := m.refuses["round"]; err != nil || m.disk[c.CTID] != nil || m.standby[c.CTID].epoch > c.Epoch {
			return cmp.Or(err, errors.New("this host holds a later copy"))
		}
		if m.standby[c.CTID].epoch < c.Epoch {
			m.dropStandby(c.CTID)
		}
		m.standby[c.CTID] = standby{c.Epoch, f.GetRoundEnd().GetLast(), at, m.boots, c}
		return nil
	}); err != nil {
		return err
	}
	return stream.Send(&vzpb.TransferReply{})
}

// dropStandby is called with mu held.
func (m *machine) dropStandby(ctid string) {
	if s, ok := m.standby[ctid]; ok {
		m.w.truth.deletes(m, ctid, s.epoch, s.count)
		delete(m.standby, ctid)
	}
}

// Replicas implements [node.Replicator].
func (e replicator) Replicas() (held []cluster.HeldReplica, kept []cluster.KeptReport) {
	m := e.m
	m.mu.Lock()
	defer m.mu.Unlock()
	for ctid, s := range m.standby {
		h := cluster.HeldReplica{CopyName: cluster.CopyName{CTID: ctid, Epoch: s.epoch}, Complete: true, Age: -1, Volumes: volumesOf(s.stored)}
		if s.boot == m.boots {
			h.Age = time.Since(s.at)
		}
		held = append(held, h)
	}
	for name := range m.kept {
		kept = append(kept, cluster.KeptReport{CopyName: name, Path: fmt.Sprintf("/kept/%s.%d", name.CTID, name.Epoch)})
	}
	return held, kept
}

// Promote implements [node.Replicator].
func (e replicator) Promote(ctx context.Context, c cluster.Container) error {
	return e.do(ctx, "promote", c.CTID, func(m *machine) error {
		s, ok := m.standby[c.CTID]
		if err := m.refuses["promote"]; err != nil || !ok {
			return cmp.Or(err, errors.New("this host holds no replica"))
		}
		delete(m.standby, c.CTID)
		m.takeArchives(c.CTID)
		m.w.truth.promotes(m, c, s)
		return m.put(c, s.count)
	})
}

// DropReplica implements [node.Replicator].
func (e replicator) DropReplica(ctx context.Context, name cluster.CopyName) error {
	return e.do(ctx, "drop", name.CTID, func(m *machine) error {
		if err := m.refuses["drop"]; err != nil {
			return err
		}
		if m.standby[name.CTID].epoch == name.Epoch {
			m.dropStandby(name.CTID)
		}
		return nil
	})
}

// DropKept implements [node.Replicator].
func (e replicator) DropKept(ctx context.Context, name cluster.CopyName) error {
	return e.do(ctx, "drop", name.CTID, func(m *machine) error {
		m.w.truth.deletes(m, name.CTID, name.Epoch, m.kept[name])
		delete(m.kept, name)
		return nil
	})
}

// retire ends the copy of an epoch or an earlier one, and hands its number to save.
func (e replicator) retire(ctx context.Context, name cluster.CopyName, save func(epoch cluster.Epoch, count uint64)) error {
	return e.do(ctx, "keep", name.CTID, func(m *machine) error {
		r, root := m.disk[name.CTID], m.root(name.CTID)
		if r == nil || r.epoch > name.Epoch {
			return nil
		}
		if r.storage != "" { // a node has only links to it
			return m.remove(name.CTID, r.epoch, false)
		}
		m.end(name.CTID)
		count, err := readCount(root)
		save(r.epoch, count)
		m.keptWith[cluster.CopyName{CTID: name.CTID, Epoch: r.epoch}] = keptRecord{r.stored, m.takeArchives(name.CTID)}
		delete(m.disk, name.CTID)
		return errors.Join(err, os.RemoveAll(root))
	})
}

// Keep implements [node.Replicator].
func (e replicator) Keep(ctx context.Context, name cluster.CopyName) error {
	return e.retire(ctx, name, func(epoch cluster.Epoch, count uint64) {
		e.m.kept[cluster.CopyName{CTID: name.CTID, Epoch: epoch}] = count
		e.m.w.events.add("%s: its copy of %s is kept", e.m.name, e.m.w.nameOf(name.CTID))
	})
}

// SetAside implements [migrate.Demoter].
func (e replicator) SetAside(ctx context.Context, a migrate.Attempt) error {
	return e.Keep(ctx, cluster.CopyName{CTID: a.Container.CTID, Epoch: a.Epoch})
}

// Demote implements [migrate.Demoter].
func (e replicator) Demote(ctx context.Context, a migrate.Attempt, age time.Duration) error {
	ctid, at := a.Container.CTID, time.Now().Add(-age)
	return e.retire(ctx, cluster.CopyName{CTID: ctid, Epoch: a.Epoch}, func(_ cluster.Epoch, count uint64) {
		s := standby{a.Epoch, count, at, e.m.boots, a.Container}
		if age < 0 {
			s.boot = 0
		}
		e.m.standby[ctid] = s
		e.m.w.events.add("%s: its copy of %s becomes a replica", e.m.name, e.m.w.nameOf(ctid))
	})
}
