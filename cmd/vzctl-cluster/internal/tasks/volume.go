package tasks

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/containers"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func VolumeCommand(a *app.Invocation) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "volume",
		Short: "a container's volumes beside its root",
		Long:  "a container's volumes beside its root. 'create --volume' and 'set --volume' add and resize them. They move with it and are destroyed with it.",
	}
	cmd.AddCommand(listVolumesCommand(a), attachVolumeCommand(a), detachVolumeCommand(a), moveVolumeCommand(a), deleteVolumeCommand(a))
	return cmd
}

// volumeDoc is a line of 'volume list'.
type volumeDoc struct {
	CTID string `json:"ctid"`
	Node string `json:"node"`
	cluster.Volume
}

func listVolumesCommand(a *app.Invocation) *cobra.Command {
	cmd := &cobra.Command{Use: "list [CTID]", Short: "list the volumes of one container, or of all"}
	type v = volumeDoc
	columns := []cli.Column[v]{
		{Name: "ctid", Title: "CTID", Help: "its container", Right: true, Value: func(r v) any { n, _ := cli.ParseCount(r.CTID); return n }},
		{Name: "name", Title: "VOLUME", Help: "name", Value: func(r v) any { return r.Name }},
		{Name: "node", Title: "NODE", Help: "its container's node", Value: func(r v) any { return r.Node }},
		{Name: "mp", Title: "MOUNT_POINT", Help: "in the container; empty: it is detached", Value: func(r v) any { return r.MountPoint }},
		app.NumberColumn("size", "SIZE", "its quota", func(r v) uint64 { return r.Bytes }, cli.FormatSize),
		{Name: "layout", Title: "LAYOUT", Help: "dir or image", Value: func(r v) any { return string(r.Layout.OrDir()) }},
		{Name: "storage", Title: "STORAGE", Help: "a shared storage, or local", Value: func(r v) any { return cmp.Or(r.Storage, cluster.StorageLocal) }},
		app.FlagColumn("backup", "BACKUP", "whether backups hold it", func(r v) bool { return !r.NoBackup }),
	}
	return app.Listing(a, cmd, columns, "ctid,name,node,mp,size,layout,storage,backup",
		func(ctx context.Context, args []string, _ *app.ListFlags) ([]volumeDoc, error) {
			containers, err := lookup.Containers(ctx, a, cmp.Or(args...), "")
			var rows []volumeDoc
			for _, c := range containers {
				for _, v := range c.Spec.Volumes {
					rows = append(rows, volumeDoc{c.CTID, c.Node, v})
				}
			}
			return rows, err
		})
}

func attachVolumeCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	return o.Command(&cobra.Command{
		Use:   "attach CTID NAME DIR",
		Short: "mount a detached volume in its container, also while that runs",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cluster.ValidateMountPoint(args[2]); err != nil {
				return specflags.Usage(err)
			}
			return mountVolume(a, cmd, &o, args[0], args[1], args[2])
		},
		ValidArgsFunction: lookup.CompletePart(a, lookup.VolumeNames),
	})
}

func detachVolumeCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	return o.Command(&cobra.Command{
		Use:   "detach CTID NAME",
		Short: "take a volume out of a stopped container's file tree; its files stay",
		RunE: func(cmd *cobra.Command, args []string) error {
			return mountVolume(a, cmd, &o, args[0], args[1], cluster.NoMountPoint)
		},
		ValidArgsFunction: lookup.CompletePart(a, lookup.VolumeNames),
	})
}

// mountVolume sets the mount point of an existing volume.
func mountVolume(a *app.Invocation, cmd *cobra.Command, o *app.Order, container, name, mp string) error {
	d, err := lookup.Container(cmd.Context(), a, container)
	if err != nil {
		return err
	}
	if v, ok := d.Spec.Volume(name); !ok || v.IsRoot() {
		return cli.Errorf(cli.NotFound, "container %s: it has no volume %q; 'volume list %s' shows them", cli.Title(&d.Container), name, d.CTID)
	}
	var s specflags.Flags
	s.Attach.Volumes.Add = []string{name + ",mp=" + mp}
	return containers.Set(a, cmd, o, &s, "", d.CTID)
}

func moveVolumeCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	req := &vzpb.MoveVolumeRequest{}
	cmd := &cobra.Command{
		Use:   "move CTID NAME TO",
		Short: "give a volume of a stopped container to the container TO on the same node",
		Long: `give a volume of a stopped container to the container TO on the same node, which may run. The files are copied, so that they have the
same owners in TO, and the original is deleted when the copy is recorded.`,
		Example: "  vzctl-cluster volume move db1 data db2 --mp /var/lib/postgresql",
		RunE: func(cmd *cobra.Command, args []string) error {
			req.OpKey, req.Name, req.Volume, req.To = o.Key(), args[0], args[1], args[2]
			return Run(cmd.Context(), a, &o, vzpb.ClusterClient.MoveVolume, req)
		},
		ValidArgsFunction: lookup.CompletePart(a, lookup.VolumeNames),
	}
	cmd.Flags().StringVar(&req.Mp, "mp", "", "its mount point `DIR` in TO; none: detached (default: as it is)")
	cmd.Flags().StringVar(&req.Rename, "rename", "", "its `NAME` in TO (default: as it is)")
	return o.Task(cmd)
}

// finishMove waits until the original of the volume that d has received is deleted, and until d's node has mounted the copy.
func finishMove(ctx context.Context, a *app.Invocation, o *app.Order, d lookup.ContainerDoc) (lookup.ContainerDoc, error) {
	giver, err := lookup.Container(ctx, a, d.Task.From)
	if err == nil && giver.Task.Kind == cluster.TaskDeleteVolume {
		giver, err = follow.Task(ctx, a, o, giver)
	}
	if err != nil && giver.Task.Error == "" {
		return d, err
	}
	if _, kept := giver.Spec.Volume(d.Task.FromName); kept {
		return d, cli.Errorf(cli.Conflict, "container %s still lists the original (%s); use 'volume delete'", cli.Title(&giver.Container), giver.Task.Error)
	}
	if giver.Spec.Replica != "" && d.Spec.Replica == "" {
		a.Warn("container %s has no replica, so the volume no longer has one", cli.Title(&d.Container))
	} else if len(giver.Given) > 0 {
		a.Warn("until the replica of %s has the volume, only that of %s does; 'copies %s' shows both", d.CTID, giver.CTID, d.CTID)
	} else if giver.Spec.Replica != "" && (d.ReplicaStatus == nil || !d.ReplicaStatus.Ready) {
		a.Warn("the volume has no replica until that of %s has it", d.CTID)
	}
	asked := d.Container // its node may have answered already
	asked.Spec = d.Spec.WithVolume(*d.Task.Volume)
	return follow.Container(ctx, a, o, d.CTID, "the change of the mounts of "+cli.Title(&asked), client.AttachmentsChanged(asked))
}

func deleteVolumeCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	cmd := &cobra.Command{
		Use:   "delete CTID NAME",
		Short: "delete a volume of a stopped container, with all its files",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.Confirmed("Delete the volume %s of container %s and all its files?", args[1], args[0]); err != nil {
				return err
			}
			return Run(cmd.Context(), a, &o, vzpb.ClusterClient.DeleteVolume, &vzpb.DeleteVolumeRequest{OpKey: o.Key(), Name: args[0], Volume: args[1]})
		},
		ValidArgsFunction: lookup.CompletePart(a, lookup.VolumeNames),
	}
	return o.Task(cmd)
}
