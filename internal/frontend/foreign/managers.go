package foreign

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v2"
)

// fact is something that a network manager of the guest does to an interface.
type fact struct {
	Setting  // its parameter names the file and the key
	kind     factKind
	route    Route
	replaced bool // the node replaces it also on an interface with DHCP
}

type factKind int

const (
	factOther factKind = iota
	factAddress
	factRoute
	factServer
	factSearch
	factLease
	factCommand // which still runs here
)

// reading collects the facts of one file after the other.
type reading struct {
	*Guest
	nic        *NIC
	proxmox    bool
	file       string
	facts      []fact
	netplanIDs []string // of the interface; the files that netplan writes for networkd are named after them
	// named: the node sees that the present file is the interface's, and leaves it in force if it asks for a lease.
	named bool
	// tuning is what the present part of a file says of all its routes.
	tuning tuning
	first  int // of the facts of networkd's present file and its drop-ins
}

type tuning struct {
	usual     uint64 // see [Route]
	metric    string
	noDefault bool
}

// managerMetric is the one that NetworkManager gives to the routes of its first wired interface.
const managerMetric = 100

// facts reads the files of the managers that the guest starts.
func (g *Guest) facts(n *NIC, proxmox bool) []fact {
	r := &reading{Guest: g, nic: n, proxmox: proxmox}
	if g.has("sbin/netplan", "usr/*bin/netplan") {
		r.each(r.netplan, "etc/netplan/*")
		for _, id := range r.netplanIDs {
			r.each(r.networkFile, "etc/systemd/network/10-netplan-"+id+".network.d/*")
		}
	}
	if g.has("etc/systemd/system/*/systemd-networkd.service") {
		r.networkd()
	}
	if g.has("etc/systemd/system/*/NetworkManager.service", "etc/runlevels/*/[Nn]etwork[Mm]anager") {
		r.profiles()
		r.named = false
		for _, name := range []string{"ifcfg-", "route-", "route6-"} {
			r.each(r.ifcfg, "etc/sysconfig/network-scripts/"+name+n.Name)
		}
	}
	if g.has("*bin/ifup", "usr/*bin/ifup") {
		r.named = false // the node rewrites its stanzas
		names, _ := g.sources()
		for _, r.file = range names {
			r.ifupdown(g.files[r.file])
		}
	}
	return r.facts
}

func (r *reading) each(read func(text string), pattern string) {
	for _, r.file = range r.glob(pattern) {
		if len(r.facts) <= maxGuestNotes {
			read(r.files[r.file])
		}
	}
}

// add leaves out what Proxmox writes anew at each start, from the configuration.
func (r *reading) add(kind factKind, key string, values ...string) {
	dir, base := path.Split(r.file)
	_, ignored := r.files[dir+".pve-ignore."+base]
	written := slices.Contains([]string{"interfaces", r.nic.Name + ".network", r.nic.Name + ".nmconnection", "ifcfg-" + r.nic.Name}, base)
	for _, v := range values {
		if len(r.facts) <= maxGuestNotes && (!r.proxmox || !written || ignored || kind == factLease || kind == factCommand) {
			r.facts = append(r.facts, fact{Setting: Setting{Parameter: "/" + r.file + " " + key, Value: v}, kind: kind, replaced: !r.named})
		}
	}
}

// addRoute takes a route; extra names its further settings.
func (r *reading) addRoute(key, to, via string, extra ...string) {
	before := len(r.facts)
	route := Route{To: cmp.Or(to, "default"), Via: via, Extra: extra, usual: r.tuning.usual}
	if to == "" && r.tuning.noDefault {
		return
	}
	if !slices.ContainsFunc(extra, func(e string) bool { return strings.HasPrefix(e, "metric ") }) {
		route.Extra = append(extra, metric(r.tuning.metric)...)
	}
	if r.add(factRoute, key, route.String()); len(r.facts) > before {
		route.from = r.facts[before].Parameter
		r.facts[before].route = route
	}
}

// section is one of a file in the style of systemd's or NetworkManager's.
type section struct {
	name     string
	settings [][2]string
}

func sectionsOf(text string) []section {
	all := []section{{}}
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		line = strings.TrimSpace(line)
		if key, value, ok := strings.Cut(line, "="); strings.HasPrefix(line, "[") {
			all = append(all, section{name: strings.Trim(line, "[]")})
		} else if last := &all[len(all)-1]; ok && line[0] != '#' && line[0] != ';' {
			last.settings = append(last.settings, [2]string{strings.TrimSpace(key), strings.Trim(value, "\"' \t")})
		}
	}
	return all
}

// lookupIn returns a function that finds the last value of a key in a section.
func lookupIn(all ...section) func(name, key string) string {
	values := map[[2]string]string{}
	for _, s := range all {
		for _, kv := range s.settings {
			values[[2]string{s.name, kv[0]}] = kv[1]
		}
	}
	return func(name, key string) string { return values[[2]string{name, key}] }
}

// fits tells whether a list of patterns has a value. An empty list has all, and those from a ! on exclude.
func fits(list, value string) bool {
	found, wanted, inverted := false, false, false
	for pattern := range strings.FieldsSeq(list) {
		pattern, not := strings.CutPrefix(pattern, "!")
		if inverted = inverted || not; inverted && matches(pattern, value) {
			return false
		}
		wanted, found = wanted || !inverted, found || matches(pattern, value)
	}
	return found || !wanted
}

// isThis tells whether a manager's choice by name and MAC address is the interface.
func (r *reading) isThis(names, macs string) bool {
	return fits(names, r.nic.Name) && (macs == "" || slices.Contains(strings.Fields(strings.ToLower(macs)), r.nic.MAC))
}

// doubt has the facts of some kinds listed instead of imported, from an index on.
func (r *reading) doubt(from int, kinds ...factKind) {
	for i := from; i < len(r.facts); i++ {
		if slices.Contains(kinds, r.facts[i].kind) {
			r.facts[i].kind = factOther
		}
	}
}

// networkd reads the first file that matches, and its drop-ins. What only may match is listed.
func (r *reading) networkd() {
	for _, name := range r.glob("etc/systemd/network/*.network") {
		match := map[string][]string{}
		for _, file := range append([]string{name}, r.glob(name+".d/*")...) {
			for _, s := range sectionsOf(r.files[file]) {
				for _, kv := range s.settings {
					if s.name == "Match" && kv[1] == "" {
						delete(match, kv[0])
					} else if s.name == "Match" {
						match[kv[0]] = append(match[kv[0]], kv[1])
					}
				}
			}
		}
		list := func(key string) string { return strings.Join(match[key], " ") }
		if len(match) == 0 || !r.isThis(list("Name"), list("MACAddress")) || !fits(list("Type"), "ether") || !fits(list("Kind"), "veth") || !fits(list("Driver"), "veth") {
			continue
		}
		r.file, r.first = name, len(r.facts)
		r.named = slices.ContainsFunc(strings.Fields(list("Name")), func(p string) bool { return matches(p, r.nic.Name) }) || list("Name") == "" && list("Type") == "ether"
		r.networkFile(r.files[name])
		r.each(r.networkFile, name+".d/*")
		maps.DeleteFunc(match, func(key string, values []string) bool {
			v := values[len(values)-1]
			return slices.Contains([]string{"Name", "MACAddress", "Type", "Kind", "Driver"}, key) || key == "Virtualization" && (v == "container" || v == "lxc" || isTrue(v))
		})
		if len(match) == 0 {
			return
		}
		r.doubt(r.first, factAddress, factRoute, factServer, factSearch)
	}
}

// clearedBy has the kind of facts that an empty value clears. Older versions of networkd keep them.
var clearedBy = map[string]factKind{"Network.Address": factAddress, "Network.DNS": factServer, "Network.Domains": factSearch}

var plainNetworkdRE = regexp.MustCompile(`^(Match|DHCP|DHCPv4)\.|\.(Description|RequiredForOnline|KeepConfiguration|ConfigureWithoutCarrier|DuplicateAddressDetection)$`)

func (r *reading) networkFile(text string) {
	for _, s := range sectionsOf(text) {
		var extra []string
		for _, kv := range s.settings {
			switch key, v := s.name+"."+kv[0], kv[1]; {
			case v == "" && clearedBy[key] != factOther:
				r.doubt(r.first, clearedBy[key])
			case key == "Network.Address", key == "Address.Address":
				r.add(factAddress, kv[0], strings.Fields(v)...)
			case key == "Network.Gateway":
				r.addRoute(kv[0], "", v)
			case key == "Network.DNS":
				r.add(factServer, kv[0], strings.Fields(v)...)
			case key == "Network.Domains":
				r.add(factSearch, kv[0], strings.Fields(v)...)
			case key == "Network.DHCP":
				if isTrue(v) || v == "ipv4" || v == "both" || v == "v4" {
					r.add(factLease, kv[0], v)
				}
			case s.name == "Route":
				if !slices.Contains([]string{"Destination", "Gateway", "GatewayOnLink", "GatewayOnlink"}, kv[0]) {
					extra = append(extra, strings.ToLower(kv[0])+" "+v)
				}
			case !plainNetworkdRE.MatchString(key):
				r.add(factOther, key, v)
			}
		}
		if s.name == "Route" {
			value := lookupIn(s)
			r.addRoute(s.name, value(s.name, "Destination"), value(s.name, "Gateway"), extra...)
		}
	}
}

func (r *reading) netplan(text string) {
	var file struct {
		Network struct {
			Ethernets map[string]struct {
				Match              struct{ Name, MACAddress string }
				DHCP4              bool
				Addresses          []string
				Gateway4, Gateway6 string
				Nameservers        struct{ Addresses, Search []string }
				Routes             []map[string]string
				Others             map[string]any `yaml:",inline"`
			}
			VLANs map[string]struct{ Link string }
		}
	}
	if err := yaml.Unmarshal([]byte(text), &file); err != nil {
		r.add(factOther, "content", "not understood")
	}
	for _, id := range slices.Sorted(maps.Keys(file.Network.Ethernets)) {
		e := file.Network.Ethernets[id]
		if e.Match.Name+e.Match.MACAddress == "" && id != r.nic.Name || !r.isThis(e.Match.Name, e.Match.MACAddress) {
			continue
		}
		if len(r.netplanIDs) < maxGuestNotes {
			r.netplanIDs = appendNew(r.netplanIDs, id)
		}
		if r.named = e.Match.MACAddress == ""; e.DHCP4 {
			r.add(factLease, "dhcp4", "true")
		}
		r.add(factAddress, "addresses", e.Addresses...)
		r.add(factServer, "nameservers", e.Nameservers.Addresses...)
		r.add(factSearch, "search", e.Nameservers.Search...)
		for _, kv := range [][2]string{{"gateway4", e.Gateway4}, {"gateway6", e.Gateway6}} {
			if kv[1] != "" { // it replaces that of an earlier file
				r.facts = slices.DeleteFunc(r.facts, func(f fact) bool { return strings.HasSuffix(f.Parameter, " "+kv[0]) })
				r.addRoute(kv[0], "", kv[1])
			}
		}
		for _, route := range e.Routes {
			var extra []string
			for _, key := range slices.Sorted(maps.Keys(route)) {
				if key != "to" && key != "via" && key != "on-link" {
					extra = append(extra, key+" "+route[key])
				}
			}
			r.addRoute("routes", route["to"], route["via"], extra...)
		}
		for _, key := range slices.Sorted(maps.Keys(e.Others)) {
			if v := e.Others[key]; !slices.Contains([]string{"optional", "renderer", "set-name", "dhcp-identifier"}, key) && v != false {
				r.add(factOther, key, fmt.Sprintf("%.100s", fmt.Sprint(v)))
			}
		}
		for _, name := range slices.Sorted(maps.Keys(file.Network.VLANs)) {
			if file.Network.VLANs[name].Link == id {
				r.add(factOther, "vlans", name)
			}
		}
	}
}

// profiles reads those of NetworkManager's profiles for the interface that have the highest priority.
func (r *reading) profiles() {
	best, names := math.MinInt, []string{}
	for _, name := range r.glob("etc/NetworkManager/system-connections/*") {
		value := lookupIn(sectionsOf(r.files[name])...)
		if kind := value("connection", "type"); !strings.HasSuffix(kind, "ethernet") && kind != "veth" || value("connection", "autoconnect") == "false" ||
			!r.isThis(value("connection", "interface-name"), value("ethernet", "mac-address")) {
			continue
		}
		if priority, _ := strconv.Atoi(value("connection", "autoconnect-priority")); priority > best {
			best, names = priority, []string{name}
		} else if priority == best {
			names = append(names, name)
		}
	}
	for _, r.file = range names {
		r.keyfile(r.files[r.file])
	}
}

// keyfile reads a profile of NetworkManager.
func (r *reading) keyfile(text string) {
	all := sectionsOf(text)
	value := lookupIn(all...)
	r.named = value("connection", "interface-name") == r.nic.Name
	for _, s := range all {
		r.tuning = tuning{managerMetric, strings.TrimPrefix(value(s.name, "route-metric"), "-1"), isTrue(value(s.name, "never-default"))}
		for _, kv := range s.settings {
			parts := append(strings.Split(strings.TrimSuffix(kv[1], ";"), ","), "", "")
			switch key := strings.TrimRight(kv[0], "0123456789"); {
			case s.name != "ipv4" && s.name != "ipv6" && key != "mtu", kv[1] == "", key == "addr-gen-mode", key == "may-fail", strings.HasSuffix(key, "_options"):
			case key == "method":
				if s.name == "ipv4" && kv[1] == "auto" {
					r.add(factLease, key, kv[1])
				}
			case key == "address" || key == "addresses":
				if r.add(factAddress, kv[0], parts[0]); parts[1] != "" {
					r.addRoute(kv[0], "", parts[1])
				}
			case key == "gateway":
				r.addRoute(key, "", kv[1])
			case key == "route" || key == "routes":
				extra := strings.FieldsFunc(value(s.name, kv[0]+"_options"), func(r rune) bool { return r == ',' })
				if extra = slices.DeleteFunc(extra, func(o string) bool { return strings.HasPrefix(o, "onlink") }); parts[2] != "" {
					extra = append(extra, "metric "+parts[2])
				}
				r.addRoute(kv[0], parts[0], parts[1], extra...)
			case key == "dns":
				r.add(factServer, key, splitList(kv[1])...)
			case key == "dns-search":
				r.add(factSearch, key, splitList(kv[1])...)
			default:
				r.add(factOther, s.name+"."+kv[0], kv[1])
			}
		}
	}
}

// ifcfg reads the files of Red Hat's network scripts, which NetworkManager reads too.
func (r *reading) ifcfg(text string) {
	all := sectionsOf(text)
	value := lookupIn(all...)
	device := lookupIn(sectionsOf(r.files[path.Dir(r.file)+"/ifcfg-"+r.nic.Name])...)
	for _, kv := range all[0].settings {
		if r.tuning = (tuning{managerMetric, device("", "IPV4_ROUTE_METRIC"), device("", "DEFROUTE") == "no"}); strings.HasPrefix(kv[0], "IPV6") {
			r.tuning = tuning{managerMetric, device("", "IPV6_ROUTE_METRIC"), device("", "IPV6_DEFROUTE") == "no"}
		}
		key := strings.TrimRight(kv[0], "0123456789")
		beside := func(key string) string {
			return value("", key+kv[0][len(strings.TrimRight(kv[0], "0123456789")):])
		}
		switch key {
		case "IPADDR":
			r.add(factAddress, kv[0], strings.TrimSuffix(kv[1]+"/"+cmp.Or(beside("PREFIX"), beside("NETMASK")), "/"))
		case "IPV6ADDR", "IPV6ADDR_SECONDARIES":
			r.add(factAddress, kv[0], strings.Fields(kv[1])...)
		case "ADDRESS":
			r.addRoute(kv[0], kv[1]+"/"+beside("NETMASK"), beside("GATEWAY"), metric(beside("METRIC"))...)
		case "GATEWAY", "IPV6_DEFAULTGW":
			if beside("ADDRESS") == "" {
				r.addRoute(kv[0], "", kv[1])
			}
		case "DNS":
			r.add(factServer, kv[0], kv[1])
		case "BOOTPROTO":
			if kv[1] == "dhcp" {
				r.add(factLease, key, kv[1])
			}
		case "MTU":
			r.add(factOther, key, kv[1])
		}
	}
	r.tuning = tuning{usual: managerMetric}
	for line := range strings.Lines(text) { // as the arguments of 'ip route add'
		words := slices.DeleteFunc(strings.Fields(line), func(w string) bool { return w == "dev" || w == "onlink" || w == r.nic.Name })
		switch {
		case len(words) == 0 || words[0][0] == '#' || strings.Contains(line, "="):
		case len(words) >= 3 && words[1] == "via":
			var extra []string
			for pair := range slices.Chunk(words[3:], 2) {
				extra = append(extra, strings.Join(pair, " "))
			}
			r.addRoute("route", words[0], words[2], extra...)
		default:
			r.addRoute("route", words[0], "")
		}
	}
}

// ifupdown reads the stanzas of the interface. Their other options still count here.
func (r *reading) ifupdown(text string) {
	var stanzas [][][]string
	inside := false
	for line := range strings.Lines(text) {
		switch words := strings.Fields(line); {
		case len(words) < 2:
		case words[0] == "iface":
			if inside = words[1] == r.nic.Name; inside {
				stanzas = append(stanzas, [][]string{words})
			}
		case inside:
			stanzas[len(stanzas)-1] = append(stanzas[len(stanzas)-1], words)
		}
	}
	for _, lines := range stanzas {
		r.tuning = tuning{}
		if i := slices.IndexFunc(lines, func(words []string) bool { return words[0] == "metric" }); i >= 0 {
			r.tuning.metric = lines[i][1]
		}
		mask := ""
		if i := slices.IndexFunc(lines, func(words []string) bool { return words[0] == "netmask" }); i >= 0 {
			mask = "/" + lines[i][1]
		}
		for _, words := range lines {
			switch key := words[0]; {
			case (key == "iface" || key == "use") && slices.Contains(words, "dhcp") && !slices.Contains(words, "inet6"):
				r.add(factLease, key, "dhcp")
			case key == "address" && strings.Contains(words[1], "/"):
				r.add(factAddress, key, words[1])
			case key == "address":
				r.add(factAddress, key, words[1]+mask)
			case key == "gateway":
				r.addRoute(key, "", words[1])
			case key == "dns-nameserver" || key == "dns-nameservers":
				r.add(factServer, key, words[1:]...)
			case key == "dns-search" || key == "dns-domain":
				r.add(factSearch, key, words[1:]...)
			case key == "pointopoint" || key == "point-to-point" || key == "hwaddress":
				r.add(factOther, key, words[len(words)-1])
			case strings.HasSuffix(key, "up") && slices.Contains(words, "add"):
				r.add(factCommand, key, strings.Join(words[1:], " "))
			}
		}
	}
}
