package origin

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// maxListed bounds the notes on rules, and on what no interface can be given.
const maxListed = 100

// plainRuleRE matches the rules that every network namespace has.
var plainRuleRE = regexp.MustCompile(`^([0-9]+: from all lookup (local|main|default|25[345]))?$`)

// plainFieldRE matches the fields of a route that are read, or that change nothing.
var plainFieldRE = regexp.MustCompile(`^((type|dst|gateway|dev|protocol|table|prefsrc|metric|flags|scope|nhid) |pref medium$)`)

// observeNetwork takes the reply of the script's function network.
func observeNetwork(c *foreign.Container, hostname string, reply []string) error {
	nics, others, err := parseInterfaces(reply[0], reply[1], reply[2])
	if err != nil {
		return err
	}
	c.Observe(hostname, nics)
	for _, rule := range strings.Split(strings.TrimSpace(reply[3]), "\n") {
		if rule = strings.Join(strings.Fields(rule), " "); !plainRuleRE.MatchString(rule) {
			others = append(others, foreign.Setting{Parameter: "rule", Value: rule})
		}
	}
	for _, s := range others[:min(len(others), maxListed)] {
		c.Note(s, "it is there only if the guest adds it")
	}
	return nil
}

// parseInterfaces reads the JSON of 'ip address' and 'ip route'. others are the addresses and routes that no interface can be given.
func parseInterfaces(addresses string, routes ...string) (all []foreign.NIC, others []foreign.Setting, _ error) {
	var links []struct {
		Ifname, Address string
		LinkType        string `json:"link_type"`
		AddrInfo        []struct {
			Local     netip.Addr
			Peer      string `json:"address"`
			Prefixlen int
			Scope     string
			Dynamic   bool
		} `json:"addr_info"`
	}
	if err := json.Unmarshal([]byte(addresses), &links); err != nil {
		return nil, nil, err
	}
	byDevice, learned := map[string][]foreign.Route{}, map[string][]foreign.Route{}
	for _, text := range routes {
		var list []struct {
			Type, Dst, Gateway, Dev, Protocol, Table, Prefsrc string
			Metric                                            uint32
		}
		var fields []map[string]json.RawMessage
		data := []byte(cmp.Or(strings.TrimSpace(text), "[]"))
		if err := cmp.Or(json.Unmarshal(data, &list), json.Unmarshal(data, &fields)); err != nil {
			return nil, nil, err
		}
		for i, r := range list {
			if r.Table == "local" || r.Table == "255" {
				continue
			}
			route := foreign.Route{To: r.Dst, Via: r.Gateway}
			if r.Metric != 0 && (r.Metric != 1024 || !strings.Contains(r.Gateway, ":")) { // the default of IPv6
				route.Extra = append(route.Extra, fmt.Sprint("metric ", r.Metric))
			}
			if !slices.Contains([]string{"", "boot", "static", "3", "4"}, r.Protocol) { // the kernel, a lease or a daemon makes it again
				if r.Table == "" {
					learned[r.Dev] = append(learned[r.Dev], route)
				}
				continue
			}
			for _, extra := range [][2]string{{"type ", r.Type}, {"table ", r.Table}, {"src ", r.Prefsrc}} {
				if extra[1] != "" {
					route.Extra = append(route.Extra, extra[0]+extra[1])
				}
			}
			for _, key := range slices.Sorted(maps.Keys(fields[i])) {
				if extra := key + " " + strings.ReplaceAll(string(fields[i][key]), `"`, ""); !plainFieldRE.MatchString(extra) {
					route.Extra = append(route.Extra, extra)
				}
			}
			if byDevice[r.Dev] = append(byDevice[r.Dev], route); r.Dev == "" || r.Dev == "lo" {
				others = append(others, foreign.Setting{Parameter: "route", Value: route.String()})
			}
		}
	}
	for _, l := range links {
		n := foreign.NIC{Name: l.Ifname, MAC: l.Address, Routes: byDevice[l.Ifname], Learned: learned[l.Ifname]}
		for _, a := range l.AddrInfo {
			s := foreign.Setting{Parameter: l.Ifname + " address", Value: netip.PrefixFrom(a.Local, a.Prefixlen).String()}
			if a.Peer != "" {
				others = append(others, foreign.Setting{Parameter: s.Parameter, Value: "peer " + a.Peer})
			}
			switch {
			case a.Local.IsLoopback(), a.Local.Is6() && (a.Dynamic || a.Local.IsLinkLocalUnicast()):
			case a.Scope != "global", l.LinkType != "ether":
				others = append(others, s)
			case !a.Dynamic:
				n.Addresses = append(n.Addresses, s.Value)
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
