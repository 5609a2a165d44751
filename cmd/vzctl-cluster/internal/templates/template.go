// Package templates has the commands for templates.
package templates

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/internal/shell"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func Command(a *app.Invocation) *cobra.Command {
	return app.Parent("template", "templates that containers are created from",
		templateListCommand(a), templateSearchCommand(a), templatePullCommand(a), templateImportCommand(a), templateBuildCommand(a), templateRemoveCommand(a))
}

func templateListCommand(a *app.Invocation) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "list the templates"}
	type d = cluster.Template
	columns := []cli.Column[d]{
		{Name: "name", Title: "TEMPLATE", Help: "name", Value: func(r d) any { return r.Name }},
		app.NumberColumn("size", "SIZE", "size of the tar", func(r d) uint64 { return r.Size }, cli.HumanSize),
		{Name: "digest", Title: "DIGEST", Help: "blake3 of the tar", Value: func(r d) any { return r.Digest }},
		{Name: "created", Title: "CREATED", Help: "when it was imported", Value: func(r d) any { return app.Stamp(r.Created) }},
		{Name: "command", Title: "COMMAND", Help: "the entrypoint and command of its OCI image", Value: func(r d) any {
			image := app.OrZero(r.Image)
			return strings.Join(app.Texts(slices.Concat(image.Entrypoint, image.Command), shell.Word), " ")
		}},
		{Name: "importer", Title: "IMPORTER", Help: "admin, or operator: then no privileged container can be created from it; empty if not recorded", Value: func(r d) any { return string(r.Importer) }},
	}
	return app.Listing(a, cmd, columns, "name,size,digest,created", func(ctx context.Context, _ []string, _ *app.ListFlags) ([]cluster.Template, error) {
		return a.API().Templates(ctx)
	})
}

func templateRemoveCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	return o.Command(&cobra.Command{
		Use:   "remove NAME",
		Short: "remove a template; containers that were created from it are not affected",
		RunE: func(cmd *cobra.Command, args []string) error {
			err := a.API().RemoveTemplate(o.Keyed(cmd.Context()), args[0])
			return a.Report(err, map[string]string{"name": args[0], "op": o.Key()}, "template %s was removed", args[0])
		},
	})
}
