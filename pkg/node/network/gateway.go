package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os/exec"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/conntrack"
)

// Gateways makes this host the gateway of overlays. Calls about one network must not overlap. The zero value is ready.
type Gateways struct {
	gates sync.Map // by network ID: the [gate] that is on its devices

	mu    sync.Mutex // held while nft runs
	rules map[uint64]ruleset
}

// CheckGateway tells why this host cannot be the gateway of a network.
func CheckGateway(n cluster.NetworkDef) error {
	if _, err := exec.LookPath("nft"); err != nil && n.NAT {
		return errors.New("NAT needs the program nft; install nftables")
	}
	_, err := lansOf(n)
	return err
}

func lansOf(n cluster.NetworkDef) (lans map[netip.Addr]lan, err error) {
	lans = map[netip.Addr]lan{}
	for _, nat := range n.NATAddresses {
		if lans[nat], err = lanOf(nat); err != nil {
			return nil, err
		}
	}
	return lans, nil
}

// Serve sets a gateway up or repairs it, and announces its addresses. It answers until a time on the boot clock. If the host was not
// the gateway before, it first takes over the connections that [Gateways.Resign] has returned elsewhere; lost tells why some are missing.
func (g *Gateways) Serve(h *Host, n cluster.NodeNetwork, until time.Duration, connections [][]byte) (lost, err error) {
	br, err := netlink.LinkByName(deviceName(bridgePrefix, n.ID))
	if notFound(err) {
		if _, _, err = h.find(n.Name, ""); err == nil {
			br, err = netlink.LinkByName(deviceName(bridgePrefix, n.ID))
		}
	}
	if err != nil {
		return nil, err
	}
	lans, err := lansOf(n.NetworkDef)
	had, unlisted := gatewayAddresses(br)
	former, unknown := claimed(br)
	if err := cmp.Or(err, unlisted, unknown); err != nil {
		return nil, err
	}
	for _, nat := range former {
		if _, keep := lans[nat]; !keep { // while the gate still knows it
			if err := disclaim(br, nat); err != nil {
				return nil, err
			}
		}
	}
	begins := len(had) == 0
	first := until
	if begins { // a packet that passed before the connections are in place would be translated anew
		first = 0
	}
	if err := g.fence(n, br, lans, first); err != nil {
		return nil, err
	}
	changed, err := g.setRules(n, lans)
	if err != nil {
		return nil, err
	}
	if begins && n.NAT {
		lost = takeConnections(n.NetworkDef, connections)
	} else if begins {
		lost = forgetTransit(n.NetworkDef)
	} else if changed && len(former) > 0 {
		if _, err := dropConnections(func(f conntrack.Flow) bool { return outdated(n, former, f) }); err != nil {
			return nil, err
		}
	}
	h.mu.Lock() // a sync hides the host from a bridge without addresses
	err = addGatewayAddresses(n, br)
	h.mu.Unlock()
	for nat, l := range lans {
		if err == nil {
			err = l.claim(br, nat)
		}
	}
	if err == nil {
		err = g.Renew(n.ID, until)
	}
	if err == nil {
		announceGateway(n, br, lans)
	}
	return lost, err
}

// Renew moves the end of a gateway that [Gateways.Serve] has set up. It waits for nothing.
func (g *Gateways) Renew(id uint64, until time.Duration) error {
	one, ok := g.gates.Load(id)
	if !ok {
		return errors.New("the gateway is not set up")
	}
	return one.(gate).openUntil(until)
}

// fence puts the network's gate on all devices by which the gateway can be heard, in place of that of an earlier agent.
func (g *Gateways) fence(n cluster.NodeNetwork, br netlink.Link, lans map[netip.Addr]lan, until time.Duration) (err error) {
	known, _ := g.gates.Load(n.ID)
	one, ok := known.(gate)
	if !ok {
		if one, err = newGate(); err != nil {
			return err
		}
		g.gates.Store(n.ID, one)
	}
	if err := cmp.Or(one.openUntil(until), one.onBridge(br, n.NATAddresses)); err != nil {
		return err
	}
	devices := map[int]bool{}
	for _, l := range lans {
		devices[l.device.Attrs().Index] = true
		if err := one.onLAN(l.device, n.ID, n.NATAddresses); err != nil {
			return err
		}
	}
	return removeLANGates(n.ID, devices)
}

func (g *Gateways) setRules(n cluster.NodeNetwork, lans map[netip.Addr]lan) (changed bool, err error) {
	if !n.NAT && !n.ServesDNS() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.rules, n.ID)
		return false, removeRules(n.ID)
	}
	names := map[netip.Addr]string{}
	for nat, l := range lans {
		names[nat] = l.device.Attrs().Name
	}
	want := natRules(n, names)
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.rules[n.ID] == want {
		return false, want.repair()
	}
	if err := nft(want.script); err != nil {
		return false, err
	}
	if g.rules == nil {
		g.rules = map[uint64]ruleset{}
	}
	g.rules[n.ID] = want
	return true, nil
}

// KeepRules puts the gateways' rules back as soon as something else has removed them, until ctx ends.
func (g *Gateways) KeepRules(ctx context.Context) error {
	const pause = 20 * time.Millisecond // one change is many events
	news := make(chan struct{}, 1)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer close(news)
	wg.Go(func() {
		for range news {
			g.mu.Lock()
			for _, r := range g.rules {
				_ = r.repair() // the next Serve reports it
			}
			g.mu.Unlock()
			time.Sleep(pause)
		}
	})
	return watchRuleset(ctx, func() {
		wait.TrySend(news, struct{}{})
	})
}

// forgetTransit is for a gateway without NAT: what it tracks of the network may be from an earlier turn.
func forgetTransit(n cluster.NetworkDef) error {
	var subnets []netip.Prefix
	for _, s := range n.Subnets {
		subnets = append(subnets, s.Prefix)
	}
	return conntrack.Forget(subnets)
}

// takeConnections replaces what the host tracks of a network: that is from an earlier turn as its gateway, or from bridged frames.
func takeConnections(n cluster.NetworkDef, connections [][]byte) error {
	_, err := dropConnections(func(f conntrack.Flow) bool { return ofGateway(n, f) })
	if len(connections) == 0 {
		return nil
	}
	return errors.Join(err, conntrack.With(func(t conntrack.Table) (err error) {
		failed := 0
		for _, e := range connections {
			if f := conntrack.Entry(e).Flow(); !transits(n, f) || !portable(n, f) {
				continue
			}
			if failure := t.Replace(e); failure != nil {
				failed, err = failed+1, failure
			}
		}
		if err != nil {
			return fmt.Errorf("%d of %d entries were refused: %w", failed, len(connections), err)
		}
		return nil
	}))
}

func dropConnections(match func(conntrack.Flow) bool) (dropped []conntrack.Entry, err error) {
	err = conntrack.With(func(t conntrack.Table) error {
		dropped, err = t.List(match)
		return cmp.Or(err, t.Delete(dropped...))
	})
	return dropped, err
}

func addGatewayAddresses(n cluster.NodeNetwork, br netlink.Link) error {
	name := br.Attrs().Name
	err := errors.Join(sysctl("ipv6/conf", name, "accept_ra", "0"), sysctl("ipv6/conf", name, "accept_dad", "0"), sysctl("ipv6/conf", name, "disable_ipv6", "0"),
		setFilter(br, netlink.HANDLE_MIN_INGRESS, nil))
	if err != nil {
		return err
	}
	for _, s := range n.Subnets {
		p := netip.PrefixFrom(s.Gateway, s.Prefix.Bits())
		if err := cmp.Or(netlink.AddrReplace(br, &netlink.Addr{IPNet: ipNet(p), Flags: unix.IFA_F_NODAD}), enableForwarding(p.Addr().Is6())); err != nil {
			return fmt.Errorf("gateway %s: %w", p, err)
		}
	}
	return nil
}

// announceGateway tells those who know a former gateway's MAC address. It does so once: a repetition might come after the role has left.
// Frames can be lost, and are refused while the gate is closed; the next Serve announces again.
func announceGateway(n cluster.NodeNetwork, br netlink.Link, lans map[netip.Addr]lan) {
	once, cancel := context.WithCancel(context.Background())
	cancel()
	announce := func(l netlink.Link, ip netip.Addr) {
		_ = Announce(once, Config{Bridge: l.Attrs().Name, MAC: l.Attrs().HardwareAddr.String(), router: true, Addresses: []string{netip.PrefixFrom(ip, ip.BitLen()).String()}})
	}
	for nat, l := range lans {
		announce(l.device, nat)
	}
	for _, s := range n.Subnets {
		announce(br, s.Gateway)
	}
}

// Resign takes a gateway down, also one that an earlier agent has left. Without an error the host is silent for good. It returns the
// connections that another gateway can continue; nil if the host was none, or cannot list them.
func (g *Gateways) Resign(h *Host, n cluster.NetworkDef) (connections [][]byte, err error) {
	if one, ok := g.gates.LoadAndDelete(n.ID); ok {
		_ = errors.Join(one.(gate).openUntil(0), one.(gate).deadline.Close()) // only to be quick; what follows silences it too
	}
	g.mu.Lock()
	delete(g.rules, n.ID)
	g.mu.Unlock()
	br, err := netlink.LinkByName(deviceName(bridgePrefix, n.ID))
	if notFound(err) {
		return nil, cmp.Or(removeLANGates(n.ID, nil), removeRules(n.ID))
	} else if err != nil {
		return nil, err
	}
	had, _ := gatewayAddresses(br) // silenceGateway fails likewise
	h.mu.Lock()
	err = silenceGateway(n.ID, br)
	h.mu.Unlock()
	if err != nil {
		return nil, err
	}
	if len(had) > 0 && n.NAT {
		if dropped, err := dropConnections(func(f conntrack.Flow) bool { return ofGateway(n, f) }); err == nil {
			connections = [][]byte{}
			for _, e := range dropped {
				if f := e.Flow(); transits(n, f) && portable(n, f) {
					connections = append(connections, e)
				}
			}
		}
	}
	return connections, removeRules(n.ID)
}

// resignGateway is [Gateways.Resign] for a network that is gone.
func resignGateway(id uint64, br netlink.Link) error {
	if had, err := gatewayAddresses(br); len(had) == 0 {
		return err
	}
	return cmp.Or(silenceGateway(id, br), removeRules(id))
}

// silenceGateway takes the addresses from the host, and then the gates.
func silenceGateway(id uint64, br netlink.Link) error {
	had, err := gatewayAddresses(br)
	nats, unknown := claimed(br)
	err = errors.Join(err, unknown, setFilter(br, netlink.HANDLE_MIN_INGRESS, dropAll))
	for _, nat := range nats {
		err = errors.Join(err, disclaim(br, nat))
	}
	for _, a := range had {
		err = errors.Join(err, netlink.AddrDel(br, &a))
	}
	if err != nil {
		return err
	}
	return errors.Join(hideHost(br), removeLANGates(id, nil),
		deleteFilter(br, netlink.HANDLE_MIN_INGRESS, priorityFilter, handleGate), deleteFilter(br, netlink.HANDLE_MIN_EGRESS, priorityFilter, handleGate))
}

func removeRules(id uint64) error {
	if n, _ := countRules(id); n == 0 { // also without nftables
		return nil
	}
	return nft(removeTable(id))
}

func gatewayAddresses(br netlink.Link) ([]netlink.Addr, error) {
	all, err := redump(func() ([]netlink.Addr, error) { return netlink.AddrList(br, netlink.FAMILY_ALL) })
	return slices.DeleteFunc(all, func(a netlink.Addr) bool { return a.Scope != unix.RT_SCOPE_UNIVERSE }), err
}

// CountConnections tells how many open connections through this gateway would survive a handover, and how many would not.
func CountConnections(n cluster.NetworkDef) (kept, broken int, err error) {
	if !n.NAT {
		return 0, 0, nil
	}
	err = conntrack.With(func(t conntrack.Table) error {
		_, err := t.List(func(f conntrack.Flow) bool {
			switch {
			case !f.Open || !transits(n, f):
			case portable(n, f):
				kept++
			case f.SourceNAT:
				broken++
			}
			return false
		})
		return err
	})
	return kept, broken, err
}

// ProbeNATAddresses returns the MAC address of whoever answers on the LAN for each of a network's NAT addresses.
func (h *Host) ProbeNATAddresses(ctx context.Context, n cluster.NetworkDef) (map[string]string, error) {
	lans, err := lansOf(n)
	all := map[string]string{}
	for nat, l := range lans {
		answered, failure := h.Probe(ctx, cluster.AddressProbe{Bridge: l.device.Attrs().Name, Addresses: []netip.Addr{nat}})
		maps.Copy(all, answered)
		err = errors.Join(err, failure)
	}
	return all, err
}
