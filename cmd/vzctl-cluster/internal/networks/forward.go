package networks

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func networkForwardCommand(a *app.Invocation) *cobra.Command {
	return app.Parent("forward", "publish containers' ports on a network's NAT address",
		forwardAddCommand(a), forwardListCommand(a), forwardRemoveCommand(a))
}

// parseForward checks a protocol and two ports or ranges. The target of a range may be its first port alone.
func parseForward(protocol, ports, target string) (f cluster.Forward, err error) {
	f.Protocol = protocol
	if f.Port, f.LastPort, err = cluster.ParsePorts(ports); err != nil {
		return f, specflags.Usage(err)
	}
	var last int
	if f.TargetPort, last, err = cluster.ParsePorts(target); err == nil && last != 0 && last-f.TargetPort != f.Last()-f.Port {
		err = &cluster.InvalidError{What: "port", Got: target, Why: "not as many ports as " + ports, Do: "give only the first"}
	}
	return f, specflags.Usage(cmp.Or(err, f.Validate()))
}

func portOf(network string, f cluster.Forward) client.Port {
	return client.Port{Network: network, Protocol: f.Protocol, Number: uint16(f.Port), Last: uint16(f.LastPort)}
}

func warnUnconfirmed(a *app.Invocation, network, warning string) {
	if warning != "" {
		a.Warn("network %s: %s", network, warning)
	}
}

func forwardAddCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var protocol string
	cmd := &cobra.Command{
		Use:   "add NETWORK PORT CONTAINER[:PORT] [--protocol tcp|udp]",
		Short: "forward a port of the NAT address to a container",
		Long: `forward a port of the network's NAT address to a container in it, by default to the same port. The forward follows the container
through migrations and changes of its address, and goes away with it. PORT may be a range FIRST-LAST, which leads to as many ports.`,
		Example: "  vzctl-cluster network forward add back 443 web\n  vzctl-cluster network forward add back 5353 dns:53 --protocol udp\n  vzctl-cluster network forward add back 10000-10999 voip --protocol udp",
		Args:    app.Operands("NETWORK", "PORT", "CONTAINER"),
		RunE: func(cmd *cobra.Command, args []string) error {
			container, target, given := strings.Cut(args[2], ":")
			if !given {
				target = args[1]
			}
			f, err := parseForward(protocol, args[1], target)
			if err != nil {
				return err
			}
			d, warning, err := a.API().AddForward(o.Keyed(cmd.Context()), portOf(args[0], f), container, uint16(f.TargetPort))
			warnUnconfirmed(a, args[0], warning)
			return a.Report(err, o.Doc(d), "%s %s is forwarded to port %s of %s", d.Protocol, strings.Join(listen(d), " and "), d.TargetPorts(), app.Title(d.CTID, d.Name))
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	cmd.Flags().StringVar(&protocol, "protocol", "tcp", "the `PROTOCOL`: tcp or udp")
	return o.Command(cmd)
}

func forwardRemoveCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var protocol string
	cmd := &cobra.Command{
		Use:   "remove NETWORK PORT [--protocol tcp|udp]",
		Short: "stop forwarding a port or a range; its connections end",
		RunE: func(cmd *cobra.Command, args []string) error {
			f, err := parseForward(protocol, args[1], args[1])
			if err != nil {
				return err
			}
			warning, err := a.API().RemoveForward(o.Keyed(cmd.Context()), portOf(args[0], f))
			warnUnconfirmed(a, args[0], warning)
			return a.Report(err, map[string]any{"network": args[0], "protocol": f.Protocol, "port": f.Port, "op": o.Key()},
				"network %s no longer forwards port %s", args[0], f.Label())
		},
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	cmd.Flags().StringVar(&protocol, "protocol", "tcp", "the `PROTOCOL`: tcp or udp")
	return o.Command(cmd)
}

func forwardListCommand(a *app.Invocation) *cobra.Command {
	cmd := &cobra.Command{
		Use:               "list [NETWORK]",
		Short:             "list the forwarded ports",
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	type d = cluster.ForwardStatus
	columns := []cli.Column[d]{
		{Name: "network", Title: "NETWORK", Help: "the network", Value: func(r d) any { return r.Network }},
		{Name: "protocol", Title: "PROTO", Help: "tcp or udp", Value: func(r d) any { return r.Protocol }},
		{Name: "port", Title: "PORT", Help: "the published port; of a range the first", Right: true, Value: func(r d) any { return r.Port },
			Text: func(r d) string { return r.Ports() }},
		{Name: "listen", Title: "LISTEN", Help: "the NAT addresses with that port", Value: func(r d) any { return app.Joined(listen(r)) }},
		{Name: "ctid", Title: "CTID", Help: "the container", Right: true, Value: func(r d) any { return r.CTID }},
		{Name: "name", Title: "NAME", Help: "its name", Value: func(r d) any { return r.Name }},
		{Name: "target", Title: "TARGET", Help: "its addresses with its port; none while it has no address in the network", Value: func(r d) any {
			return app.Joined(app.Texts(r.Routes, func(to cluster.ForwardRoute) string { return withPorts(to.Target, r.TargetPorts()) }))
		}},
	}
	return app.Listing(a, cmd, columns, "network,protocol,listen,ctid,name,target",
		func(ctx context.Context, args []string, _ *app.ListFlags) ([]cluster.ForwardStatus, error) {
			return a.API().Forwards(ctx, cmp.Or(args...))
		})
}

// listen lists the addresses with the port; only the port while the forward leads nowhere.
func listen(d cluster.ForwardStatus) (all []string) {
	for _, r := range d.Routes {
		all = append(all, withPorts(r.Listen, d.Ports()))
	}
	if len(all) == 0 {
		return []string{":" + d.Ports()}
	}
	return all
}

// withPorts puts ports in the place of an address's own.
func withPorts(a netip.AddrPort, ports string) string {
	return net.JoinHostPort(a.Addr().String(), ports)
}
