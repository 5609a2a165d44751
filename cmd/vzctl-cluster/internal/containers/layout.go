package containers

import (
	"cmp"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func LayoutCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var layout string
	cmd := &cobra.Command{
		Use:   "layout [--default dir|image]",
		Short: "show or set the layout of containers that are created without --layout",
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			var l *vzpb.DefaultLayout
			if layout == "" {
				l, err = client.Query(cmd.Context(), a.API(), vzpb.ClusterClient.GetDefaultLayout, &vzpb.GetDefaultLayoutRequest{})
			} else {
				l, err = client.Submit(cmd.Context(), a.API(), vzpb.ClusterClient.SetDefaultLayout, &vzpb.SetDefaultLayoutRequest{OpKey: o.Key(), Layout: layout})
			}
			return a.Report(err, map[string]string{"default": l.GetLayout()}, "the default layout is %s", l.GetLayout())
		},
	}
	check := func(v string) error { return cmp.Or(specflags.NonEmpty(v), cluster.Layout(v).Validate()) }
	cmd.Flags().Var(app.Checked("dir|image", &layout, check), "default", "the layout of new containers; initially dir, or image after vzcluster-setup init")
	return o.Command(cmd)
}

// noteQuota tells the creator of a container that its disk limits are not enforced.
func noteQuota(a *app.Invocation, d lookup.ContainerDoc) {
	if u := d.Usage; u != nil && u.Counters != nil && !a.JSON && (u.Counters.DiskSpace.Unenforced || u.Counters.DiskInodes.Unenforced) {
		advice := "; --layout image enforces them anywhere"
		if d.Spec.Storage != "" {
			advice = " on shared storage"
		}
		fmt.Fprintf(a.Err, "note: %s measures the disk use of container %s, but cannot enforce its limits%s\n", d.Node, cli.Title(&d.Container), advice)
	}
}
