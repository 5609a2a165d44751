package tasks

import (
	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/templates"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func RebuildCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var image templates.ImageFlag
	var template string
	var force, undo bool
	cmd := &cobra.Command{
		Use:   "rebuild CTID",
		Short: "replace a container's root with a new one from an image or template",
		Long: `replace a container's root with a new one from an image or template. Its volumes, addresses and parameters stay. A running container is shut
down when the new root is ready, and started again. The former root becomes the snapshot ` + cluster.UndoSnapshot + `, which --undo restores and the next rebuild
replaces. On a terminal you are asked first, unless --yes.`,
		Example: "  vzctl-cluster rebuild db --image docker:postgres:17.2\n  vzctl-cluster rebuild db --undo",
		RunE: func(cmd *cobra.Command, args []string) error {
			if image.Source == "" && template == "" && !undo {
				return app.Hinted(cmd, "give --image, --ostemplate or --undo")
			}
			ctx := cmd.Context()
			d, err := lookup.Container(ctx, a, args[0])
			if err != nil {
				return err
			}
			if err := a.Confirmed("Replace the root of container %s? Its volumes stay.", cli.Title(&d.Container)); err != nil {
				return err
			}
			if image.Source != "" {
				t, err := image.Template(ctx, a, &o)
				if template = t.Name; err != nil {
					return err
				}
				templates.WarnOfData(a, t, d.Spec)
			}
			var op *client.ContainerOperation
			if undo {
				op, err = a.API().UndoRebuild(o.Keyed(ctx), d.CTID, force)
			} else {
				op, err = a.API().Rebuild(o.Keyed(ctx), d.CTID, template, force)
			}
			if err != nil {
				return err
			}
			if d = (lookup.ContainerDoc{ContainerStatus: op.Accepted, Op: op.Key}); o.Detach {
				return follow.Done(a, &o, d, d.Task.Title(), "")
			}
			return Finish(ctx, a, &o, d)
		},
	}
	f := cmd.Flags()
	image.Register(f, "the new image")
	f.StringVar(&template, "ostemplate", "", "the `TEMPLATE` of the new root")
	f.BoolVar(&force, "force", false, "go on although the root has files where its image keeps data; only the snapshot has them then. With --undo they are lost, as is saved memory")
	f.BoolVar(&undo, "undo", false, "go back to the root from before the latest rebuild; later changes to the root are lost")
	cmd.MarkFlagsMutuallyExclusive("image", "ostemplate", "undo")
	return o.Task(cmd)
}
