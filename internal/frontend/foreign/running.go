package foreign

import (
	"slices"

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

const leftToCommand = "it is left to the command of the guest that adds it; check that it is still there, and works"

// adoptRunning completes an interface with what it has now, but for what the guest's commands add again at each boot. Configured addresses stay.
func (c *Container) adoptRunning(n *NIC, scripted map[addition]bool) {
	r := n.running
	if r == nil {
		return
	}
	configured, leased := len(n.Addresses) > 0, slices.Contains(n.Addresses, cluster.AddressDHCP)
	if !configured && slices.Contains(r.Addresses, cluster.AddressDHCP) {
		n.Addresses = []string{cluster.AddressDHCP}
	}
	for _, a := range cluster.StaticAddresses(r.Addresses) {
		s, ip := Setting{Parameter: n.Name + " address", Value: a}, cluster.AddrOf(a)
		switch at := slices.IndexFunc(n.Addresses, func(b string) bool { return ip == cluster.AddrOf(b) }); {
		case at >= 0:
			n.Addresses[at] = a // with its prefix length
		case scripted[addition{factAddress, ip}]:
			n.OwnAddresses = append(n.OwnAddresses, a)
			c.Note(s, leftToCommand)
		case ip.Is4() && leased && !slices.Contains(r.Addresses, cluster.AddressDHCP): // some clients give a lease no lifetime
		case ip.Is4() && slices.Contains(n.Addresses, cluster.AddressDHCP):
			c.Note(s, "%s has dhcp, and so no fixed IPv4 address; it is there only if the guest adds it", n.Name)
		default:
			c.claim(n, s, a)
		}
	}
	for i, route := range r.Routes {
		fixed := slices.ContainsFunc(cluster.StaticAddresses(n.Addresses), func(a string) bool {
			return route.Via == "" || cluster.AddrOf(a).Is4() == cluster.AddrOf(route.Via).Is4()
		})
		switch {
		case i == maxGuestNotes:
			c.NoteRoute(route, "it and the further routes of %s are beyond %d, and are not imported", n.Name, maxGuestNotes)
			return
		case route.To == "default" && !fixed: // it comes with the address
		case route.To != "default" && scripted[addition{factRoute, cluster.AddrOf(route.To)}]:
			c.NoteRoute(route, leftToCommand)
		case !fixed:
			c.NoteRoute(route, "the guest configures %s, so it is there only if the guest adds it", n.Name)
		default:
			n.Routes = append(n.Routes, route)
		}
	}
}
