package main

import (
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// guestNetwork is what the node has found inside a running container; nil if there is nothing to tell.
func (d containerDoc) guestNetwork() *cluster.GuestNetwork {
	if d.Usage == nil || d.State != cluster.ContainerRunning {
		return nil
	}
	return d.Usage.Network
}

// addresses are those of all interfaces, with the leases in the place of dhcp.
func (d containerDoc) addresses() (all []string) {
	for _, f := range d.Spec.Net.All() {
		all = append(all, d.guestNetwork().Addresses(f)...)
	}
	return all
}

func guestNetworkRows(d containerDoc) (rows [][2]string) {
	if g := d.guestNetwork(); g != nil {
		for _, l := range g.Leases {
			rows = append(rows, [2]string{"lease", l.Address + " on " + l.Interface})
		}
		for _, text := range g.Missing {
			rows = append(rows, [2]string{"missing", text})
		}
	}
	if n := len(d.Spec.UserData); n > 0 {
		rows = append(rows, [2]string{"user-data", cli.HumanSize(uint64(n))})
	}
	return rows
}

// dhcpChange names the flag if an interface gets or loses DHCP: only some network managers start or end a client while they run.
func dhcpChange(before, after cluster.Network) []string {
	for _, f := range after.All() {
		had := slices.ContainsFunc(before.All(), func(old cluster.Interface) bool { return old.Name == f.Name && old.DHCP() })
		if had != f.DHCP() {
			return []string{"DHCP on " + f.Name}
		}
	}
	return nil
}

// userData reads the file of --user-data.
func (s *specFlags) userData(file string) (err error) {
	if s.spec.UserData = ""; file == "none" {
		return nil
	}
	if s.spec.UserData, err = readText(file); err != nil {
		return err
	}
	return nonempty(strings.TrimSpace(s.spec.UserData))
}
