package hostnet

import (
	"context"
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/secgroup"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// hostEnds lists the names that the host's ends of a container's interfaces can have.
func hostEnds(ctid string) []string {
	names := []string{network.HostName(ctid)}
	for number := 1; number < cluster.MaxInterfaces; number++ {
		names = append(names, fmt.Sprint(names[0], ".", number))
	}
	return names
}

// Filter puts a container's security groups in force, with what its interfaces cannot do without. Those that are made under the returned
// context get them too, before they are ports.
func (h *Links) Filter(ctx context.Context, c cluster.Container) (context.Context, error) {
	want := secgroup.Want{Groups: c.Spec.Net.SecurityGroups}
	if c.Spec.Net.UsesDHCP() {
		want.Always = []string{"in udp 68 from 0.0.0.0/0", "out udp 67 to 0.0.0.0/0", "in udp 546 from fe80::/10", "out udp 547 to ff02::1:2"}
	}
	for _, name := range c.Spec.Net.Needs() {
		n := h.Network(name)
		if !n.ServesDNS() {
			continue
		}
		for _, s := range n.Subnets {
			want.Always = append(want.Always, "out udp 53 to "+s.Gateway.String(), "out tcp 53 to "+s.Gateway.String())
		}
	}
	return h.Filters.Attaching(ctx, c.CTID), h.Filters.Set(ctx, c.CTID, want)
}

// Attach is [network.Interfaces.Attach] for a container whose ports may open.
func (h *Links) Attach(ctx context.Context, c cluster.Container, n network.Interfaces, pid int, setup func() error) error {
	ctx, err := h.Filter(ctx, c)
	if err != nil {
		return err
	}
	return n.Attach(ctx, pid, setup)
}
