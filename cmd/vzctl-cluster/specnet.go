package main

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// registerNetwork adds the parameters of named networks, further interfaces, the rate limit and search domains.
func (s *specFlags) registerNetwork(f *pflag.FlagSet) {
	n := &s.spec.Net
	s.param(f, "network", "NAME", cluster.FieldNetwork, func(v string) error {
		if n.Name = v; v == cluster.DefaultNetwork {
			n.Name = ""
		} else if !slices.Contains(s.fields, cluster.FieldBridge) { // it replaces a former --bridge
			s.fields = append(s.fields, cluster.FieldBridge)
		}
		return nonempty(v)
	}, "the network of eth0 ('network list' shows them); default: the node's bridge")
	s.param(f, "netif", "ethN,KEY=VALUE,...", "", func(v string) error {
		_, err := cluster.ParseInterface(v)
		s.netif.Add = append(s.netif.Add, v)
		return err
	}, "add or replace one of the interfaces eth1 to eth7; the keys are network, mac and ip, which can be repeated")
	s.number(f, "rate", "RATE", cluster.FieldRate, &n.Rate, cluster.ParseRate, "limit each interface in each direction, such as 100mbit; none: no limit")
	s.param(f, "searchdomain", "DOMAIN", cluster.FieldSearch, func(v string) error {
		if n.Search = append(n.Search, splitList(v)...); v == "none" {
			n.Search = nil
		}
		return nonempty(strings.TrimSpace(v))
	}, "DNS search domain, can be repeated; none: no domain")
}

// splitList splits a value at blanks and commas.
func splitList(v string) []string { return strings.Fields(strings.ReplaceAll(v, ",", " ")) }

func (s *specFlags) netifDel(v string) error {
	if v == "all" {
		s.netif.Clear = true
	} else {
		s.netif.Remove = append(s.netif.Remove, v)
	}
	return nonempty(v)
}

// interfaceEdit is what --netif and --netif-del ask for; ok: they were given.
func (s *specFlags) interfaceEdit() (e cluster.ListEdit, ok bool) {
	e = s.netif
	e.Field = cluster.FieldInterfaces
	return e, e.Clear || len(e.Add)+len(e.Remove) > 0
}

// completeNetwork puts the addresses and interfaces of a new container into the spec.
func (s *specFlags) completeNetwork() (err error) {
	s.spec.Net.Addresses = s.add
	if e, ok := s.interfaceEdit(); ok {
		s.spec, err = s.spec.Edit(e)
	}
	return usage(err)
}

// deferredByAgent lists the flags of those fields that the agent of a node, being of an older release, applies only at a start.
func (a *app) deferredByAgent(ctx context.Context, node string, fields []string) (flags []string) {
	for _, p := range cluster.Params() {
		if slices.Contains(fields, p.Field) && (p.Field == cluster.FieldHostname || strings.HasPrefix(p.Field, "net.")) {
			flags = append(flags, "--"+p.Flag)
		}
	}
	if flags == nil {
		return nil
	}
	resp, err := query(ctx, a, vzpb.ClusterClient.ListNodes, &vzpb.ListNodesRequest{Name: node})
	if err != nil {
		return nil // the change is made; this is only a remark
	}
	for _, r := range resp.GetNodes() {
		if d, err := nodeOf(r); err == nil && d.Name == node && len(d.Info.Net.Networks) == 0 {
			return flags
		}
	}
	return nil
}

func interfacesText(n cluster.Network) string {
	var all []string
	for _, f := range n.Interfaces {
		all = append(all, f.String())
	}
	return strings.Join(all, " ")
}
