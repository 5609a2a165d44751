package importer

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// plan is the container that an import is to make.
type plan struct {
	header  *vzpb.RestoreBackupRequest_Header // it gets the spec last
	spec    cluster.Spec
	files   *survey
	protect bool // it is set last, so that a failed import can be removed

	group    *cluster.SecurityGroup // in the place of its firewall; may be nil
	newGroup bool
}

func (m *Importer) plan(ctx context.Context, from *Source) (p plan, err error) {
	at, err := m.site(ctx)
	if err != nil {
		return p, err
	}
	for link := range m.Networks {
		if !slices.ContainsFunc(from.NICs, func(n foreign.NIC) bool { return n.Link() == link }) {
			return p, cli.Errorf(cli.Usage, "--bridge-map %s: no interface of the container is on that bridge; leave it out, and the command names the bridges", link)
		}
	}
	own := m.Own()
	volumes := mountPoints(cluster.Spec{Volumes: slices.DeleteFunc(own.Volumes, func(v cluster.Volume) bool { return v.MountPoint == "" })})
	for _, d := range from.Disks {
		volumes = append(volumes, d.MountPoint)
	}
	p.files = newSurvey(volumes, append(mountPoints(cluster.Spec{Binds: own.Binds}), from.Foreign...))
	if from.Original == nil {
		if err := p.files.read(ctx, from.Files); err != nil {
			return p, err
		}
		from.Usage = p.files.usage
		from.ObserveGuest(&p.files.guest, m.givenAddresses()...)
	}
	if err := from.Complete(from.Usage, func(n, first foreign.NIC) (string, error) { return m.networkFor(from.Container, n, first, at) }); err != nil {
		return p, cli.Errorf(cli.Usage, "%v", err)
	}
	if p.header, err = m.identify(ctx, from); err != nil {
		return p, err
	}
	if from.Original != nil {
		for _, n := range from.NICs {
			p.header.Yielding = append(p.header.Yielding, n.MAC)
		}
	}
	if p.spec, err = m.specOf(ctx, from, p.header.Name, at); err != nil {
		return p, err
	}
	p.header.FileBytes = localBytes(from.Usage, p.spec)
	p.protect, p.spec.Protect = p.spec.Protect, false
	err = m.planGroup(ctx, from, &p)
	return p, err
}

// specOf returns the original's parameters as the caller and the cluster change them.
func (m *Importer) specOf(ctx context.Context, from *Source, name string, at site) (spec cluster.Spec, err error) {
	if spec = from.Spec; m.Privileged != nil {
		spec.Privileged = *m.Privileged
	}
	m.dropGateway(from.Container, &spec.Net)
	if m.NewMAC {
		spec.Net = spec.Net.WithoutMACs()
	}
	if len(spec.Net.Routes) > 0 {
		if err := m.Client.RequireFormat(ctx, cluster.Format6, "--route"); err != nil && !client.Is(err, cli.Conflict) {
			return spec, err
		} else if err != nil {
			from.Note(foreign.Setting{Parameter: "routes", Value: strings.Join(spec.Net.Routes, " ")}, "%v", err)
			spec.Net.Routes = nil
		}
	}
	if spec, err = m.applied(spec, name); err != nil {
		return spec, err
	}
	from.Rebind(spec.Binds)
	if err := m.checkOwners(from, spec); err != nil {
		return spec, err
	}
	err = m.fitAddresses(from.Container, &spec, at)
	return spec, err
}

// applied returns a spec with the caller's parameters.
func (m *Options) applied(spec cluster.Spec, name string) (out cluster.Spec, _ error) {
	body, err := m.Apply(spec, name)
	if err == nil {
		err = json.Unmarshal(body, &out)
	}
	m.keepOwners(spec, &out)
	return out, err
}

// identify chooses the CTID and the name.
func (m *Options) identify(ctx context.Context, from *Source) (*vzpb.RestoreBackupRequest_Header, error) {
	ctid, name := from.CTID, cmp.Or(m.Name, from.Name)
	switch {
	case cluster.AllDigits(m.As):
		ctid = m.As
	case m.As != "":
		ctid, name = "", m.As
	case ctid != "" && cluster.ValidateCTID(ctid) != nil:
		from.Note(foreign.Setting{Parameter: "CTID", Value: ctid}, "numbers begin at %d; it gets a free one, or that of --as", cluster.MinCTID)
		ctid, name = "", cmp.Or(name, "ct"+ctid)
	}
	h := &vzpb.RestoreBackupRequest_Header{OpKey: client.Key(ctx), Name: cmp.Or(name, ctid), On: m.On}
	if h.Name == "" {
		return nil, cli.Errorf(cli.Usage, "the source has no container name; give --as CTID or --as NAME")
	}
	if name != "" {
		h.Ctid = ctid
	}
	return h, nil
}

// networkFor finds the network that an interface belongs into. It guesses only for the untagged bridge of eth0. The guest has no say.
func (m *Options) networkFor(c *foreign.Container, n, first foreign.NIC, at site) (string, error) {
	stored := func(name string) (string, error) {
		if name == cluster.DefaultNetwork {
			name = ""
		}
		return name, nil
	}
	if name, ok := m.Networks[n.Link()]; ok {
		return stored(name)
	}
	if n.Link() == first.Link() && (m.Given("network") || m.Given("bridge")) {
		if n.Name == first.Name || m.Given("network") {
			return stored(m.Spec.Net.Name)
		}
	}
	if slices.Contains(m.Netif.Remove, n.Name) || m.Netif.Clear && n.Name != first.Name || slices.ContainsFunc(m.Netif.Add, func(text string) bool { return strings.HasPrefix(text+",", n.Name+",") }) {
		return "", nil // the command line replaces it
	}
	found := map[string]bool{}
	for _, fits := range []func(cluster.NetworkDef) bool{
		func(d cluster.NetworkDef) bool {
			return slices.ContainsFunc(n.Addresses, func(a string) bool { return !n.Claims(a) && inSubnet(d, a) })
		},
		func(d cluster.NetworkDef) bool { return d.Name == n.Bridge && n.VLAN == 0 },
		func(d cluster.NetworkDef) bool { return n.VLAN != 0 && d.VLAN == n.VLAN },
	} {
		for _, d := range at.networks {
			if fits(d.NetworkDef) && (n.VLAN == 0 || d.Name != cluster.DefaultNetwork) {
				found[d.Name] = true
			}
		}
		if len(found) > 0 {
			break
		}
	}
	names := slices.Collect(maps.Keys(found))
	switch {
	case len(names) == 1:
	case len(names) == 0 && n.VLAN == 0 && n.Link() == first.Link() && !m.Given("bridge"):
		names = []string{at.unnamed}
	default:
		return "", cli.Errorf(cli.Usage, "interface %s is on %q, and no single network here is known to match it; give --bridge-map %[2]s=NETWORK ('network list' shows them)", n.Name, n.Link())
	}
	if names[0] != n.Link() {
		c.Note(foreign.Setting{Parameter: n.Name + " bridge", Value: n.Link()}, "it joins the network %q; --bridge-map chooses another", names[0])
	}
	return stored(names[0])
}
