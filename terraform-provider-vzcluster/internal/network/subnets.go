package network

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

func parseAddr(text string) (netip.Addr, error) {
	ip, err := netip.ParseAddr(text)
	if err != nil {
		return ip, fmt.Errorf("%q is not an IP address", text)
	}
	return ip, nil
}

func parseSubnets(network object.Object) (all []cluster.Subnet, err error) {
	for _, e := range object.As[[]any](network["subnets"]) {
		s, err := parseSubnet(object.As[object.Object](e))
		if err != nil {
			return nil, kind.In("subnets", err)
		}
		all = append(all, s)
	}
	return all, nil
}

func parseSubnet(o object.Object) (s cluster.Subnet, err error) {
	if s.Prefix, err = netip.ParsePrefix(o.Text("cidr")); err != nil {
		return s, fmt.Errorf("%q is not a subnet such as 10.50.0.0/24", o.Text("cidr"))
	}
	if text := o.Text("range"); text != "" {
		first, last, _ := strings.Cut(text, "-")
		s.First, _ = netip.ParseAddr(strings.TrimSpace(first))
		s.Last, _ = netip.ParseAddr(strings.TrimSpace(last))
		if !s.First.IsValid() || !s.Last.IsValid() {
			return s, fmt.Errorf("%q is not a range such as 10.50.0.100-10.50.0.199", text)
		}
	}
	if text := o.Text("gateway"); text != "" {
		s.Gateway, err = parseAddr(text)
	}
	return s, err
}

func describeSubnets(subnets []cluster.Subnet) []any {
	all := []any{}
	for _, s := range subnets {
		o := object.Object{"cidr": s.Prefix.String()}
		if s.Gateway.IsValid() {
			o["gateway"] = s.Gateway.String()
		}
		if s.First.IsValid() {
			o["range"] = s.First.String() + "-" + s.Last.String()
		}
		all = append(all, o)
	}
	return all
}

// sameSubnets completes both sides as the cluster does. Their order is no reason to replace a network.
func sameSubnets(want, have object.Object) bool {
	complete := func(o object.Object) ([]cluster.Subnet, error) {
		all, err := parseSubnets(o)
		for i, s := range all {
			if !s.Gateway.IsValid() && have.Text("gateway_node") != "" {
				all[i].Gateway, _ = s.Hosts()
			}
		}
		slices.SortFunc(all, func(a, b cluster.Subnet) int { return a.Prefix.Compare(b.Prefix) })
		return all, err
	}
	w, err := complete(want)
	h, _ := complete(have)
	return err == nil && slices.Equal(w, h)
}
