package hostcheck

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/container"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// firewall tests the default bridge and the networks that the agent has last been told of.
func firewall(cfg container.Config) Result {
	if cfg.Firewall == network.FirewallOff {
		return ok("not tested (--firewall off)")
	}
	host := network.Host{Bridge: cfg.Bridge, Gateway: cfg.Gateway, Firewall: cfg.Firewall}
	host.Define(container.StoredNetworks(cfg))
	report, err := host.CheckFirewall()
	if err != nil {
		return warn(err.Error(), "run this again")
	}
	return firewallResult(report)
}

func firewallResult(report cluster.HostNet) Result {
	const remedy = "run the commands, and add them to the firewall's configuration; if it filters containers on purpose, give --firewall off"
	drops := func(all []string) string {
		slices.Sort(all)
		return strings.Join(slices.DeleteFunc(slices.Compact(all), func(why string) bool { return !strings.HasPrefix(why, "firewall") }), "\n")
	}
	if why := drops(report.Problems()); why != "" {
		return fail(why, remedy)
	}
	if why := report.Unusable[cluster.FamilyKey(report.DefaultBridge, netip.IPv6Unspecified())]; why != "" {
		return warn(why, "for containers with IPv6 addresses, "+remedy)
	}
	if report.Untested != "" {
		return warn("not tested in full: "+report.Untested, "try a container here before you rely on the host")
	}
	return ok("lets containers' packets pass")
}
