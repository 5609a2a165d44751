package dnsmasq

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// config is what one dnsmasq is told. A change of args needs a new process; the files are read again on SIGHUP.
type config struct {
	args    []string
	files   map[string]string // by path
	address netip.Addr        // one that it listens on
}

// nowhere is a server to which dnsmasq cannot send, since its sockets may not broadcast. It then refuses the query at once, and only
// that makes a resolver ask its next name server.
const nowhere = "255.255.255.255"

// configOf configures the server of a network. Without upstream servers it asks those of the host.
func configOf(dir string, n cluster.NodeNetwork, upstream []string) config {
	hostsFile, serversFile := filepath.Join(dir, "hosts"), filepath.Join(dir, "servers")
	args := []string{pidFlag(dir), "--conf-file=" + os.DevNull, "--bind-interfaces", "--no-hosts", "--addn-hosts=" + hostsFile,
		"--servers-file=" + serversFile, "--domain-needed", "--cache-size=1000", "--local=/" + n.Domain() + "/"}
	var address netip.Addr
	for _, s := range n.Subnets {
		address = cmp.Or(address, s.Gateway)
		args = append(args, "--listen-address="+s.Gateway.String(), "--rev-server="+s.Prefix.String())
	}
	own := len(args)
	for _, text := range upstream {
		if ip, err := netip.ParseAddr(text); err == nil && ip.Zone() == "" { // a zone would be a guest's interface
			args = append(args, "--server="+ip.String())
		}
	}
	if len(args) > own {
		args = append(args, "--no-resolv")
	}

	var hosts, servers strings.Builder
	for _, name := range slices.Sorted(maps.Keys(n.Zone.Names)) {
		for _, ip := range n.Zone.Names[name] {
			fmt.Fprintf(&hosts, "%s %s.%s %[2]s\n", ip, name, n.Domain()) // a reverse query gets the first name
		}
	}
	for _, domain := range slices.Sorted(maps.Keys(n.Zone.Adjacent)) {
		fmt.Fprintf(&servers, "server=/%s/%s\n", domain, nowhere)
		for _, subnet := range n.Zone.Adjacent[domain] {
			fmt.Fprintf(&servers, "rev-server=%s,%s\n", subnet, nowhere)
		}
	}
	return config{args, map[string]string{hostsFile: hosts.String(), serversFile: servers.String()}, address}
}

// write replaces the files. dnsmasq reads them after it has given up root.
func (c config) write(dir string) error {
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return err
	}
	for _, d := range []string{dir, filepath.Dir(dir)} {
		if err := os.Chmod(d, 0o711); err != nil { // past the umask
			return err
		}
	}
	for d := dir; d != filepath.Dir(d); d = filepath.Dir(d) {
		if fi, err := os.Stat(d); err == nil && fi.Mode()&0o001 == 0 { // it would start, and know no name
			return fmt.Errorf("dnsmasq could not read its files; run: chmod o+x %s", d)
		}
	}
	for path, text := range c.files {
		if err := cmp.Or(os.WriteFile(path+".new", []byte(text), 0o644), os.Chmod(path+".new", 0o644)); err != nil {
			return err
		}
		if err := os.Rename(path+".new", path); err != nil {
			return err
		}
	}
	return nil
}
