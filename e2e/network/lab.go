// Package network tests the network drivers on real hosts, and has the lab that their benchmark shares.
//
// The lab's LAN gets IPv6. Each driver has a network of its name, with both families. The client is on the LAN, and reaches the
// overlay through its gateway, n3. That node is cordoned, so containers move between n1 and n2.
package network

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/vishvananda/netns"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/workload"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// Drivers are also the names of the lab's networks.
var Drivers = []string{"bridged", "routed", "vxlan"}

// The client's addresses.
const (
	Client4 = "10.77.0.5"
	Client6 = "fd77::5"
)

// Lab is a cluster of three nodes with a network of each driver.
type Lab struct{ *harness.Cluster }

// Up builds the lab. The caller closes it.
func Up(ctx context.Context, cfg lab.Config) (Lab, error) {
	cfg.Nodes, cfg.Ephemeral = 3, true
	c, err := harness.Up(ctx, cfg)
	if err != nil {
		return Lab{}, err
	}
	l := Lab{c}
	if err := l.prepare(ctx); err != nil {
		return l, errors.Join(err, c.Close(true))
	}
	return l, nil
}

func (l Lab) prepare(ctx context.Context) error {
	for host, script := range map[string]string{
		"lan":          "ip addr add fd77::1/64 dev lan0",
		lab.ClientHost: "ip addr add " + Client6 + "/64 dev eth0; ip route add 10.50.0.0/24 via 10.77.0.23; ip route add fd50::/64 via fd77::23",
		"n1":           "ip addr add fd77::21/64 dev vzbr0",
		"n2":           "ip addr add fd77::22/64 dev vzbr0",
		"n3":           "ip addr add fd77::23/64 dev vzbr0",
	} {
		if _, err := l.Sh(ctx, host, script); err != nil {
			return err
		}
	}
	const lan = " --subnet 10.77.0.0/16 --subnet fd77::/64"
	for _, line := range []string{
		"network create bridged --driver bridged --gateway 10.77.0.1 --gateway fd77::1 --range 10.77.2.1-10.77.2.250 --range fd77::2:1-fd77::2:ffff" + lan,
		"network create routed --driver routed --range 10.77.3.1-10.77.3.250 --range fd77::3:1-fd77::3:ffff" + lan,
		"network create vxlan --driver vxlan --subnet 10.50.0.0/24 --subnet fd50::/64 --nat --allow-inbound yes --gateway-node n3",
		"node cordon n3",
	} {
		if r, err := l.CLI(ctx, strings.Fields(line)...); err != nil || r.Code != 0 || strings.Contains(r.Stderr, "warning") {
			return errors.Join(err, fmt.Errorf("%s: exit %d: %s", line, r.Code, r.Stderr))
		}
	}
	return l.ImportTemplates(ctx, "busybox")
}

// Sh runs a script on a host, or in the network of "lan".
func (l Lab) Sh(ctx context.Context, host, script string) (_ string, err error) {
	var out []byte
	if host == "lan" {
		out, err = l.Lab.OnLAN(ctx, "sh", "-ec", script)
	} else {
		out, err = l.Lab.Exec(ctx, host, "sh", "-ec", script)
	}
	if err != nil {
		err = fmt.Errorf("%s: %s: %w: %s", host, script, err, out)
	}
	return string(out), err
}

// Separate takes the common layer 2 from the nodes: the LAN's bridge drops frames between them, and its host routes for them.
func (l Lab) Separate(ctx context.Context) (undo func() error, err error) {
	each := func(verb string) error {
		var errs []error
		for n := 1; n <= 3; n++ {
			script := fmt.Sprintf("for n in 1 2 3; do [ $n = %d ] || ip route %s 10.77.0.2$n via %s; done", n, verb, lab.Gateway)
			_, err := l.Sh(ctx, fmt.Sprint("n", n), script)
			errs = append(errs, err)
		}
		return errors.Join(errs...)
	}
	_, err = l.Sh(ctx, "lan", "cd /proc/sys/net/ipv4/conf; echo 1 >all/forwarding; echo 0 >all/send_redirects; echo 0 >lan0/send_redirects")
	err = errors.Join(err, each("add"), l.Lab.Cut(ctx, []string{"n1"}, []string{"n2", "n3"}), l.Lab.Cut(ctx, []string{"n2"}, []string{"n3"}))
	return func() error { return errors.Join(l.Lab.Heal(ctx), each("del")) }, err
}

// Guest is a running container whose init is the workload.
type Guest struct {
	cluster.Container
	Addresses []netip.Addr // of all its interfaces
}

// Start creates and starts a guest. args are more parameters of create.
func (l Lab) Start(ctx context.Context, name, on string, args ...string) (Guest, error) {
	c, err := l.StartWork(ctx, name, on, args...)
	g := Guest{Container: c}
	for _, a := range c.Spec.Net.AllAddresses() {
		g.Addresses = append(g.Addresses, cluster.AddrOf(a))
	}
	return g, err
}

// Connect has the client ask a workload for as long as life lasts, and waits for the first answer.
func (l Lab) Connect(ctx, life context.Context, ip netip.Addr) (*workload.Client, error) {
	c := workload.RunShared(life, func(ctx context.Context) (net.Conn, error) {
		return l.Lab.DialFrom(ctx, lab.ClientHost, net.JoinHostPort(ip.String(), workload.Port))
	})
	if err := c.Answer(ctx); err != nil {
		return nil, fmt.Errorf("%s: %w", ip, err)
	}
	return c, nil
}

// Namespace is the path of a network namespace.
type Namespace string

// Do runs f on a thread in the namespace. Sockets that it opens stay there.
func (path Namespace) Do(f func() error) error {
	return thread.Do(func() error {
		ns, err := netns.GetFromPath(string(path))
		if err == nil {
			err = errors.Join(netns.Set(ns), ns.Close())
		}
		if err == nil {
			err = f()
		}
		return err
	})
}

func (l Lab) proc(host string) string {
	hosts, _ := l.Lab.Hosts() // without them the path leads nowhere
	if i := slices.IndexFunc(hosts, func(h lab.Host) bool { return h.Name == host }); i >= 0 {
		return fmt.Sprintf("/proc/%d", hosts[i].Pid)
	}
	return "/proc/no-host-" + host
}

// HostNet is the network namespace of a host.
func (l Lab) HostNet(host string) Namespace { return Namespace(l.proc(host) + "/ns/net") }

// GuestNet is the network namespace of a running container.
func (l Lab) GuestNet(ctx context.Context, ctid string) (Namespace, error) {
	nodes, err := l.Nodes(ctx)
	for _, n := range nodes {
		if n.Live == nil {
			continue
		}
		for _, c := range n.Live.Copies {
			if c.CTID == ctid && c.State == cluster.CopyRunning {
				return Namespace(fmt.Sprintf("%s/root/proc/%d/ns/net", l.proc(n.Name), c.Pid)), nil
			}
		}
	}
	return "", errors.Join(err, fmt.Errorf("container %s runs nowhere", ctid))
}

// Pair makes a TCP connection from one namespace to an address in another, and returns both ends.
func Pair(ctx context.Context, from, to Namespace, ip netip.Addr) (dialed, accepted net.Conn, err error) {
	var listener net.Listener
	err = to.Do(func() (err error) {
		var cfg net.ListenConfig
		cfg.SetMultipathTCP(false)
		listener, err = cfg.Listen(ctx, "tcp", netip.AddrPortFrom(ip, 0).String())
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	defer listener.Close()
	err = from.Do(func() (err error) {
		dialed, err = new(net.Dialer).DialContext(ctx, "tcp", listener.Addr().String())
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	if accepted, err = listener.Accept(); err != nil {
		return nil, nil, errors.Join(err, dialed.Close())
	}
	return dialed, accepted, nil
}
