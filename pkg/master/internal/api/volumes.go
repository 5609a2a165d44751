package api

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// releasable finds a volume that c can give up.
func releasable(c cluster.Container, name, action string) (cluster.Volume, error) {
	v, ok := c.Spec.Volume(name)
	if !ok || v.IsRoot() {
		return v, rpcerr.NotFound("container %s: it has no volume %.80q; %s shows them", record.Label(c),
			cluster.Ref{Kind: "volume", Name: name}, cluster.ContainerRef(c.CTID).Do("volume list"))
	}
	if err := cmp.Or(record.Unprotected(c, action+" its volumes"), record.Awake(c), inUse(c, "volume "+name, action)); err != nil {
		return v, err
	}
	for _, snap := range c.Snapshots {
		if slices.Contains(snap.Volumes, name) {
			return v, rpcerr.Refuse("container %s: its snapshot %s holds the volume %s; delete that snapshot first", record.Label(c), snap.Name, name)
		}
	}
	return v, nil
}

// DeleteVolume implements the Cluster service. The volume leaves the spec when the node has deleted it.
func (s *Server) DeleteVolume(ctx context.Context, r *vzpb.DeleteVolumeRequest) (*vzpb.ContainerResponse, error) {
	return s.openTask(ctx, "DeleteVolume", r, r.Name, func(_ *store.Tx, c cluster.Container) (cluster.Task, error) {
		v, err := releasable(c, r.Volume, "delete")
		return cluster.Task{Kind: cluster.TaskDeleteVolume, Volume: &v}, err
	})
}

// MoveVolume implements the Cluster service. It opens a task in both containers; package lifecycle ends them together.
func (s *Server) MoveVolume(ctx context.Context, r *vzpb.MoveVolumeRequest) (*vzpb.ContainerResponse, error) {
	st, ctid, _, err := s.reserve(ctx, "MoveVolume", r, func(_ *Term, tx *placement.Txn, now time.Time) (string, error) {
		var both [2]cluster.Container
		for i, name := range []string{r.Name, r.To} {
			c, ok := tx.FindContainer(name)
			if !ok {
				return "", rpcerr.UnknownContainer(name)
			}
			if err := cmp.Or(mayOrder(ctx, "MoveVolume", c), record.Unlocked(tx.Tx, c), record.Usable(c), record.Awake(c)); err != nil {
				return "", err
			}
			both[i] = c
		}
		giver, receiver := both[0], both[1]
		v, err := releasable(giver, r.Volume, "move")
		if err != nil {
			return "", err
		}
		moved := v
		if moved.Name, moved.MountPoint = cmp.Or(r.Rename, v.Name), cmp.Or(r.Mp, v.MountPoint); r.Mp == cluster.NoMountPoint {
			moved.MountPoint = ""
		}
		if err := checkReceiver(tx, giver, receiver, v.Name, moved); err != nil {
			return "", err
		}
		if err := cmp.Or(
			record.OpenTask(tx.Tx, &giver, cluster.Task{Kind: cluster.TaskMoveVolume, Volume: &v, To: receiver.CTID}, now),
			record.OpenTask(tx.Tx, &receiver, cluster.Task{Kind: cluster.TaskMoveVolume, Volume: &moved, From: giver.CTID, FromName: v.Name}, now),
		); err != nil {
			return "", err
		}
		giver.Changed, receiver.Changed = now, now
		tx.PutContainer(giver)
		tx.PutContainer(receiver)
		return receiver.CTID, nil
	})
	if err != nil {
		return nil, err
	}
	return s.containerNow(st, ctid)
}

// checkReceiver says why c cannot take over, as v, the volume that giver calls from.
func checkReceiver(tx *placement.Txn, giver, c cluster.Container, from string, v cluster.Volume) error {
	switch _, taken := c.Spec.Volume(v.Name); {
	case c.CTID == giver.CTID:
		return rpcerr.Refuse("container %s has the volume already; 'volume attach' changes its mount point", record.Label(c))
	case c.Node != giver.Node:
		return rpcerr.Refuse("container %s is on node %s, and %s is on %s; migrate one of them first", record.Label(giver), giver.Node, record.Label(c), c.Node)
	case taken:
		return rpcerr.Refuse("container %s has a volume %s already; give this one another name with --rename", record.Label(c), v.Name)
	case c.Spec.Privileged && !giver.Spec.Privileged:
		return rpcerr.Refuse("container %s is unprivileged, so operators can change its files; its volumes cannot go to a privileged container", record.Label(giver))
	}
	c.Given = slices.DeleteFunc(slices.Clone(c.Given), func(g cluster.GivenVolume) bool { return g.To == giver.CTID && g.As == from && !g.Lost }) // it returns
	return checkChange(tx, c, c.Spec.WithVolume(v), 0)
}
