package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/network"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// path is a way from a namespace to an address in another.
type path struct {
	from, to network.Namespace
	ip       netip.Addr
}

var directions = []string{"in", "out"}

// measure returns the bits per second of one TCP stream, in or out as its far end sees it, after a warm-up.
func (p path) measure(ctx context.Context, direction string, warmUp, length time.Duration) (float64, error) {
	sender, receiver, err := network.Pair(ctx, p.from, p.to, p.ip)
	if err != nil {
		return 0, err
	}
	defer sender.Close()
	defer receiver.Close()
	if direction == "out" {
		sender, receiver = receiver, sender
	}
	go func() {
		for block := make([]byte, 128<<10); ; {
			if _, err := sender.Write(block); err != nil {
				return
			}
		}
	}()
	if err := receiver.SetReadDeadline(time.Now().Add(warmUp + length + time.Minute)); err != nil {
		return 0, err
	}
	block, speed := make([]byte, 128<<10), 0.0
	for _, d := range []time.Duration{warmUp, length} {
		begin, bytes := time.Now(), 0
		for time.Since(begin) < d {
			n, err := receiver.Read(block)
			if err != nil {
				return 0, err
			}
			bytes += n
		}
		speed = float64(8*bytes) / time.Since(begin).Seconds()
	}
	return speed, nil
}

func (b bench) pathTo(ctx context.Context, from, driver string) (path, error) {
	ns, err := b.GuestNet(ctx, b.guests[driver].CTID)
	return path{b.HostNet(from), ns, b.guests[driver].Addresses[0]}, err
}

// barePair joins n1 to a new namespace by nothing but a veth pair, and a bridge if asked. It lasts until ctx ends.
func (b bench) barePair(ctx context.Context, bridged bool) (path, error) {
	name, subnet := "bare", "10.60.0."
	if bridged {
		name, subnet = "bareport", "10.60.1."
	}
	p := path{from: b.HostNet("n1"), ip: netip.MustParseAddr(subnet + "2")}
	var ns netns.NsHandle
	if err := p.from.Do(func() (err error) { ns, err = netns.New(); return err }); err != nil {
		return p, err
	}
	context.AfterFunc(ctx, func() { ns.Close() })
	p.to = network.Namespace(fmt.Sprintf("/proc/self/fd/%d", ns))
	configure := func(device, address string) error {
		l, err := netlink.LinkByName(device)
		if err != nil {
			return err
		}
		a, err := netlink.ParseAddr(address)
		return errors.Join(err, netlink.AddrAdd(l, a), netlink.LinkSetUp(l))
	}
	err := p.from.Do(func() error {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = name
		veth := &netlink.Veth{LinkAttrs: attrs, PeerName: name, PeerNamespace: netlink.NsFd(ns)}
		if !bridged {
			return errors.Join(netlink.LinkAdd(veth), configure(name, subnet+"1/30"))
		}
		attrs.Name = "barebridge"
		br := &netlink.Bridge{LinkAttrs: attrs, MulticastSnooping: new(false)}
		return errors.Join(netlink.LinkAdd(veth), netlink.LinkAdd(br), netlink.LinkSetMaster(veth, br), netlink.LinkSetUp(veth), configure(br.Name, subnet+"1/30"))
	})
	return p, errors.Join(err, p.to.Do(func() error { return configure(name, subnet+"2/30") }))
}

// throughput measures between n1 and its containers. Each round has all paths, beginning with another one, and yields a ratio.
func (b bench) throughput(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	names, paths := []string{"veth", "veth+br", "bridged", "routed"}, make([]path, 4) // veth+br shows what the kernel's bridge costs
	for i, name := range names {
		if i < 2 {
			paths[i], err = b.barePair(ctx, i == 1)
		} else {
			paths[i], err = b.pathTo(ctx, "n1", name)
		}
		if err != nil {
			return err
		}
	}
	fmt.Printf("%-8s  %-9s  %7s  %7s  goal: at least %g\n", "PATH", "DIRECTION", "GBIT/S", "OF VETH", throughputGoal)
	for _, direction := range directions {
		rounds := make([][4]float64, 10*b.rounds) // single ratios scatter by far more than the goal allows
		for r := range rounds {
			for turn := range paths {
				i := (r + turn) % len(paths)
				if rounds[r][i], err = paths[i].measure(ctx, direction, 20*time.Millisecond, 100*time.Millisecond); err != nil {
					return fmt.Errorf("%s: %w", names[i], err)
				}
			}
		}
		for i, name := range names {
			speed := stats.Median(stats.Column(rounds, func(r [4]float64) float64 { return r[i] }))
			ratio := stats.Median(stats.Column(rounds, func(r [4]float64) float64 { return r[i] / r[0] }))
			fmt.Printf("%-8s  %-9s  %7.1f  %7.2f  %s\n", name, direction, speed/1e9, ratio, verdict(ratio >= throughputGoal))
		}
	}
	return nil
}

// rates measures the payload between the client and containers with a limit.
func (b bench) rates(ctx context.Context) error {
	fmt.Printf("%-8s  %-8s  %-9s  %7s  %8s  goal: within %g %%\n", "DRIVER", "LIMIT", "DIRECTION", "MBIT/S", "OF LIMIT", 100*rateGoal)
	for i, driver := range network.Drivers {
		limit := []uint64{500e6, 100e6, 10e6}[i]
		p, err := b.pathTo(ctx, lab.ClientHost, driver)
		if err != nil {
			return err
		}
		if _, err := b.Must(ctx, "set", driver, "--rate", cluster.FormatRate(limit)); err != nil {
			return err
		}
		for _, direction := range directions {
			speed, err := p.measure(ctx, direction, time.Second, 3*time.Second)
			if err != nil {
				return fmt.Errorf("%s: %w", driver, err)
			}
			ratio := speed / float64(limit)
			fmt.Printf("%-8s  %-8s  %-9s  %7.1f  %8.2f  %s\n", driver, cluster.FormatRate(limit), direction, speed/1e6, ratio, verdict(math.Abs(ratio-1) <= rateGoal))
		}
		if _, err := b.Must(ctx, "set", driver, "--rate", "none"); err != nil {
			return err
		}
	}
	return nil
}
