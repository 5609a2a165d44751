package foreign

import (
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Observe takes the host name and the interfaces that the running container has. [Container.ObserveGuest] must follow.
func (c *Container) Observe(hostname string, running []NIC) {
	c.running = true
	c.setHostname(Setting{Parameter: "host name", Value: hostname})
	for i := range c.NICs {
		n := &c.NICs[i]
		at := slices.IndexFunc(running, func(r NIC) bool { return r.MAC == n.MAC })
		if at < 0 {
			at = slices.IndexFunc(running, func(r NIC) bool { return r.Name == n.Name })
		}
		if at >= 0 {
			n.MAC, n.running = running[at].MAC, &running[at]
		}
	}
	for _, r := range running {
		if len(r.Addresses) > 0 && !slices.ContainsFunc(c.NICs, func(n NIC) bool { return n.MAC == r.MAC }) {
			c.Note(Setting{Parameter: "interface", Value: r.Name}, "the configuration does not have it; it exists only if the guest creates it")
		}
	}
}

const (
	leftToCommand = "it is left to the command of the guest that adds it; check that it is still there, and works"
	leftToGuest   = "the guest configures %s, so it is there only if the guest adds it"
)

// adoptRunning completes an interface with what it has now, but for what the guest adds again at each boot. Configured addresses stay.
func (c *Container) adoptRunning(n *NIC, facts []fact, scripted commands) {
	r := n.running
	if r == nil {
		return
	}
	configured, leased := len(n.Addresses) > 0, slices.Contains(n.Addresses, cluster.AddressDHCP)
	if !configured && slices.Contains(r.Addresses, cluster.AddressDHCP) {
		n.Addresses = []string{cluster.AddressDHCP}
	}
	// With a fixed address the node would hide the guest's files, and it adds no IPv4 routes beside a lease.
	stays := len(n.Addresses) > 0 && n.staysWithGuest(facts)
	for _, a := range cluster.StaticAddresses(r.Addresses) {
		s, ip := Setting{Parameter: n.Name + " address", Value: a}, cluster.AddrOf(a)
		switch at := slices.IndexFunc(n.Addresses, func(b string) bool { return ip == cluster.AddrOf(b) }); {
		case at >= 0:
			n.Addresses[at] = a // with its prefix length
		case scripted.addAddress(ip):
			n.OwnAddresses = append(n.OwnAddresses, a)
			c.Note(s, leftToCommand)
		case ip.Is4() && leased && !slices.Contains(r.Addresses, cluster.AddressDHCP): // some clients give a lease no lifetime
		case stays && slices.ContainsFunc(facts, func(f fact) bool { return f.kind == factAddress && cluster.AddrOf(f.Value) == ip }):
		case stays:
			c.Note(s, leftToGuest, n.Name)
		case ip.Is4() && slices.Contains(n.Addresses, cluster.AddressDHCP):
			c.Note(s, "%s has dhcp, and so no fixed IPv4 address; it is there only if the guest adds it", n.Name)
		default:
			c.claim(n, s, a)
		}
	}
	c.adoptRoutes(n, facts, scripted)
}

// adoptRoutes takes the routes that an interface has now. A default route is taken even from a command, since the node would add another.
func (c *Container) adoptRoutes(n *NIC, facts []fact, scripted commands) {
	n.Learned = slices.Clone(n.running.Learned)
	stays := n.staysWithGuest(facts)
	for i, r := range n.running.Routes {
		if i == maxGuestNotes {
			c.NoteRoute(r, "it and the further routes of %s are beyond %d, and are not imported", n.Name, maxGuestNotes)
			return
		}
		to := r.destination()
		isDefault, fixed := to.Bits() == 0, n.fixedFor(to)
		inFiles := slices.ContainsFunc(facts, func(f fact) bool { return f.kind == factRoute && f.route.sameAs(r) })
		configured := isDefault && slices.Contains(n.Gateways, r.Via)
		r.scripted = scripted.addRoute(r)
		if isDefault && r.scripted { // the command puts its further settings back
			r.Extra = slices.DeleteFunc(slices.Clone(r.Extra), func(e string) bool { return strings.HasPrefix(e, "src ") || strings.HasPrefix(e, "mtu ") })
		}
		r.unexplained = !inFiles && !configured && !r.scripted
		switch {
		case configured, fixed && (isDefault || !r.scripted):
			n.Routes = append(n.Routes, r)
			continue
		case r.scripted:
			c.NoteRoute(r, leftToCommand)
		case stays && inFiles:
		case isDefault && !inFiles && (stays || to.Addr().Is4() && slices.Contains(n.Addresses, cluster.AddressDHCP)): // it comes with the address
		case stays:
			c.NoteRoute(r, leftToGuest, n.Name)
		default:
			c.NoteRoute(r, withoutAddress, n.Name)
			continue
		}
		n.Learned = append(n.Learned, r)
	}
}
