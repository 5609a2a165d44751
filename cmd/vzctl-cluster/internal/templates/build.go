package templates

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/debian"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func templateBuildCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var recipe debian.Recipe
	var name string
	cmd := &cobra.Command{
		Use:   "build debian-12|debian-13",
		Short: "build a Debian root with systemd, and import it as a template",
		Long: `build a Debian root with systemd, dbus, cron and sshd on this machine, with mmdebstrap, and import it.
Each container generates its own machine id and ssh host keys at its first boot.`,
		Args: app.Operands("RELEASE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			recipe.Release = args[0]
			recipe.Include = strings.Fields(strings.Join(recipe.Include, " ")) // "a, b" and "a b" mean "a,b"
			name = cmp.Or(name, recipe.Release)
			if err := cmp.Or(recipe.Validate(), cluster.ValidateTemplateName(name)); err != nil {
				return specflags.Usage(err)
			}
			return templateBuild(cmd.Context(), a, &o, name, recipe)
		},
	}
	cmd.Flags().StringSliceVar(&recipe.Include, "include", nil, "more packages: `PKG,...`")
	cmd.Flags().StringVar(&name, "name", "", "`NAME` of the template (default: the release)")
	cmd.Flags().StringVar(&recipe.Mirror, "mirror", "", "`URL` of the Debian archive (default: the one that apt uses on this machine)")
	return o.Command(cmd)
}

func templateBuild(ctx context.Context, a *app.Invocation, o *app.Order, name string, recipe debian.Recipe) error {
	have, err := a.API().Templates(ctx) // fail before the build, not after it
	if err != nil {
		return err
	}
	if slices.ContainsFunc(have, func(t cluster.Template) bool { return t.Name == name }) {
		return cli.Errorf(cli.Conflict, "template %s exists already; choose another name with --name", name)
	}
	dir, err := os.MkdirTemp("", "vzcluster-template-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	tar := filepath.Join(dir, "root.tar")
	if err := recipe.Build(ctx, tar, a.Err); err != nil {
		return interruption(ctx, err)
	}
	return templateImport(ctx, a, o, name, tar)
}
