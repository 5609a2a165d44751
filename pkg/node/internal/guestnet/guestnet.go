// Package guestnet has the network managers of a guest keep the addresses, routes and name servers that the cluster has given it, and
// gives cloud-init its seed. To support another manager, implement [manager] and add it to the list.
package guestnet

import (
	"errors"
	"net/netip"
	"slices"
)

// Plan is what a guest is to have.
type Plan struct {
	Links   []Link   // only those with addresses or DHCP: the others are the guest's business
	Servers []string // empty: the name servers are the guest's business
	Search  []string
	// Inherited: Servers are the node's or a network's. The guest may replace them. InheritedSearch says the same of Search.
	Inherited, InheritedSearch bool
	Systemd                    bool // init is systemd, and /run is there already
}

// Link is an interface in the guest.
type Link struct {
	Name      string
	Addresses []netip.Prefix
	Routes    []Route
	Routed    bool // its subnets are not on the link
	DHCP      bool

	client bool // the manager that is given this link gets its lease
}

// Route leads by a gateway that is on the link.
type Route struct {
	To  netip.Prefix
	Via netip.Addr
}

// fixed names the links without DHCP.
func (p Plan) fixed() (names []string) {
	for _, l := range p.Links {
		if !l.DHCP {
			names = append(names, l.Name)
		}
	}
	return names
}

// A manager is a program in a guest that changes interfaces or name servers.
type manager interface {
	// readiness tells how close it is to getting a lease for an interface.
	readiness(f *files, p Plan, link string) readiness
	// configure brings its files in line with the plan, and undoes what an earlier plan needed.
	configure(f *files, p Plan) error
	// reload returns a shell command that has it read its files again; empty if it does not run, or needs none.
	reload(f *files) string
}

type readiness int

const (
	unable readiness = iota
	installed
	enabled
	configured // for DHCP on that interface, by the guest
)

// passive is embedded by managers that are never chosen to get a lease, or need no reload.
type passive struct{}

func (passive) readiness(*files, Plan, string) readiness { return unable }
func (passive) reload(*files) string                     { return "" }

// Of equally ready managers the first gets a lease.
var managers = []manager{netplan{}, networkManager{}, networkd{}, ifupdown{}, dhcpcd{}, dhclient{}, udhcpc{}, cloudInit{}, resolved{}, resolvconf{}, resolverFile{}}

// optOut is the file by which a guest keeps its managers' configuration to itself.
const optOut = "/etc/vzcluster-own-network"

// Configure writes the configuration of all managers into the guest whose root directory is dir, and whose root user is owner. It
// returns the shell commands that bring the changes into force in a guest that runs.
func Configure(dir string, owner uint32, p Plan) (reloads []string, err error) {
	err = within(dir, owner, func(f *files) (err error) {
		if f.Exists(optOut) {
			p = Plan{Systemd: p.Systemd}
		}
		for i, own := range assignClients(f, p) {
			f.Changed = false
			err = errors.Join(err, managers[i].configure(f, own))
			if command := managers[i].reload(f); f.Changed && command != "" {
				reloads = append(reloads, command)
			}
		}
		return err
	})
	return reloads, err
}

// assignClients returns the plan of each manager. A lease is left to those that the guest has configured for it, or else to the readiest.
func assignClients(f *files, p Plan) []Plan {
	plans := make([]Plan, len(managers))
	for i := range plans {
		plans[i] = p
		plans[i].Links = slices.Clone(p.Links)
	}
	for n, l := range p.Links {
		if !l.DHCP {
			continue
		}
		var ready []readiness
		for _, m := range managers {
			ready = append(ready, m.readiness(f, p, l.Name))
		}
		best := slices.Max(ready)
		for i, r := range ready {
			plans[i].Links[n].client = r == configured || best != unable && i == slices.Index(ready, best)
		}
	}
	return plans
}

// unitEnabled tells whether systemd starts a service at boot.
func unitEnabled(f *files, unit string) bool {
	return !masked(f, unit) && len(f.Glob("/etc/systemd/system/*.wants/"+unit+".service")) > 0
}

func masked(f *files, unit string) bool {
	return f.Link("/etc/systemd/system/"+unit+".service") == "/dev/null"
}

// serviceEnabled is [unitEnabled] for any init.
func serviceEnabled(f *files, p Plan, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		if p.Systemd {
			return unitEnabled(f, name)
		}
		return len(f.Glob("/etc/runlevels/*/"+name, "/etc/runit/runsvdir/default/"+name, "/etc/rc[2-5S].d/S??"+name)) > 0
	})
}

// hasProgram looks in the usual directories.
func hasProgram(f *files, names ...string) bool {
	for _, name := range names {
		for _, dir := range []string{"/sbin/", "/usr/sbin/", "/bin/", "/usr/bin/", "/usr/local/bin/"} {
			if f.Exists(dir + name) {
				return true
			}
		}
	}
	return false
}
