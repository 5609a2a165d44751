package foreign

import (
	"io"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Limits of what is read of a guest's own configuration.
const (
	maxGuestFile  = 64 << 10
	maxGuestFiles = 256
	maxGuestNotes = 100 // of one interface
)

// optOut is the file by which a guest keeps the node from changing its network managers.
const optOut = "etc/vzcluster-own-network"

var (
	// managerRE matches the files of network managers, and scriptRE those that may run ip during the boot.
	managerRE = regexp.MustCompile(`^etc/(hostname|network/interfaces(\.d/[^/]+)?|netplan/[^/]+\.yaml|systemd/network/[^/]+\.network(\.d/[^/]+\.conf)?|` +
		`NetworkManager/system-connections/[^/]+|sysconfig/network-scripts/(ifcfg|route6?)-[^/]+)$`)
	scriptRE = regexp.MustCompile(`^etc/((rc\.d/)?rc\.local|init\.d/rcS|inittab|local\.d/[^/]+|network/if-up\.d/[^/]+|systemd/system/[^/]+\.service)$`)
	// includeRE matches further files that ifupdown may be told to read.
	includeRE = regexp.MustCompile(`^etc/network/[^/]+(/[^/]+)?$`)
	// markRE matches the files of which it only matters that they exist.
	markRE = regexp.MustCompile(`^((usr/)?(s?bin/(ifup|netplan)|lib/systemd/systemd)|etc/init\.d/hostname(\.sh)?|` + optOut + `|etc/(.*/)?\.pve-ignore\.[^/]+|` +
		`etc/(systemd/system/[^/]+\.wants|runlevels/[^/]+)/(systemd-networkd|[Nn]etwork[Mm]anager)(\.service)?)$`)
)

// Guest has the files in which a guest sets its own name, addresses and routes. The zero value has none.
type Guest struct {
	files  map[string]string
	unread string   // one that is beyond the limits
	opaque []string // links and large files, which are listed if ifupdown reads them
}

// GuestReads tells whether [Guest.Add] looks at the file with that name, which has no leading slash.
func GuestReads(name string) bool {
	return (strings.HasPrefix(name, "etc/") && (managerRE.MatchString(name) || scriptRE.MatchString(name) || onlyIncluded(name))) || markRE.MatchString(name)
}

// onlyIncluded tells whether a file matters only if ifupdown is told to read it.
func onlyIncluded(name string) bool {
	return includeRE.MatchString(name) && !strings.HasPrefix(name, "etc/network/if-") && !managerRE.MatchString(name) && !markRE.MatchString(name)
}

// Add takes an entry of the root, and may read its content.
func (g *Guest) Add(e *fstree.Entry) (err error) {
	if e.Path.Depth() > 5 || e.IsDir() || e.Removed || !GuestReads(e.Path.Text()) {
		return nil
	}
	var text []byte
	switch name := e.Path.Text(); {
	case len(g.files) < maxGuestFiles && onlyIncluded(name) && (e.Size > maxGuestFile || !e.IsRegular()):
		g.opaque = append(g.opaque, name)
	case len(g.files) >= maxGuestFiles, e.Size > maxGuestFile && !markRE.MatchString(name):
		g.unread = name
		return nil
	case markRE.MatchString(name):
	case e.IsRegular():
		text, err = io.ReadAll(e.Content())
	case managerRE.MatchString(name) && e.Target != "/dev/null":
		g.unread = name
	}
	if g.files == nil {
		g.files = map[string]string{}
	}
	g.files[e.Path.Text()] = strings.ToValidUTF8(string(text), "?")
	return err
}

// glob returns the names that match one of the patterns, in order.
func (g *Guest) glob(patterns ...string) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(g.files)) {
		if slices.ContainsFunc(patterns, func(p string) bool { return matches(p, name) }) {
			names = append(names, name)
		}
	}
	return names
}

func matches(pattern, name string) bool {
	ok, _ := path.Match(pattern, name) // a malformed pattern matches nothing
	return ok
}

func (g *Guest) has(patterns ...string) bool { return g.glob(patterns...) != nil }

// ObserveGuest takes over what the guest has set up by itself and the node would replace, or lists it. Call it after [Container.Observe].
// given are addresses that the caller gives the container: the node will configure the interface on which the guest has one of them.
func (c *Container) ObserveGuest(g *Guest, given ...string) {
	if g.unread != "" {
		c.Note(Setting{Parameter: "file", Value: "/" + g.unread}, "it is a link, too large or one of too many, so the addresses and routes in it are not imported")
	}
	if _, unread := g.sources(); g.has("*bin/ifup", "usr/*bin/ifup") {
		for _, s := range unread[:min(len(unread), maxGuestNotes)] {
			c.Note(s, "it is not read, so any addresses and routes in it are not imported")
		}
	}
	c.guestName(g)
	scripted := g.commands()
	for i := range min(len(c.NICs), cluster.MaxInterfaces) { // more are refused
		n := &c.NICs[i]
		facts := g.facts(n, c.Format == Proxmox)
		if g.has(optOut) {
			c.leaveAlone(n, facts)
			continue
		}
		c.adoptRunning(n, facts, scripted)
		c.adopt(n, facts, given)
	}
	c.noteDefaults(scripted)
}

// leaveAlone is for an interface of a guest that has opted out: it would fail at adding what the node has added.
func (c *Container) leaveAlone(n *NIC, facts []fact) {
	for _, f := range facts {
		if f.kind == factAddress {
			n.OwnAddresses = append(n.OwnAddresses, f.Value)
		}
	}
	if len(cluster.StaticAddresses(n.Addresses)) > 0 {
		c.Note(n.Setting, "the node adds its addresses and a gateway, and with /%s it leaves the guest's files alone. "+
			"ifupdown fails if they have the same; then remove that file, or give --conf with a configuration without addresses and gateways", optOut)
	}
}

// guestName takes the name that the guest gives itself during its boot.
func (c *Container) guestName(g *Guest) {
	const file = "etc/hostname"
	s := Setting{Parameter: "/" + file}
	for line := range strings.Lines(g.files[file]) {
		if line = strings.TrimSpace(line); s.Value == "" && !strings.HasPrefix(line, "#") {
			s.Value = line
		}
	}
	short, _, _ := strings.Cut(c.Spec.Hostname, ".")
	switch {
	case c.running, c.templated, slices.Contains([]string{"", "localhost", "LXC_NAME", c.Spec.Hostname}, s.Value):
	case c.Format == Proxmox && s.Value != short && !g.has("etc/.pve-ignore.hostname"): // it is written anew at each start
	case c.Spec.Init == nil && g.has("lib/systemd/systemd", "usr/lib/systemd/systemd", "etc/init.d/hostname*"):
		c.setHostname(s)
	case c.Spec.Hostname != "" && s.Value != short:
		c.Note(s, "no init is known to read it, so it is replaced by %s; --hostname gives another", c.Spec.Hostname)
	}
}

// adopt takes the facts about an interface that the node can provide, since it hides the guest's own configuration of one with fixed addresses.
func (c *Container) adopt(n *NIC, facts []fact, given []string) {
	if len(facts) > maxGuestNotes {
		c.Note(facts[maxGuestNotes].Setting, "it and what follows for %s are beyond %d settings, and are not imported", n.Name, maxGuestNotes)
		facts = facts[:maxGuestNotes]
	}
	n.leases = slices.ContainsFunc(facts, func(f fact) bool { return f.kind == factLease })
	stays := n.staysWithGuest(facts) && !slices.ContainsFunc(facts, func(f fact) bool {
		return f.kind == factAddress && slices.ContainsFunc(cluster.StaticAddresses(given), func(a string) bool { return cluster.AddrOf(a) == cluster.AddrOf(f.Value) })
	})
	ownServers, ownSearch := c.Spec.Net.Nameserver == nil, c.Spec.Net.Search == nil
	for _, f := range facts {
		switch {
		case f.kind == factLease:
		case f.kind == factCommand, stays && (len(n.Addresses) == 0 || !f.replaced):
			if f.kind != factCommand {
				n.Managed = append(n.Managed, f.Setting)
			}
			if n.Own = append(n.Own, f.Setting); f.kind == factAddress {
				n.OwnAddresses = append(n.OwnAddresses, f.Value)
			} else if f.kind == factRoute && !c.running {
				n.Learned = append(n.Learned, f.route)
			}
		case c.running && (f.kind == factAddress || f.kind == factRoute): // what it has now counts
		case f.kind == factAddress:
			c.adoptAddress(n, f.Setting)
		case f.kind == factRoute:
			n.Routes = append(n.Routes, f.route)
		case f.kind == factServer && ownServers:
			c.set(f.Setting, func(s *cluster.Spec) { s.Net.Nameserver = appendNew(s.Net.Nameserver, f.Value) })
		case f.kind == factSearch && ownSearch:
			c.set(f.Setting, func(s *cluster.Spec) { s.Net.Search = appendNew(s.Net.Search, f.Value) })
		case !slices.Contains(c.Spec.Net.Nameserver, f.Value) && !slices.Contains(c.Spec.Net.Search, f.Value):
			c.Note(f.Setting, "the node configures %s; to have the guest do that, create /etc/vzcluster-own-network in it", n.Name)
		}
	}
	for _, f := range facts {
		if f.kind == factCommand && !c.running {
			n.adoptGateway(f.Setting)
		}
	}
}

// staysWithGuest tells whether the node leaves the guest's configuration of an interface in force.
func (n *NIC) staysWithGuest(facts []fact) bool {
	return len(n.Addresses) == 0 ||
		len(cluster.StaticAddresses(n.Addresses)) == 0 && slices.ContainsFunc(facts, func(f fact) bool { return f.kind == factLease && !f.replaced })
}

func appendNew(list []string, v string) []string {
	if slices.Contains(list, v) {
		return list
	}
	return append(list, v)
}

func (c *Container) adoptAddress(n *NIC, s Setting) {
	var read NIC
	ip := cluster.AddrOf(s.Value)
	switch at := slices.IndexFunc(n.Addresses, func(a string) bool { return cluster.AddrOf(a) == ip }); {
	case read.addAddress(s.Value) != nil || !ip.IsGlobalUnicast():
		c.Note(s, "not an address that an interface can be given here")
	case at >= 0 && !strings.Contains(n.Addresses[at], "/"):
		n.Addresses[at] = read.Addresses[0] // with its prefix length
	case at >= 0:
	case ip.Is4() && slices.Contains(n.Addresses, cluster.AddressDHCP):
		c.Note(s, "%s has dhcp, and so no fixed IPv4 address", n.Name)
	case len(n.Addresses) >= maxOwnAddresses:
		c.Note(s, "%s has %d addresses already; give it with --ipadd", n.Name, maxOwnAddresses)
	default:
		c.claim(n, s, read.Addresses[0])
	}
}

// maxOwnAddresses leaves each interface its share of a container's addresses.
const maxOwnAddresses = 8
