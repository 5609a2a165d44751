package guestnet

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// networkd takes the first file by name that matches an interface, so ours hides the guest's and netplan's. An unmanaged
// interface would have systemd-networkd-wait-online wait until it fails.
type networkd struct{}

const networkdUnit = "systemd-networkd"

func (networkd) unitFile(f *files) string {
	for _, dir := range []string{"/usr/lib", "/lib"} {
		if name := dir + "/systemd/system/" + networkdUnit + ".service"; f.Exists(name) {
			return name
		}
	}
	return ""
}

// survey tells whether the guest has a configuration for an interface, and whether that asks for a lease, with its drop-ins.
func (networkd) survey(f *files, link string) (found, dhcp bool) {
	for _, name := range f.Glob("/etc/systemd/network/*.network") {
		var named, ether, lease bool
		for _, part := range append([]string{name}, f.Glob(name+".d/*.conf")...) {
			text := f.Read(part)
			for _, pattern := range setting(text, "Match", "Name") {
				named, found = true, found || matches(pattern, link)
			}
			ether = ether || slices.Contains(setting(text, "Match", "Type"), "ether")
			if v := setting(text, "Network", "DHCP"); v != nil {
				lease = slices.Contains([]string{"yes", "true", "on", "1", "ipv4", "both", "v4"}, v[len(v)-1])
			}
		}
		if found || !named && ether {
			return true, lease
		}
	}
	return false, false
}

func (m networkd) configuredByGuest(f *files, link string) bool {
	found, _ := m.survey(f, link)
	return found
}

func matches(pattern, name string) bool {
	ok, _ := path.Match(pattern, name)
	return ok
}

func (m networkd) readiness(f *files, p Plan, link string) readiness {
	if !p.Systemd || m.unitFile(f) == "" || masked(f, networkdUnit) {
		return unable
	}
	if !unitEnabled(f, networkdUnit) {
		return installed
	}
	if _, dhcp := m.survey(f, link); dhcp {
		return configured
	}
	return enabled
}

func (m networkd) configure(f *files, p Plan) (err error) {
	if !p.Systemd {
		return nil
	}
	texts := map[string]string{}
	for _, l := range p.Links {
		match := "[Match]\nName=" + l.Name + "\n\n"
		switch {
		case !l.DHCP:
			texts[l.Name] = match + m.network(l)
		case !l.client && m.configuredByGuest(f, l.Name):
			texts[l.Name] = match + "[Link]\nUnmanaged=yes\n"
		case !l.client && (len(l.Addresses) == 0 || netplan{}.readiness(f, p, l.Name) != configured):
		case len(l.Addresses) > 0 || m.readiness(f, p, l.Name) != configured:
			texts[l.Name] = match + m.network(l)
		}
		if l.client && !unitEnabled(f, networkdUnit) {
			err = errors.Join(err, f.Symlink(m.unitFile(f), m.wanted()))
		}
	}
	for number := range cluster.MaxInterfaces {
		name := cluster.InterfaceName(number)
		err = errors.Join(err, f.Put("/run/systemd/network/00-00-vzcluster-"+name+".network", headed(texts[name]), 0o644))
	}
	return err
}

func (networkd) wanted() string {
	return "/run/systemd/system/multi-user.target.wants/" + networkdUnit + ".service"
}

func (networkd) network(l Link) string {
	var b strings.Builder
	b.WriteString("[Network]\nKeepConfiguration=static\nConfigureWithoutCarrier=yes\nIgnoreCarrierLoss=yes\n")
	if l.DHCP {
		b.WriteString("DHCP=ipv4\n\n[DHCPv4]\nClientIdentifier=mac\nUseDomains=yes\n")
	}
	for _, a := range l.Addresses {
		fmt.Fprintf(&b, "\n[Address]\nAddress=%s\nDuplicateAddressDetection=none\nAddPrefixRoute=%t\n", a, !l.Routed)
	}
	for _, r := range l.Routes {
		fmt.Fprintf(&b, "\n[Route]\nDestination=%s\nGateway=%s\nGatewayOnLink=yes\n", r.To, r.Via)
	}
	return b.String()
}

func (m networkd) reload(f *files) string {
	switch {
	case f.Exists("/run/systemd/netif/state"):
		return "networkctl reload"
	case f.Link(m.wanted()) != "":
		return "systemctl start " + networkdUnit
	}
	return ""
}
