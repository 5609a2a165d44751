package access

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/identity"
)

// contextDoc is a context without its key.
type contextDoc struct {
	Name      string    `json:"name"`
	Current   bool      `json:"current"`
	User      string    `json:"user"`
	ClusterID string    `json:"cluster_id"`
	Masters   []string  `json:"masters"`
	Expires   time.Time `json:"expires,omitzero"`
	Path      string    `json:"path"`
}

func ContextCommand(a *app.Invocation) *cobra.Command {
	return app.Parent("context", "manage contexts: a cluster's addresses and your credentials for it",
		contextListCommand(a), contextShowCommand(a), contextUseCommand(a), contextAddCommand(a), contextRemoveCommand(a), contextExportCommand(a))
}

// contextDocs describes contexts; none of them shows a key.
func contextDocs(a *app.Invocation) ([]contextDoc, error) {
	all, err := a.Contexts()
	if err != nil {
		return nil, err
	}
	list, err := all.List()
	if err != nil {
		return nil, err
	}
	if _, err := all.Current(); err != nil && !errors.Is(err, cli.ErrNoContext) {
		return nil, err
	}
	docs := make([]contextDoc, len(list))
	for i, c := range list {
		docs[i] = docOf(a, c, all.Path(c.Name))
	}
	return docs, nil
}

func docOf(a *app.Invocation, c cli.Context, path string) contextDoc {
	d := contextDoc{Name: c.Name, User: c.User, ClusterID: c.ClusterID, Masters: c.Masters, Path: path}
	if id, err := c.Identity(); err == nil {
		d.Expires = id.Expires()
	}
	if all, err := a.Contexts(); err == nil {
		current, _ := all.Current()
		d.Current = current == c.Name && path == all.Path(c.Name)
	}
	return d
}

func contextListCommand(a *app.Invocation) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "list your contexts"}
	type d = contextDoc
	columns := []cli.Column[d]{
		{Name: "name", Title: "NAME", Help: "name", Value: func(r d) any { return r.Name }},
		{Name: "current", Title: "CURRENT", Help: "whether it is in use", Value: func(r d) any { return r.Current },
			Text: func(r d) string { return app.When(r.Current, "*") }},
		{Name: "user", Title: "USER", Help: "your user name in that cluster", Value: func(r d) any { return r.User }},
		{Name: "expires", Title: "EXPIRES", Help: "when its certificate expires; using the context before then renews it", Value: func(r d) any { return app.Stamp(r.Expires) }},
		{Name: "masters", Title: "MASTERS", Help: "addresses of the masters", Value: func(r d) any { return app.Joined(r.Masters) }},
		{Name: "cluster", Title: "CLUSTER", Help: "id of the cluster", Value: func(r d) any { return r.ClusterID }},
		{Name: "path", Title: "PATH", Help: "its file", Value: func(r d) any { return r.Path }},
	}
	return app.Listing(a, cmd, columns, "current,name,user,expires,masters", func(_ context.Context, _ []string, _ *app.ListFlags) ([]contextDoc, error) {
		return contextDocs(a)
	})
}

func contextShowCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "show [NAME]",
		Short: "show the current context, or another one; never its key",
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 {
				a.Config, a.ContextName = "", args[0]
			}
			c, path, err := a.FindContext()
			if err != nil {
				return err
			}
			d := docOf(a, c, path)
			return a.Result(d, "context %s: user %s, masters %s, certificate until %s, in %s", d.Name, d.User, strings.Join(d.Masters, ","), app.Stamp(d.Expires), path)
		},
		ValidArgsFunction: completeContext(a),
	}
}

func contextUseCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "use NAME",
		Short: "switch to this context",
		RunE: func(_ *cobra.Command, args []string) error {
			all, err := a.Contexts()
			if err != nil {
				return err
			}
			if err := all.Use(args[0]); err != nil {
				return err
			}
			c, err := all.Get(args[0])
			return a.Report(err, docOf(a, c, all.Path(c.Name)), "context %s is in use: user %s", c.Name, c.User)
		},
		ValidArgsFunction: completeContext(a),
	}
}

func contextAddCommand(a *app.Invocation) *cobra.Command {
	var name string
	var use, replace bool
	cmd := &cobra.Command{
		Use:   "add FILE",
		Short: "import a context from a file written by 'user add'",
		Long: "import a context from a file written by 'user add', 'user renew' or 'vzmaster init'. The first context becomes the current one.\n" +
			"There is a private key in the file: delete it afterwards.",
		RunE: func(_ *cobra.Command, args []string) error {
			a.Config, a.ContextName = args[0], ""
			c, _, err := a.FindContext()
			if err != nil {
				return err
			}
			c.Name = cmp.Or(name, c.Name)
			all, err := a.Contexts()
			if err != nil {
				return err
			}
			if old, err := all.Get(c.Name); err == nil && !replace {
				return cli.Errorf(cli.Conflict, "there is a context %s already (user %s of cluster %.8s); give the new one another --name, or --replace the old one", c.Name, old.User, old.ClusterID)
			}
			path, err := all.Save(c, use)
			if err != nil {
				return err
			}
			d := docOf(a, c, path)
			if d.Current {
				return a.Result(d, "context %s was added and is in use: user %s", c.Name, c.User)
			}
			return a.Result(d, "context %s was added; 'context use %s' switches to it", c.Name, c.Name)
		},
	}
	f := cmd.Flags()
	f.StringVar(&name, "name", "", "call it `NAME` (default: as in the file)")
	f.BoolVar(&use, "use", false, "switch to it, even if another context is in use")
	f.BoolVar(&replace, "replace", false, "replace a context with the same name, and delete that one's key")
	return cmd
}

func contextRemoveCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "remove NAME",
		Short: "delete a context and the key in it",
		RunE: func(_ *cobra.Command, args []string) error {
			all, err := a.Contexts()
			if err != nil {
				return err
			}
			return a.Report(all.Remove(args[0]), map[string]string{"removed": args[0]}, "context %s and its key are deleted", args[0])
		},
		ValidArgsFunction: completeContext(a),
	}
}

func completeContext(a *app.Invocation) cobra.CompletionFunc {
	list := func(context.Context, []string) ([]contextDoc, error) { return contextDocs(a) }
	return lookup.ByPosition(lookup.Suggest(a, list, func(d contextDoc) []string { return []string{d.Name} }))
}

func contextExportCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "export DIR",
		Short: "write the context in use as ca.pem, cert.pem and key.pem, for curl and browsers",
		RunE: func(_ *cobra.Command, args []string) error {
			c, _, err := a.FindContext()
			if err != nil {
				return err
			}
			dir := args[0]
			if err := os.MkdirAll(dir, 0o700); err != nil {
				return cli.Errorf(cli.Usage, "%v", err)
			}
			for name, text := range map[string]string{"ca.pem": c.CA, "cert.pem": c.Certificate, "key.pem": c.Key} {
				if err := identity.WriteSecret(filepath.Join(dir, name), text); err != nil {
					return cli.Errorf(cli.Usage, "%v", err)
				}
			}
			return a.Result(map[string]string{"dir": dir}, "wrote ca.pem, cert.pem and key.pem to %s", dir)
		},
	}
}
