package backups

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/internal/frontend/importer"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func CloneCommand(a *app.Invocation) *cobra.Command {
	var c specflags.Copy
	var count uint64
	cmd := &cobra.Command{
		Use:   "clone CTID NEW [--count N] [parameters]",
		Short: "copy a container, while it runs, into new ones with identities of their own",
		Long: fmt.Sprintf(`copy a container's files and parameters into the new container NEW, a name or a CTID. The original pauses as for a backup.
A clone gets its own host name, MAC address, machine ID and SSH host keys, and is stopped unless --start. Its addresses come from --ipadd,
or from the pools of the original's networks; in a network without a pool it has none. --count N creates NEW-1 to NEW-N, at most %d, and is refused unless all of them fit.`, cluster.MaxClones),
		Example: "  vzctl-cluster clone web1 web2 --ipadd 10.0.0.6/24 --start\n  vzctl-cluster clone web1 web --count 10",
		RunE: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("count") {
				return clone(cmd.Context(), a, &c, args[0], args[1:], false)
			}
			switch {
			case count < 1 || count > cluster.MaxClones:
				return app.Hinted(cmd, fmt.Sprintf("--count is 1 to %d", cluster.MaxClones))
			case cluster.AllDigits(args[1]):
				return app.Hinted(cmd, "with --count, NEW is a name and the cluster picks the CTIDs")
			case count > 1 && c.Spec.Hostname != "":
				return app.Hinted(cmd, "clones cannot share a --hostname; each is called by its name")
			}
			var names []string
			for i := range int(count) {
				names = append(names, cluster.Batch{Name: args[1]}.Member(i+1))
			}
			return clone(cmd.Context(), a, &c, args[0], names, true)
		},
	}
	cmd.Flags().Var(app.Parsed("N", &count, app.UpTo[uint64](cluster.MaxBatch)), "count", "create this many, named NEW-1, NEW-2 and so on")
	c.RegisterCopy(cmd.Flags())
	cmd.MarkFlagsMutuallyExclusive("name", "count")
	return cmd
}

// clone makes the clones. With -j it prints a list if asList, else the one container.
func clone(ctx context.Context, a *app.Invocation, c *specflags.Copy, name string, names []string, asList bool) error {
	original, err := lookup.Container(ctx, a, name)
	if err != nil {
		return err
	}
	spec := original.Spec // merged here, since released masters take only a whole spec
	if slices.Contains(c.Fields, cluster.FieldNetwork) {
		spec.Net.Name = c.Spec.Net.Name
	}
	spec = spec.ForClone(func(network string) []cluster.Subnet {
		if network == "" {
			return nil
		}
		found, failed := a.API().Network(ctx, network)
		err = cmp.Or(err, failed)
		return found.Subnets
	})
	if err != nil {
		return err
	}
	req := &vzpb.CloneRequest{OpKey: app.NewKey(), Name: original.CTID, Clones: names, On: c.On}
	if req.SpecJson, err = c.Apply(spec, names[len(names)-1]); err != nil {
		return err
	}
	var copied cluster.Spec
	changes := importer.Importer{Options: importer.Options{Copy: *c}, Client: a.API(), Warn: a.Warn}
	if err := cmp.Or(json.Unmarshal(req.SpecJson, &copied), changes.DropLostRouters(ctx, original.Spec.Net, &copied.Net)); err != nil {
		return err
	}
	if req.SpecJson, err = json.Marshal(copied); err != nil {
		return err
	}
	m := a.NewMeter()
	clones, err := a.API().Clone(ctx, req, m.Show)
	m.Close()
	made := make([]lookup.ContainerDoc, len(clones))
	for i, one := range clones {
		made[i].Container = one
	}
	if err != nil && len(made) > 0 {
		titles := app.Texts(clones, func(c cluster.Container) string { return cli.Title(&c) })
		return cli.Partly(err, "only "+strings.Join(titles, ", ")+" could be created", req.OpKey)
	}
	for i := 0; i < len(made) && err == nil; i++ {
		follow.WarnOmitted(a, made[i])
		made[i], err = setUpCopy(ctx, a, c, made[i])
	}
	switch {
	case err != nil:
		return err
	case a.JSON && asList:
		return a.Document(made)
	}
	for _, d := range made {
		addresses := cmp.Or(strings.Join(d.Spec.Net.AllAddresses(), " "), "no address")
		err = a.Result(d, "container %s is a clone of %s, %s on %s with %s", cli.Title(&d.Container), original.CTID, d.State, d.Node, addresses)
	}
	return err // a failed write stays failed
}
