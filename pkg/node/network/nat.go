package network

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/conntrack"
)

func natTable(id uint64) string { return fmt.Sprint("vzcluster-net", id) }

// ruleset is the content of a network's nftables table.
type ruleset struct {
	id     uint64
	script string // replaces the table atomically; tracked connections stay
	rules  int
}

func removeTable(id uint64) string {
	return fmt.Sprintf("add table inet %s\ndelete table inet %[1]s\n", natTable(id))
}

func familyOf(ip netip.Addr) string {
	if ip.Is6() {
		return "ip6"
	}
	return "ip"
}

// fromPortMAC matches the frames that come from a [portMAC].
const fromPortMAC = "ether saddr & ff:ff:00:00:00:00 == fe:ff:00:00:00:00"

// natRules returns the rules of a network's gateway. lans names the device of each NAT address.
func natRules(n cluster.NodeNetwork, lans map[netip.Addr]string) ruleset {
	r, table, bridge := ruleset{id: n.ID}, natTable(n.ID), deviceName(bridgePrefix, n.ID)
	var script strings.Builder
	fmt.Fprintf(&script, "%sadd table inet %s\n", removeTable(n.ID), table)
	chain := func(name, hook string) { fmt.Fprintf(&script, "add chain inet %s %s %s\n", table, name, hook) }
	rule := func(chain, format string, args ...any) {
		fmt.Fprintf(&script, "add rule inet %s %s %s\n", table, chain, fmt.Sprintf(format, args...))
		r.rules++
	}
	if n.ServesDNS() { // the host would answer on any device
		chain("input", "{ type filter hook input priority 0; }")
		for _, s := range n.Subnets {
			rule("input", `%s daddr %s iifname != { %q, "lo" } meta l4proto { tcp, udp } th dport 53 drop`, familyOf(s.Gateway), s.Gateway, bridge)
		}
	}
	if !n.NAT {
		r.script = script.String()
		return r
	}
	if n.BlocksInbound() {
		chain("inbound", "{ type filter hook forward priority 0; }")
		rule("inbound", "oifname != %q accept", bridge)
		rule("inbound", "iifname %q accept", bridge)
		rule("inbound", "ct state established,related accept")
		rule("inbound", "ct status dnat accept")
		rule("inbound", "counter drop")
	}
	// Before the host's own NAT rules, of which the first that matches would decide.
	chain("postrouting", "{ type nat hook postrouting priority 99; }")
	chain("raw", "{ type filter hook prerouting priority -301; }")
	for _, s := range n.Subnets {
		family := familyOf(s.Prefix.Addr())
		// A [Holder], here or on another node, puts back what this gateway has translated. br_netfilter would take that for a new
		// connection which clashes with its own, and change its source port.
		rule("raw", "iifname %q %s %s saddr != %s %[3]s daddr %[4]s %[3]s daddr != %[5]s notrack", bridge, fromPortMAC, family, s.Prefix, s.Gateway)
		if nat := n.NATAddress(s.Prefix.Addr()); nat.IsValid() {
			rule("postrouting", "%s saddr %s oifname %q snat %[1]s to %[4]s", family, s.Prefix, lans[nat], nat)
			// The answer to a neighbour must come back through the gateway.
			rule("postrouting", "%s saddr %s ct original %[1]s daddr %[3]s snat %[1]s to %[3]s", family, s.Prefix, nat)
		}
		rule("postrouting", "%s saddr %s oifname != %q masquerade", family, s.Prefix, bridge)
	}
	if len(n.NATAddresses) > 0 {
		chain("ports", "")
		rule("raw", "iifname %q meta mark %d meta mark set 0 accept", bridge, markRouted) // see [gate.onBridge]
		chain("prerouting", "{ type nat hook prerouting priority -101; }")
		// br_netfilter shows the frames of networks for which the host does not route. Translated here, they would be lost.
		rule("prerouting", `iifname "%s*" fib saddr . iif oif missing accept`, bridgePrefix)
		chain("output", "{ type nat hook output priority -101; }")
		chain("forward", "{ type filter hook forward priority 0; }")
		// It would leave untranslated.
		rule("forward", "iifname %q oifname != %[1]q ct state invalid drop", bridge)
	}
	for _, nat := range n.NATAddresses {
		rule("raw", "iifname %q %s daddr %s notrack", bridge, familyOf(nat), nat)
		rule("prerouting", "%s daddr %s jump ports", familyOf(nat), nat)
		rule("output", "%s daddr %s jump ports", familyOf(nat), nat)
		rule("forward", "%s daddr %s oifname %q drop", familyOf(nat), nat, bridge)
	}
	for _, f := range n.Routes {
		rule("ports", "%s daddr %s meta l4proto %d th dport %s dnat %[1]s to %[5]s", familyOf(f.Listen.Addr()), f.Listen.Addr(), protocolOf(f), forwardOf(f).Ports(), targetOf(f))
	}
	r.script = script.String()
	return r
}

// forwardOf returns the ports of a route.
func forwardOf(r cluster.ForwardRoute) cluster.Forward {
	return cluster.Forward{Port: int(r.Listen.Port()), LastPort: r.LastPort, TargetPort: int(r.Target.Port())}
}

// targetOf is where a route leads, for nft. Given a range of ports, that would choose any one of them.
func targetOf(r cluster.ForwardRoute) string {
	f := forwardOf(r)
	switch {
	case f.LastPort == 0:
		return r.Target.String()
	case f.TargetPort == f.Port:
		return r.Target.Addr().String()
	}
	var pairs []string
	for port := f.Port; port <= f.LastPort; port++ {
		pairs = append(pairs, fmt.Sprint(port, " : ", port-f.Port+f.TargetPort))
	}
	host, _, _ := strings.CutLast(r.Target.String(), ":")
	return fmt.Sprintf("%s : th dport map { %s }", host, strings.Join(pairs, ", "))
}

func protocolOf(f cluster.ForwardRoute) uint8 {
	if f.Protocol == "udp" {
		return unix.IPPROTO_UDP
	}
	return unix.IPPROTO_TCP
}

// countRules returns how many rules a network's table has; 0 without the table.
func countRules(id uint64) (int, error) {
	c, err := nlmsg.Open(unix.NETLINK_NETFILTER)
	if err != nil {
		return 0, err
	}
	defer c.Close()
	all, err := c.Dump(nlmsg.Message{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_GETRULE, Header: []byte{unix.NFPROTO_INET, 0, 0, 0},
		Attrs: nlmsg.Attrs(nil).AddText(unix.NFTA_RULE_TABLE, natTable(id))}, 4)
	return len(all), err
}

// repair loads the rules again if some are missing.
func (r ruleset) repair() error {
	if n, err := countRules(r.id); err == nil && n == r.rules {
		return nil
	}
	return nft(r.script)
}

func nft(script string) error {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(script)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("NAT with nft: %w %s", err, strings.Join(strings.Fields(string(out)), " "))
	}
	return nil
}

// watchRuleset calls changed after changes of the host's nftables rules, until ctx ends.
func watchRuleset(ctx context.Context, changed func()) error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_NETFILTER)
	if err != nil {
		return os.NewSyscallError("netlink socket", err)
	}
	socket := os.NewFile(uintptr(fd), "nftables events")
	defer socket.Close()
	if err := unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: 1 << (unix.NFNLGRP_NFTABLES - 1)}); err != nil {
		return os.NewSyscallError("subscribe to nftables", err)
	}
	defer context.AfterFunc(ctx, func() { socket.Close() })()
	for event := make([]byte, 1); ctx.Err() == nil; changed() {
		_, _ = socket.Read(event) // the content does not matter, and an overrun is news too
	}
	return nil
}

// transits tells whether a connection goes through the gateway of a network, or ends at one of its NAT addresses.
func transits(n cluster.NetworkDef, f conntrack.Flow) bool {
	_, from := n.SubnetOf(f.Original.Source.Addr())
	_, to := n.SubnetOf(f.Original.Destination.Addr())
	return from && !to || slices.Contains(n.NATAddresses, f.Original.Destination.Addr())
}

// ofGateway tells whether an entry ends with a host's turn as the gateway. Besides those that transit, these are the ones in which
// br_netfilter has changed a bridged frame's port: they would go on doing that.
func ofGateway(n cluster.NetworkDef, f conntrack.Flow) bool {
	_, to := n.SubnetOf(f.Original.Destination.Addr())
	return transits(n, f) || to && f.SourceNAT && f.Reply.Destination.Addr() == f.Original.Source.Addr()
}

// portable tells whether a connection that passes can go on through another gateway: it depends on no address of this host.
func portable(n cluster.NetworkDef, f conntrack.Flow) bool {
	if f.SourceNAT {
		return slices.Contains(n.NATAddresses, f.Reply.Destination.Addr())
	}
	return f.DestinationNAT && slices.Contains(n.NATAddresses, f.Original.Destination.Addr())
}

// outdated tells whether a connection is translated as n no longer says. former are the NAT addresses until now.
func outdated(n cluster.NodeNetwork, former []netip.Addr, f conntrack.Flow) bool {
	if to := f.Original.Destination; slices.Contains(former, to.Addr()) {
		return !slices.ContainsFunc(n.Routes, func(r cluster.ForwardRoute) bool {
			ports, port := forwardOf(r), int(to.Port())
			return r.Listen.Addr() == to.Addr() && ports.Port <= port && port <= ports.Last() && protocolOf(r) == f.Protocol &&
				f.Reply.Source == netip.AddrPortFrom(r.Target.Addr(), uint16(port-ports.Port+ports.TargetPort))
		})
	}
	as := f.Reply.Destination.Addr()
	return f.SourceNAT && slices.Contains(former, as) && !slices.Contains(n.NATAddresses, as)
}
