// Package imports has the commands that import containers from other managers.
package imports

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/migration"
	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/internal/frontend/importer"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// importFlags say where a container comes from, and how it is to differ from its original.
type importFlags struct {
	importer.Options
	from     string
	grace    time.Duration
	accounts hostAccounts

	firewall, clusterFirewall string // files
}

// importDoc is the result of an import.
type importDoc struct {
	lookup.ContainerDoc
	Format       foreign.Format    `json:"format"`
	NoEquivalent []foreign.Note    `json:"no_equivalent"`
	DowntimeMS   int64             `json:"downtime_ms,omitempty"` // from the order to stop the original until init runs here
	Blockers     *cluster.Blockers `json:"blockers,omitempty"`    // of a live migration; absent: not checked
}

func ImportCommand(a *app.Invocation) *cobra.Command {
	m := importFlags{grace: 3 * time.Minute}
	cmd := &cobra.Command{
		Use:   "import {FILE | DIR | --from ssh://HOST/CTID} [parameters]",
		Short: "import a container from Proxmox, Incus, LXD or LXC, and start it",
		Long: `create a running container from a vzdump archive, an export of Incus or LXD (- is stdin), an LXC directory, or a root with --conf.
It keeps its name, MAC and IP addresses, limits, owners and mount points. Each setting without an equivalent is listed, and parameters
given here override the configuration, which is parsed and never executed. The command ends with the result of 'check'.
Privileges, bind mounts and devices of the node that the configuration asks for are refused until --grant names them.
--from copies a container while it runs, stops it there, copies the rest and boots it here. The original is kept, stopped.
If an import fails, nothing remains here and the original is started again.`,
		Example: "  vzctl-cluster import vzdump-lxc-101-2026_01_01-00_00_00.tar.zst --dry-run\n" +
			"  vzctl-cluster import /var/lib/lxc/web1\n  vzctl-cluster import --from ssh://root@pve1/101 --bridge-map vmbr1=back",
		Args: app.Optional("FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if (len(args) == 1) == (m.from != "") {
				return app.Hinted(cmd, "give an archive, a directory or --from")
			}
			if cmd.Flags().Changed("privileged") {
				m.Privileged = &m.Spec.Privileged
			}
			return importContainer(cmd.Context(), a, &m, args)
		},
	}
	f := cmd.Flags()
	f.StringVar(&m.from, "from", "", "a running container, as `ssh://[USER@]HOST[:PORT]/CTID`; the login must be root")
	f.StringVar(&m.ConfFile, "conf", "", "the configuration `FILE`, if the source has none or another is to be used")
	f.StringVar(&m.firewall, "firewall", "", "the container's `FILE` in /etc/pve/firewall, if the source lacks it; its rules become a security group")
	f.StringVar(&m.clusterFirewall, "cluster-firewall", "", "the `FILE` cluster.fw of that directory, with the groups, aliases and IP sets that those rules name")
	f.StringVar(&m.As, "as", "", "its `CTID|NAME` here (default: the original's)")
	f.StringToStringVar(&m.Networks, "bridge-map", nil, "put the interfaces of a bridge into a network: `BRIDGE[.VLAN]=NETWORK`; can be repeated")
	f.StringArrayVar(&m.AllowEmpty, "allow-empty", nil, "create the volume at this `DIR` empty if the source lacks its files; can be repeated")
	f.BoolVar(&m.Spec.Privileged, "privileged", false, "without a user namespace: root inside is root of the node (default: as the original; =false turns it off)")
	f.Var(app.DurationFlag(&m.grace), "stop-timeout", "with --from: how long the original may take to shut down until it is killed (default 3m)")
	f.BoolVar(&m.NewMAC, "new-mac", false, "have the cluster choose the MAC addresses, for a copy beside the original")
	f.BoolVar(&m.Stopped, "no-start", false, "leave it stopped")
	f.BoolVar(&m.DryRun, "dry-run", false, "read the source, make all checks of the import, and list what has no equivalent; change nothing")
	importer.RegisterGrant(f, &m.Grants)
	m.accounts.register(f)
	m.Copy.RegisterCopy(cmd.Flags())
	_ = f.MarkHidden("start") // fails only for a flag that does not exist
	return cmd
}

// readConfig returns the file of --conf; nil if there is none.
func (m *importFlags) readConfig() ([]byte, error) {
	text, err := readSettings(m.ConfFile)
	if text == nil {
		return nil, err
	}
	if _, err = foreign.Parse(text); err != nil { // before a large root is read
		return nil, cli.Errorf(cli.Usage, "%s: %v", m.ConfFile, err)
	}
	return text, nil
}

// readSettings reads enough of a file for its parser to refuse it; nil without a name.
func readSettings(name string) ([]byte, error) {
	if name == "" {
		return nil, nil
	}
	f, err := os.Open(name)
	if err != nil {
		return nil, cli.Errorf(cli.Usage, "%v", err)
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, foreign.MaxConfig+1))
	if err != nil {
		return nil, cli.Errorf(cli.Usage, "%s: %v", name, err)
	}
	return text, nil
}

// openFiles reads an archive or a directory to its end, so that damage shows before anything is made.
func openFiles(ctx context.Context, a *app.Invocation, m *importFlags, source string, conf []byte) (from *importer.Source, done func(), err error) {
	root, err := m.accounts.open(ctx, a, source)
	if err != nil {
		return nil, nil, err
	}
	if from, err = m.Describe(root, source, conf); err != nil {
		root.Close()
		return nil, nil, err
	}
	if dir, err := filepath.Abs(source); from.Name == "" && from.Format == foreign.LXC && err == nil && source != "-" {
		from.SetName(foreign.Setting{Parameter: "directory", Value: filepath.Base(strings.TrimSuffix(dir, "/rootfs"))})
	}
	return from, root.Close, nil
}

func importContainer(ctx context.Context, a *app.Invocation, m *importFlags, args []string) error {
	conf, err := m.readConfig()
	if err == nil {
		m.Firewall.Guest, err = readSettings(m.firewall)
	}
	if err == nil {
		m.Firewall.Cluster, err = readSettings(m.clusterFirewall)
	}
	if err != nil {
		return err
	}
	var from *importer.Source
	var closeSource func()
	if m.from != "" {
		from, closeSource, err = openRemote(ctx, a, m, conf)
	} else {
		from, closeSource, err = openFiles(ctx, a, m, args[0], conf)
	}
	if err != nil {
		return err
	}
	defer closeSource()
	into, done := NewImporter(a, m.Options)
	r, err := into.Import(ctx, from)
	if done(); err != nil {
		return err
	}
	doc := importDoc{ContainerDoc: ImportedDoc(r), Format: r.Format, NoEquivalent: r.NoEquivalent, Blockers: r.Blockers}
	if live, ok := from.Original.(*liveImport); ok {
		doc.DowntimeMS = live.downtime.Milliseconds()
	}
	doc.DryRun = m.DryRun
	if err = a.Result(doc, "%s", r.Summary); err == nil && !a.JSON && !m.DryRun {
		_, err = fmt.Fprint(a.Out, checkText(r))
	}
	return err
}

// checkText says whether an imported container can migrate live.
func checkText(r importer.Result) string {
	unchecked := "container " + cli.Title(&r.Container) + ": not checked for live migration"
	switch {
	case r.CheckError != nil:
		return cli.Line(unchecked+": "+r.CheckError.Error()) + "\n"
	case r.Blockers == nil:
		return unchecked + "; start it and run 'check'\n"
	}
	return migration.CheckDoc{CTID: r.CTID, Name: r.Name, Blockers: *r.Blockers}.Text()
}

// NewImporter returns one that reports to the terminal. done ends its line of progress.
func NewImporter(a *app.Invocation, o importer.Options) (m *importer.Importer, done func()) {
	progress := a.NewMeter()
	m = &importer.Importer{Client: a.Leader(), Options: o, Progress: progress.Show, Warn: func(format string, args ...any) {
		progress.Close()
		a.Warn(format, args...)
	}}
	m.Note = func(n foreign.Note) { a.Say("no equivalent: %s=%q: %s", n.Parameter, n.Value, n.Reason) }
	return m, progress.Close
}

func ImportedDoc(r importer.Result) lookup.ContainerDoc {
	return lookup.ContainerDoc{ContainerStatus: r.ContainerStatus, Op: r.Op}
}
