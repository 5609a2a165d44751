package importer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/internal/frontend/openvz"
	"github.com/vzcluster/vzcluster/internal/frontend/rootfs"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// OpenVZ is the format of [Importer.ImportOpenVZ].
const OpenVZ foreign.Format = "openvz"

// ImportAny is [Importer.Import] or [Importer.ImportOpenVZ], by the format of conf or, if that is nil, of the root's own configuration.
func (m *Importer) ImportAny(ctx context.Context, root *rootfs.Root, source string, conf []byte) (r Result, err error) {
	for _, warning := range root.Warnings() {
		m.Warn("%s", warning)
	}
	if !isOpenVZ(root, source, conf) {
		from, err := m.Describe(root, source, conf)
		if err != nil {
			return r, err
		}
		return m.Import(ctx, from)
	}
	if len(m.Networks)+len(m.AllowEmpty) > 0 {
		return r, cli.Errorf(cli.Usage, "--bridge-map and --allow-empty do not apply to a container of OpenVZ; leave them out")
	}
	if m.Firewall.Guest != nil || m.Firewall.Cluster != nil {
		return r, errNotProxmox
	}
	var parsed openvz.Config
	if conf != nil {
		parsed, _ = openvz.ParseConfig(bytes.NewReader(conf)) // isOpenVZ has read it
	}
	return m.ImportOpenVZ(ctx, root, source, parsed)
}

// ImportOpenVZ makes a container of a root that was read from source. With a nil conf the root is a vzdump archive, which has one.
func (m *Importer) ImportOpenVZ(ctx context.Context, root *rootfs.Root, source string, conf openvz.Config) (r Result, err error) {
	dump := conf == nil || namedAsDump(root, source, "vzdump-")
	if conf == nil {
		if conf, err = vzdumpConfig(root); err != nil {
			return r, cli.Errorf(cli.Usage, "%s: %v", source, err)
		}
	}
	files, found := filesOf(root, dump), newSurvey(nil, mountPoints(m.Own()))
	if err := found.read(ctx, files); err != nil {
		return r, err
	}
	saved, c, err := m.translate(conf, found.usage["/"])
	if err != nil {
		return r, err
	}
	h, err := m.header(ctx, source, saved)
	if err != nil {
		return r, err
	}
	spec, err := m.applied(saved.Spec, h.Name)
	if err != nil {
		return r, err
	}
	h.FileBytes = localBytes(found.usage, spec)
	m.Start = !m.Stopped && !conf.Disabled()
	if unable := m.Client.RequireFormat(ctx, cluster.Format5, "a dry run"); unable == nil {
		r.ContainerStatus, err = m.rehearseOpenVZ(ctx, c, h, &spec)
	} else if m.DryRun {
		m.Warn("it is not known whether the cluster would take it: %v", unable)
	}
	r.Format, r.NoEquivalent = OpenVZ, m.noted(c.Notes)
	if err = cmp.Or(err, m.requireGrants(spec)); err == nil {
		err = m.checkFiles(found, spec, m.Start)
	}
	if err != nil {
		return r, err
	}
	if m.DryRun {
		for _, text := range r.Warnings {
			m.Warn("%s", text)
		}
		r.Spec, r.Summary = spec, fmt.Sprintf("container %s would be imported; nothing was changed", cmp.Or(h.Ctid, h.Name))
		return r, nil
	}
	if h.SpecJson, err = json.Marshal(spec); err != nil {
		return r, err
	}
	made, err := m.sendFiles(ctx, h, backup.ManifestOf(cluster.Container{}), files)
	if err != nil {
		return r, err
	}
	m.WarnOmitted(made)
	ready, err := m.SetUp(ctx, made)
	r.ContainerStatus, r.Op = ready.ContainerStatus, ready.Op
	r.Summary = fmt.Sprintf("container %s was imported and is %s on %s", cli.Title(&r.Container), r.State, r.Node)
	return r, err
}

// rehearseOpenVZ fits the addresses of spec to the network that it joins, and asks the cluster.
func (m *Importer) rehearseOpenVZ(ctx context.Context, c *foreign.Container, h *vzpb.RestoreBackupRequest_Header, spec *cluster.Spec) (s client.ContainerStatus, _ error) {
	at, err := m.site(ctx)
	if err != nil {
		return s, err
	}
	if net := &spec.Net; net.Name == "" && net.Bridge == "" && at.unnamed != cluster.DefaultNetwork && !m.Given("network") {
		net.Name = at.unnamed
	}
	if err := m.fitAddresses(c, spec, at); err != nil {
		return s, err
	}
	return m.rehearse(ctx, h, *spec, m.Start)
}

func vzdumpConfig(root *rootfs.Root) (openvz.Config, error) {
	text, err := root.ReadFile(vzdumpDir+"/vps.conf", openvz.MaxConfig)
	if errors.Is(err, fs.ErrNotExist) || root.Layout() != rootfs.Archive { // anywhere else the guest may have written it
		return nil, errors.New("it is no vzdump archive of OpenVZ, which has " + vzdumpDir + "/vps.conf; give --conf, or use 'import' or 'template import'")
	}
	if err != nil {
		return nil, err
	}
	return openvz.ParseConfig(bytes.NewReader(text))
}

// translate returns the parameters of a configuration that the command line does not override, and a container with its interface and notes.
func (m *Options) translate(conf openvz.Config, size uint64) (*specflags.Flags, *foreign.Container, error) {
	saved := &specflags.Flags{Spec: cluster.Spec{Template: "openvz", OnBoot: true, Privileged: m.Privileged != nil && *m.Privileged, Unlimited: cluster.Unlimited{CPU: true}}}
	saved.Spec.Resources.DiskBytes = max(cluster.DefaultDisk, 2*size)
	f := pflag.NewFlagSet("", pflag.ContinueOnError)
	saved.Register(f)
	c := &foreign.Container{}
	for _, s := range conf.Settings() {
		for _, flag := range s.Flags {
			name, value, _ := strings.Cut(flag[len("--"):], "=")
			if m.Given(name) || name == "bridge" && m.Given("network") {
				continue
			}
			err := f.Lookup(name).Value.Set(value)
			if err == nil && name != "ipadd" {
				err = saved.Spec.WithDefaults().Validate()
			}
			if err != nil && name == "name" {
				saved.Name, s.Reason = "", err.Error()
			} else if err != nil {
				return nil, nil, cli.Errorf(cli.Usage, "%s=%q: %v; correct it, or override it with --%s", s.Parameter, s.Value, err, name)
			}
		}
		if s.Reason != "" {
			c.Note(foreign.Setting{Parameter: s.Parameter, Value: s.Value}, "%s", s.Reason)
		}
	}
	if limit := &saved.Spec.Resources.DiskBytes; !m.Given("diskspace") {
		*limit = c.SizeOf(foreign.Setting{Parameter: "DISKSPACE", Value: conf["DISKSPACE"]}, size, *limit)
	}
	if saved.Spec.Net.Addresses = saved.Add; len(saved.Add) > 0 {
		c.NICs = []foreign.NIC{{Setting: foreign.Setting{Parameter: "IP_ADDRESS", Value: conf["IP_ADDRESS"]}, Name: cluster.InterfaceName(0), Addresses: saved.Add}}
	}
	return saved, c, nil
}

func (m *Options) header(ctx context.Context, source string, saved *specflags.Flags) (*vzpb.RestoreBackupRequest_Header, error) {
	id, name := cmp.Or(m.As, CTIDOfFiles(m.ConfFile, source)), cmp.Or(m.Name, saved.Name)
	h := &vzpb.RestoreBackupRequest_Header{OpKey: client.Key(ctx), Name: cmp.Or(id, name), On: m.On}
	switch {
	case h.Name == "":
		return nil, cli.Errorf(cli.Usage, "the file names contain no CTID; give --as CTID")
	case cluster.AllDigits(id) && cluster.ValidateCTID(id) != nil:
		return nil, cli.Errorf(cli.Usage, "%v, with --as", cluster.ValidateCTID(id))
	case cluster.AllDigits(id) && name != "":
		h.Name, h.Ctid = name, id
	}
	return h, nil
}

// isOpenVZ tells whether conf, or else the root's own configuration, is one of OpenVZ.
func isOpenVZ(root *rootfs.Root, source string, conf []byte) bool {
	if conf == nil {
		if !namedAsDump(root, source, "vzdump-") || namedAsDump(root, source, "vzdump-lxc-") {
			return false
		}
		_, err := root.ReadFile(vzdumpDir+"/vps.conf", openvz.MaxConfig)
		return !errors.Is(err, fs.ErrNotExist)
	}
	_, err := openvz.ParseConfig(bytes.NewReader(conf))
	return err == nil
}
