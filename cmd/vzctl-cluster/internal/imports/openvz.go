package imports

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/internal/frontend/importer"
	"github.com/vzcluster/vzcluster/internal/frontend/openvz"
	"github.com/vzcluster/vzcluster/pkg/cli"
)

func ImportOpenVZCommand(a *app.Invocation) *cobra.Command {
	var m importer.Options
	var private string
	cmd := &cobra.Command{
		Use:   "import-openvz --conf FILE --private DIR | VZDUMP-FILE [parameters]",
		Short: "import a container from OpenVZ, and start it",
		Long: `create a running container from the configuration and the private area of a stopped OpenVZ container, or from a vzdump archive (- is stdin).
The configuration is parsed, never executed. Each parameter without an equivalent is listed. Parameters given here override it.`,
		Example: "  vzctl-cluster import-openvz --conf /etc/vz/conf/101.conf --private /vz/private/101\n" +
			"  vzctl-cluster import-openvz vzdump-openvz-100-2015_01_01-00_00_00.tar.lzo --as 200 --network lan",
		Args: app.Optional("VZDUMP-FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if (len(args) == 1) == (private != "") || private != "" && m.ConfFile == "" {
				return app.Hinted(cmd, "give --conf and --private, or a vzdump archive")
			}
			if m.Privileged = &m.Spec.Privileged; len(args) == 1 {
				private = args[0]
			}
			return importOpenVZ(cmd.Context(), a, m, private)
		},
	}
	f := cmd.Flags()
	f.StringVar(&m.ConfFile, "conf", "", "the container's configuration, a `FILE` like 101.conf")
	f.StringVar(&private, "private", "", "the `DIR` with its files; of a ploop container, the mounted root")
	f.StringVar(&m.As, "as", "", "its `CTID|NAME` here (default: the number in the file's name)")
	f.BoolVar(&m.Spec.Privileged, "privileged", false, "without a user namespace: root inside is root of the node")
	f.BoolVar(&m.Stopped, "no-start", false, "leave it stopped")
	f.BoolVar(&m.DryRun, "dry-run", false, "read the input, ask the cluster, and list what has no equivalent; change nothing")
	m.Copy.RegisterCopy(cmd.Flags())
	_ = f.MarkHidden("start") // fails only for a flag that does not exist
	return cmd
}

func importOpenVZ(ctx context.Context, a *app.Invocation, o importer.Options, private string) (err error) {
	var conf openvz.Config
	if o.ConfFile != "" { // before a large root is read
		if conf, err = openvz.ReadConfig(o.ConfFile); err != nil {
			return cli.Errorf(cli.Usage, "%v", err)
		}
	}
	root, err := hostAccounts{}.open(ctx, a, private)
	if err != nil {
		return err
	}
	defer root.Close()
	m, done := NewImporter(a, o)
	r, err := m.ImportOpenVZ(ctx, root, private, conf)
	if done(); err != nil {
		return err
	}
	doc := struct {
		lookup.ContainerDoc
		NoEquivalent []foreign.Note `json:"no_equivalent"`
	}{ImportedDoc(r), r.NoEquivalent}
	doc.DryRun = o.DryRun
	return a.Result(doc, "%s", r.Summary)
}
