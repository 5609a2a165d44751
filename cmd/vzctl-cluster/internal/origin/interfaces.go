package origin

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// maxListed bounds the notes on rules, and on routes without an interface.
const maxListed = 100

// plainRuleRE matches the rules that every network namespace has.
var plainRuleRE = regexp.MustCompile(`^([0-9]+: from all lookup (local|main|default|25[345]))?$`)

// parseInterfaces reads the JSON of 'ip address' and 'ip route'. others are the routes that have no single interface.
func parseInterfaces(addresses string, routes ...string) (all []foreign.NIC, others []foreign.Setting, _ error) {
	var links []struct {
		Ifname, Address string
		LinkType        string `json:"link_type"`
		AddrInfo        []struct {
			Local     netip.Addr
			Prefixlen int
			Scope     string
			Dynamic   bool
		} `json:"addr_info"`
	}
	if err := json.Unmarshal([]byte(addresses), &links); err != nil {
		return nil, nil, err
	}
	byDevice := map[string][]foreign.Route{}
	for _, text := range routes {
		var list []struct {
			Type, Dst, Gateway, Dev, Protocol, Table, Prefsrc string
			Metric                                            uint32
		}
		if err := json.Unmarshal([]byte(cmp.Or(strings.TrimSpace(text), "[]")), &list); err != nil {
			return nil, nil, err
		}
		for _, r := range list {
			if !slices.Contains([]string{"", "boot", "static", "3", "4"}, r.Protocol) || r.Table == "local" || r.Table == "255" {
				continue // the kernel, a lease or a daemon makes it again
			}
			route := foreign.Route{To: r.Dst, Via: r.Gateway}
			if r.Metric != 0 && (r.Metric != 1024 || !strings.Contains(r.Gateway, ":")) { // the default of IPv6
				route.Extra = append(route.Extra, fmt.Sprint("metric ", r.Metric))
			}
			for _, extra := range [][2]string{{"type ", r.Type}, {"table ", r.Table}, {"src ", r.Prefsrc}} {
				if extra[1] != "" {
					route.Extra = append(route.Extra, extra[0]+extra[1])
				}
			}
			if byDevice[r.Dev] = append(byDevice[r.Dev], route); r.Dev == "" || r.Dev == "lo" {
				others = append(others, foreign.Setting{Parameter: "route", Value: route.String()})
			}
		}
	}
	for _, l := range links {
		n := foreign.NIC{Name: l.Ifname, MAC: l.Address, Routes: byDevice[l.Ifname]}
		for _, a := range l.AddrInfo {
			switch {
			case a.Scope != "global", a.Dynamic && a.Local.Is6():
			case !a.Dynamic:
				n.Addresses = append(n.Addresses, netip.PrefixFrom(a.Local, a.Prefixlen).String())
			case !slices.Contains(n.Addresses, cluster.AddressDHCP):
				n.Addresses = append(n.Addresses, cluster.AddressDHCP)
			}
		}
		if l.LinkType == "ether" {
			all = append(all, n)
		}
	}
	return all, others, nil
}
