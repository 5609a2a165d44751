package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/openvz"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/rootfs"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// openVZImport is one container on its way from OpenVZ.
type openVZImport struct {
	copyFlags
	conf, private, as string
	stopped, dryRun   bool
	given             *pflag.FlagSet
}

func (a *app) importOpenVZCommand() *cobra.Command {
	var m openVZImport
	cmd := &cobra.Command{
		Use:   "import-openvz --conf FILE --private DIR | VZDUMP-FILE [parameters]",
		Short: "import a container from OpenVZ, and start it",
		Long: `create a running container from the configuration and the private area of a stopped OpenVZ container, or from a vzdump archive (- is stdin).
The configuration is parsed, never executed. Each parameter without an equivalent is listed. Parameters given here override it.`,
		Example: "  vzctl-cluster import-openvz --conf /etc/vz/conf/101.conf --private /vz/private/101\n" +
			"  vzctl-cluster import-openvz vzdump-openvz-100-2015_01_01-00_00_00.tar.lzo --as 200 --network lan",
		Args: optional("VZDUMP-FILE"),
		RunE: runE(func(cmd *cobra.Command, args []string) error {
			if (len(args) == 1) == (m.private != "") || m.private != "" && m.conf == "" {
				return hinted(cmd, "give --conf and --private, or a vzdump archive")
			}
			if m.given = cmd.Flags(); len(args) == 1 {
				m.private = args[0]
			}
			return a.importOpenVZ(cmd.Context(), &m)
		}),
	}
	f := cmd.Flags()
	f.StringVar(&m.conf, "conf", "", "the container's configuration, a `FILE` like 101.conf")
	f.StringVar(&m.private, "private", "", "the `DIR` with its files; of a ploop container, the mounted root")
	f.StringVar(&m.as, "as", "", "its `CTID|NAME` here (default: the number in the file's name)")
	f.BoolVar(&m.spec.Privileged, "privileged", false, "without a user namespace: root inside is root of the node")
	f.BoolVar(&m.stopped, "no-start", false, "leave it stopped")
	f.BoolVar(&m.dryRun, "dry-run", false, "read the input and list what has no equivalent; change nothing")
	a.registerCopy(cmd, &m.copyFlags)
	_ = f.MarkHidden("start") // fails only for a flag that does not exist
	return cmd
}

func (a *app) importOpenVZ(ctx context.Context, m *openVZImport) error {
	var conf openvz.Config
	var err error
	if m.conf != "" { // before a large root is read
		if conf, err = openvz.ReadConfig(m.conf); err != nil {
			return cli.Errorf(cli.Usage, "%v", err)
		}
	}
	root, err := a.openRoot(ctx, m.private, cluster.MaxBytes)
	if err != nil {
		return err
	}
	defer root.Close()
	if conf == nil {
		if conf, err = vzdumpConfig(root); err != nil {
			return cli.Errorf(cli.Usage, "%s: %v", m.private, err)
		}
	}
	saved, differences, err := m.translate(conf, uint64(root.Size()))
	if err != nil {
		return err
	}
	h, err := m.header(saved)
	if err != nil {
		return err
	}
	doc := struct {
		containerDoc
		NoEquivalent []openvz.Setting `json:"no_equivalent"`
	}{containerDoc{DryRun: m.dryRun}, differences}
	for _, s := range differences {
		a.noEquivalent(s.Parameter, s.Value, s.Reason)
	}
	if m.dryRun {
		if err := decode(h.SpecJson, &doc.Spec); err != nil {
			return err
		}
		return a.result(doc, "container %s would be imported; nothing was changed", cmp.Or(h.Ctid, h.Name))
	}
	if doc.containerDoc, err = a.sendFiles(ctx, h, backup.ManifestOf(cluster.Container{}), filesOf(root, nil)); err == nil {
		m.start = !m.stopped && !conf.Disabled()
		doc.containerDoc, err = a.finishCopy(ctx, &m.copyFlags, doc.containerDoc)
	}
	if err != nil {
		return err
	}
	return a.result(doc, "container %s was imported and is %s on %s", cli.Title(&doc.Container), doc.State, doc.Node)
}

func vzdumpConfig(root *rootfs.Root) (openvz.Config, error) {
	text, err := root.ReadFile(vzdumpDir+"/vps.conf", openvz.MaxConfig)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errors.New("it has no " + vzdumpDir + "/vps.conf, so it is no vzdump archive of OpenVZ; give --conf, or use 'import' or 'template import'")
	}
	if err != nil {
		return nil, err
	}
	return openvz.ParseConfig(bytes.NewReader(text))
}

// translate returns the parameters of a configuration that the command line does not override, and what has no equivalent.
func (m *openVZImport) translate(conf openvz.Config, size uint64) (*specFlags, []openvz.Setting, error) {
	saved := &specFlags{spec: cluster.Spec{Template: "openvz", OnBoot: true, Privileged: m.spec.Privileged, Unlimited: cluster.Unlimited{CPU: true}}}
	saved.spec.Resources.DiskBytes = max(cluster.DefaultDisk, 2*size)
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	saved.register(f)
	differences := []openvz.Setting{}
	for _, s := range conf.Settings() {
		for _, flag := range s.Flags {
			name, value, _ := strings.Cut(flag[len("--"):], "=")
			if m.given.Changed(name) || name == "bridge" && m.given.Changed("network") {
				continue
			}
			err := f.Lookup(name).Value.Set(value)
			if err == nil && name != "ipadd" {
				err = saved.spec.WithDefaults().Validate()
			}
			if err != nil && name == "name" {
				saved.name, s.Reason = "", err.Error()
			} else if err != nil {
				return nil, nil, cli.Errorf(cli.Usage, "%s=%q: %v; correct it, or override it with --%s", s.Parameter, s.Value, err, name)
			}
		}
		if s.Reason != "" {
			differences = append(differences, s)
		}
	}
	saved.spec.Net.Addresses = saved.add
	return saved, differences, nil
}

func (m *openVZImport) header(saved *specFlags) (*vzpb.RestoreBackupRequest_Header, error) {
	id, name := cmp.Or(m.as, ctidOfFiles(m.conf, m.private)), cmp.Or(m.name, saved.name)
	h := &vzpb.RestoreBackupRequest_Header{OpKey: newKey(), Name: cmp.Or(id, name), On: m.on}
	switch {
	case h.Name == "":
		return nil, cli.Errorf(cli.Usage, "the file names contain no CTID; give --as CTID")
	case cluster.AllDigits(id) && cluster.ValidateCTID(id) != nil:
		return nil, cli.Errorf(cli.Usage, "%v, with --as", cluster.ValidateCTID(id))
	case cluster.AllDigits(id) && name != "":
		h.Name, h.Ctid = name, id
	}
	var err error
	h.SpecJson, err = m.apply(saved.spec, h.Name)
	return h, err
}
