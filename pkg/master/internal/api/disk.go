package api

import (
	"context"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// GetDefaultLayout implements the Cluster service.
func (s *Server) GetDefaultLayout(ctx context.Context, _ *vzpb.GetDefaultLayoutRequest) (*vzpb.DefaultLayout, error) {
	return read(ctx, s, defaultLayout)
}

// SetDefaultLayout implements the Cluster service.
func (s *Server) SetDefaultLayout(ctx context.Context, r *vzpb.SetDefaultLayoutRequest) (*vzpb.DefaultLayout, error) {
	layout := cluster.Layout(r.Layout)
	if err := layout.Validate(); err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	return write(ctx, s, "SetDefaultLayout", r, defaultLayout, func(tx *store.Tx, now time.Time) (string, error) {
		if err := record.RequireFormat(tx.State(), cluster.Format4, "a default layout"); err != nil {
			return "", err
		}
		tx.Settings().Put(cluster.Setting{Name: cluster.SettingLayout, Layout: layout, Changed: now})
		return cluster.SettingLayout, nil
	})
}

func defaultLayout(_ context.Context, st *store.State) (*vzpb.DefaultLayout, error) {
	setting, _ := st.Settings().Get(cluster.SettingLayout)
	return &vzpb.DefaultLayout{Layout: string(setting.Layout.OrDir())}, nil
}

// changeDisk checks the disk parameters of spec against what c uses, and completes them. If c's node may fail to apply them, it notes
// the present ones in c.
func changeDisk(st *store.State, c *cluster.Container, spec *cluster.Spec, used *cluster.Usage) error {
	old, next := c.Spec.Disk(), spec.Disk()
	if old == next {
		return nil
	}
	if err := record.DiskSettled(*c); err != nil {
		return err
	}
	image := old.Layout == cluster.LayoutImage || next.Layout == cluster.LayoutImage
	name := record.Label(*c)
	switch stopped := c.State == cluster.ContainerStopped && c.Want == cluster.WantStopped; {
	case !image || stopped:
	case c.State == cluster.ContainerCreating:
		return rpcerr.RefuseForNow("container %s: it is still being created; wait for that", name)
	case old.Layout != next.Layout:
		return diag.Mark(cluster.CodeMustStop, cluster.ContainerRef(c.CTID),
			rpcerr.Refuse("container %s: only a stopped container can be converted to another layout; stop it first", name))
	default:
		if next.Inodes == old.Inodes && next.Bytes > old.Bytes && !next.Unlimited {
			next = old.Grown(next.Bytes)
		}
		if !old.Geometry().GrowsTo(next.Geometry()) {
			return diag.Mark(cluster.CodeMustStop, cluster.ContainerRef(c.CTID),
				rpcerr.Refuse("container %s: a running container's image can only grow; stop it to shrink the image or change its inodes", name))
		}
	}
	if err := checkDiskUsage(name, old, next, used); err != nil {
		return err
	}
	*spec = spec.WithDisk(next)
	node, _ := st.Nodes().Get(c.Node)
	if quota := node.Info.Features.Quota != "" && c.Spec.Storage == "" && c.State != cluster.ContainerCreating; image || quota {
		c.DiskBefore = &old
	}
	return nil
}

// checkDiskUsage refuses a limit below the last reported usage. The node checks again.
func checkDiskUsage(name string, old, next cluster.Disk, used *cluster.Usage) error {
	if used == nil || used.Counters == nil {
		return nil
	}
	converted := old.Layout != next.Layout
	bytes, inodes := used.Counters.DiskSpace.Held, used.Counters.DiskInodes.Held
	if !next.Unlimited && next.Bytes < bytes && (converted || old.Unlimited || next.Bytes < old.Bytes) {
		return rpcerr.Refuse("container %s uses %d MiB of disk space, and the new limit is %d MiB; delete files, or give more --diskspace", name, bytes>>20, next.Bytes>>20)
	}
	if next.Inodes > 0 && next.Inodes < inodes && (converted || old.Inodes == 0 || next.Inodes < old.Inodes) {
		return rpcerr.Refuse("container %s uses %d inodes, and the new limit is %d; delete files, or give more --diskinodes", name, inodes, next.Inodes)
	}
	return nil
}
