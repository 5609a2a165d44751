package main

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/foreign"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// importPlan is the container that an import is to make.
type importPlan struct {
	header  *vzpb.RestoreBackupRequest_Header
	volumes bool
	protect bool // it is set last, so that a failed import can be removed
}

func (a *app) planImport(ctx context.Context, m *importFlags, from *importSource) (plan importPlan, err error) {
	networks, err := a.networks(ctx, "")
	if err != nil {
		return plan, err
	}
	for link := range m.networks {
		if !slices.ContainsFunc(from.NICs, func(n foreign.NIC) bool { return n.Link() == link }) {
			return plan, cli.Errorf(cli.Usage, "--bridge-map %s: no interface of the container is on that bridge; leave it out, and the command names the bridges", link)
		}
	}
	if err := from.Complete(from.size, func(n, first foreign.NIC) (string, error) { return m.networkFor(from.Container, n, first, networks) }); err != nil {
		return plan, cli.Errorf(cli.Usage, "%v", err)
	}
	if plan.header, err = m.identify(from); err != nil {
		return plan, err
	}
	spec := from.Spec
	if m.given.Changed("privileged") {
		spec.Privileged = m.spec.Privileged
	} else if spec.Privileged {
		a.warn("the original is privileged, so its files will run as root of the node; --privileged=false gives it a user namespace")
	}
	if len(m.add) > 0 && !m.given.Changed("gateway") {
		spec.Net.Gateway = ""
	}
	if m.newMAC {
		spec.Net = spec.Net.WithoutMACs()
	}
	body, err := m.apply(spec, plan.header.Name)
	if err != nil {
		return plan, err
	}
	spec = cluster.Spec{}
	if err := decode(body, &spec); err != nil {
		return plan, err
	}
	if from.live != nil {
		for _, n := range from.NICs {
			plan.header.Yielding = append(plan.header.Yielding, n.MAC)
		}
	}
	plan.volumes, plan.protect, spec.Protect = len(spec.Volumes) > 0, spec.Protect, false
	plan.header.SpecJson, err = json.Marshal(spec)
	return plan, err
}

// identify chooses the CTID and the name.
func (m *importFlags) identify(from *importSource) (*vzpb.RestoreBackupRequest_Header, error) {
	ctid, name := from.ctid, cmp.Or(m.name, from.Name)
	switch {
	case cluster.AllDigits(m.as):
		ctid = m.as
	case m.as != "":
		ctid, name = "", m.as
	case ctid != "" && cluster.ValidateCTID(ctid) != nil:
		from.Note(foreign.Setting{Parameter: "CTID", Value: ctid}, "numbers begin at %d; it gets a free one, or that of --as", cluster.MinCTID)
		ctid, name = "", cmp.Or(name, "ct"+ctid)
	}
	h := &vzpb.RestoreBackupRequest_Header{OpKey: newKey(), Name: cmp.Or(name, ctid), On: m.on}
	if h.Name == "" {
		return nil, cli.Errorf(cli.Usage, "the source has no container name; give --as CTID or --as NAME")
	}
	if name != "" {
		h.Ctid = ctid
	}
	return h, nil
}

// networkFor finds the network that an interface belongs into. It guesses only for the untagged bridge of eth0.
func (m *importFlags) networkFor(c *foreign.Container, n, first foreign.NIC, networks []networkDoc) (string, error) {
	stored := func(name string) (string, error) {
		if name == cluster.DefaultNetwork {
			name = ""
		}
		return name, nil
	}
	if name, ok := m.networks[n.Link()]; ok {
		return stored(name)
	}
	if n.Link() == first.Link() && (m.given.Changed("network") || m.given.Changed("bridge")) {
		if n.Name == first.Name || m.given.Changed("network") {
			return stored(m.spec.Net.Name)
		}
	}
	if slices.Contains(m.netif.Remove, n.Name) || m.netif.Clear && n.Name != first.Name || slices.ContainsFunc(m.netif.Add, func(text string) bool { return strings.HasPrefix(text+",", n.Name+",") }) {
		return "", nil // the command line replaces it
	}
	found := map[string]bool{}
	for _, fits := range []func(cluster.NetworkDef) bool{
		func(d cluster.NetworkDef) bool {
			return slices.ContainsFunc(n.Addresses, func(a string) bool { _, ok := d.SubnetOf(cluster.AddrOf(a)); return ok })
		},
		func(d cluster.NetworkDef) bool { return d.Name == n.Bridge && n.VLAN == 0 },
		func(d cluster.NetworkDef) bool { return n.VLAN != 0 && d.VLAN == n.VLAN },
	} {
		for _, d := range networks {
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
	case len(names) == 0 && n.VLAN == 0 && n.Link() == first.Link() && !m.given.Changed("bridge"):
		names = []string{cluster.DefaultNetwork}
	default:
		return "", cli.Errorf(cli.Usage, "interface %s is on %q, and no single network here is known to match it; give --bridge-map %[2]s=NETWORK ('network list' shows them)", n.Name, n.Link())
	}
	if names[0] != n.Link() {
		c.Note(foreign.Setting{Parameter: n.Name + " bridge", Value: n.Link()}, "it joins the network %q; --bridge-map chooses another", names[0])
	}
	return stored(names[0])
}

// rehearseImport asks whether the cluster would take the container, before a file is sent.
func (a *app) rehearseImport(ctx context.Context, h *vzpb.RestoreBackupRequest_Header) (containerDoc, error) {
	req := &vzpb.CreateContainerRequest{OpKey: newKey(), Name: h.Name, On: h.On, SpecJson: h.SpecJson, DryRun: true, FromArchive: true, Yielding: h.Yielding}
	if h.Ctid != "" {
		req.Name, req.Alias = h.Ctid, h.Name
	}
	d, err := submitFor(ctx, a, vzpb.ClusterClient.CreateContainer, req)
	if err == nil {
		return d, nil
	}
	e := *cli.AsError(err)
	switch {
	case strings.Contains(e.Message, "exists already"):
		e.Message += " with --as"
	case strings.HasPrefix(e.Message, "mac "):
		e.Message += " (--new-mac)"
	case e.Code == cli.NotFound && strings.HasPrefix(e.Message, "template "):
		e = cli.Error{Code: cli.Conflict, Message: "the masters are of a release without import; upgrade them"}
	}
	e.Message, e.Op = e.Message+"; nothing was changed", ""
	return d, &e
}
