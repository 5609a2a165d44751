package tasks

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func SnapshotCommand(a *app.Invocation) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "snapshot",
		Short: "saved states of a container, to go back to",
		Long:  "saved states of a container, to go back to. They move with it and are destroyed with it. For the cluster's own state, see 'store snapshot'.",
	}
	cmd.AddCommand(createSnapshotCommand(a), listSnapshotsCommand(a), restoreSnapshotCommand(a), deleteSnapshotCommand(a))
	return cmd
}

func createSnapshotCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	req := &vzpb.ContainerSnapshotRequest{}
	cmd := &cobra.Command{
		Use:   "create CTID [NAME]",
		Short: "save a container's files, and with --memory its processes",
		Long: fmt.Sprintf(`save a container's files as of one moment, and with --memory its processes. It runs on after a pause. The default NAME is the
time in UTC. A container may have %d snapshots.`, cluster.MaxSnapshots),
		Example: "  vzctl-cluster snapshot create web1 before-upgrade --memory",
		RunE: func(cmd *cobra.Command, args []string) error {
			req.OpKey, req.Name, req.Snapshot = o.Key(), args[0], a.Now().UTC().Format("20060102-150405")
			if len(args) > 1 {
				req.Snapshot = args[1]
			}
			if err := cluster.ValidateSnapshot(req.Snapshot, req.Description); err != nil {
				return specflags.Usage(err)
			}
			return Run(cmd.Context(), a, &o, vzpb.ClusterClient.CreateContainerSnapshot, req)
		},
	}
	cmd.Flags().BoolVar(&req.Memory, "memory", false, "save its processes too; it pauses while its memory is written")
	cmd.Flags().StringVar(&req.Description, "description", "", "a line of `TEXT` for 'snapshot list'")
	return o.Task(cmd)
}

func listSnapshotsCommand(a *app.Invocation) *cobra.Command {
	cmd := &cobra.Command{Use: "list CTID", Short: "list a container's snapshots, oldest first"}
	type s = cluster.Snapshot
	columns := []cli.Column[s]{
		{Name: "name", Title: "SNAPSHOT", Help: "name", Value: func(r s) any { return r.Name }},
		{Name: "created", Title: "CREATED", Help: "when it was started", Value: func(r s) any { return app.Stamp(r.Created) }},
		app.FlagColumn("memory", "MEMORY", "whether it has the processes", func(r s) bool { return r.Memory }),
		app.NumberColumn("size", "SIZE", "on the disk", func(r s) uint64 { return r.Bytes }, cli.HumanSize),
		{Name: "volumes", Title: "VOLUMES", Help: "the volumes that it includes besides the root", Value: func(r s) any { return strings.Join(r.Volumes, ",") }},
		{Name: "description", Title: "DESCRIPTION", Help: "as given to create", Value: func(r s) any { return r.Description }},
	}
	return app.Listing(a, cmd, columns, "name,created,memory,size,description",
		func(ctx context.Context, args []string, l *app.ListFlags) ([]cluster.Snapshot, error) {
			d, err := lookup.Container(ctx, a, args[0])
			l.Sort = cmp.Or(l.Sort, "created")
			return d.Snapshots, err
		})
}

func restoreSnapshotCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	req := &vzpb.ContainerSnapshotRequest{}
	cmd := &cobra.Command{
		Use:   "restore CTID NAME",
		Short: "roll a container back to a snapshot; later changes are lost",
		Long: `roll a container back to a snapshot; later changes are lost. Its parameters and its other snapshots stay. With a snapshot that has
memory it continues where it was then; otherwise it boots if it was running. On a terminal you are asked first, unless --yes.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.Confirmed("Replace all files and processes of container %s with its snapshot %s?", args[0], args[1]); err != nil {
				return err
			}
			req.OpKey, req.Name, req.Snapshot = o.Key(), args[0], args[1]
			return Run(cmd.Context(), a, &o, vzpb.ClusterClient.RestoreContainerSnapshot, req)
		},
		ValidArgsFunction: lookup.CompletePart(a, snapshotNames),
	}
	cmd.Flags().BoolVar(&req.NoMemory, "no-memory", false, "restore only its files, although the snapshot has memory")
	return o.Task(cmd)
}

func deleteSnapshotCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	return o.Command(&cobra.Command{
		Use:   "delete CTID NAME",
		Short: "delete a snapshot",
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := a.Confirmed("Delete the snapshot %s of container %s?", args[1], args[0]); err != nil {
				return err
			}
			req := &vzpb.ContainerSnapshotRequest{OpKey: o.Key(), Name: args[0], Snapshot: args[1]}
			return follow.Apply(cmd.Context(), a, vzpb.ClusterClient.DeleteContainerSnapshot, req, "has no snapshot "+args[1]+" any more")
		},
		ValidArgsFunction: lookup.CompletePart(a, snapshotNames),
	})
}

func snapshotNames(d lookup.ContainerDoc) []string {
	return app.Texts(d.Snapshots, func(s cluster.Snapshot) string { return s.Name })
}
