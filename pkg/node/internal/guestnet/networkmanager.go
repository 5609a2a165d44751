package guestnet

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// networkManager is told to leave interfaces with fixed addresses alone.
type networkManager struct{}

func (networkManager) readiness(f *files, p Plan, link string) readiness {
	if !hasProgram(f, "NetworkManager") || !serviceEnabled(f, p, "NetworkManager", "networkmanager", "network-manager") {
		return unable
	}
	for _, name := range f.Glob("/etc/NetworkManager/system-connections/*") {
		text := f.Read(name)
		if slices.Contains(setting(text, "connection", "interface-name"), link) && slices.Contains(setting(text, "ipv4", "method"), "auto") {
			return configured
		}
	}
	return enabled
}

func (m networkManager) configure(f *files, p Plan) (err error) {
	dir := "/run/NetworkManager"
	if !p.Systemd { // the guest mounts its /run later
		if dir = "/etc/NetworkManager"; !f.Exists(dir) {
			return nil
		}
	}
	var conf string
	if len(p.Servers) > 0 {
		conf = "[main]\ndns=none\n\n"
	}
	profiles := map[string]string{}
	for _, l := range p.Links {
		device := fmt.Sprintf("[device-vzcluster-%s]\nmatch-device=interface-name:%[1]s\n", l.Name)
		byNetplan := len(l.Addresses) > 0 && netplan{}.readiness(f, p, l.Name) == configured && !unitEnabled(f, networkdUnit)
		switch {
		case !l.DHCP: // the first overrides a choice in nmcli, the second a list in /etc that replaces ours
			conf += "[keyfile]\nunmanaged-devices+=interface-name:" + l.Name + "\n\n" + device + "managed=0\n\n"
		case byNetplan && m.readiness(f, p, l.Name) != unable, l.client && (len(l.Addresses) > 0 || m.readiness(f, p, l.Name) != configured):
			conf += device + "managed=1\nkeep-configuration=no\n\n"
			profiles[l.Name] = m.profile(l)
		}
	}
	for number := range cluster.MaxInterfaces {
		name := cluster.InterfaceName(number)
		err = errors.Join(err, f.Put(dir+"/system-connections/vzcluster-"+name+".nmconnection", headed(profiles[name]), 0o600))
	}
	return errors.Join(err, f.Put(dir+"/conf.d/zz-vzcluster.conf", headed(conf), 0o644))
}

// profile is for a link with DHCP, whose fixed addresses are all IPv6.
func (networkManager) profile(l Link) string {
	var b strings.Builder
	fmt.Fprintf(&b, "[connection]\nid=vzcluster-%s\ntype=ethernet\ninterface-name=%[1]s\nautoconnect-priority=999\nautoconnect-retries=0\n\n", l.Name)
	b.WriteString("[ipv4]\nmethod=auto\ndhcp-client-id=mac\ndhcp-timeout=2147483647\n\n[ipv6]\nmethod=auto\n")
	for i, a := range l.Addresses {
		fmt.Fprintf(&b, "address%d=%s\n", i+1, a)
	}
	for i, r := range l.Routes {
		fmt.Fprintf(&b, "route%d=%s,%s\nroute%[1]d_options=onlink=true\n", i+1, r.To, r.Via)
	}
	return b.String()
}

func (networkManager) reload(f *files) string {
	if !f.Exists("/run/NetworkManager/devices") {
		return ""
	}
	return "nmcli general reload conf; nmcli connection reload"
}
