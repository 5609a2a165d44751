// Package hostnet is a host's side of its containers' networks: [Links] are the interfaces of each, and [Service] keeps the networks,
// filters and gateways that the masters order.
package hostnet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/vishvananda/netlink"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
	"github.com/vzcluster/vzcluster/pkg/node/internal/secgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/network"
)

// Links knows which interfaces the host's containers have.
type Links struct {
	cfg      hostconfig.Config
	networks network.Host
	Filters  *secgroup.Filters
}

// NewLinks changes nothing on the host.
func NewLinks(cfg hostconfig.Config) *Links {
	h := &Links{cfg: cfg, Filters: secgroup.New(filepath.Join(cfg.RunDir, "groups"), hostEnds)}
	h.networks.Bridge, h.networks.Gateway, h.networks.Firewall = cfg.Bridge, cfg.Gateway, cfg.Firewall
	return h
}

// Network returns one of the host's networks, or the zero value.
func (h *Links) Network(name string) cluster.NetworkDef {
	all, _ := h.networks.Defined()
	if i := slices.IndexFunc(all, func(n cluster.NodeNetwork) bool { return n.Name == name }); i >= 0 {
		return all[i].NetworkDef
	}
	return cluster.NetworkDef{}
}

// File records the interfaces of a running container.
func (h *Links) File(ctid string) string {
	return filepath.Join(h.cfg.RunDir, "net", ctid+".json")
}

// Attached lists the containers that have an attachment file.
func (h *Links) Attached() (ctids []string) {
	entries, _ := os.ReadDir(filepath.Dir(h.File(""))) // made with the first one
	for _, e := range entries {
		if ctid, ok := strings.CutSuffix(e.Name(), ".json"); ok && sys.IsCTID(ctid) {
			ctids = append(ctids, ctid)
		}
	}
	return ctids
}

// Plan records the interfaces that a container is about to get.
func (h *Links) Plan(c cluster.Container) error {
	n, err := h.networks.Interfaces(c.CTID, c.Spec.Net)
	if err != nil {
		return err
	}
	return network.Attachment{Spec: c.Spec.Net, Interfaces: n}.Save(h.File(c.CTID))
}

// Of returns the container's interfaces, ok false if it has none.
func (h *Links) Of(c cluster.Container) (n network.Interfaces, ok bool) {
	a := h.inForce(c)
	return a.Interfaces, len(a.Interfaces) > 0
}

func (h *Links) inForce(c cluster.Container) network.Attachment {
	a, err := network.LoadAttachment(h.File(c.CTID))
	if err != nil { // an older agent has started it, so it is on a bridge of the node, which cannot fail to be found
		a.Spec = c.Spec.Net
		a.Interfaces, _ = h.networks.Interfaces(c.CTID, c.Spec.Net)
	}
	return a
}

// ByCTID is [Links.Of] for a caller without the record.
func (h *Links) ByCTID(ctid string) network.Interfaces {
	if a, err := network.LoadAttachment(h.File(ctid)); err == nil {
		return a.Interfaces
	}
	return network.Interfaces{{Host: network.HostName(ctid)}}
}

// Detach removes a container's interfaces.
func (h *Links) Detach(ctid string) error {
	if err := h.ByCTID(ctid).Detach(); err != nil {
		return err
	}
	return errors.Join(h.Filters.Remove(ctid), sys.RemoveIfThere(h.File(ctid)))
}

// sameInterfaces compares all but the DNS parameters.
func sameInterfaces(a, b cluster.Network) bool {
	a.Nameserver, a.Search, b.Nameserver, b.Search = nil, nil, nil, nil
	return reflect.DeepEqual(a, b)
}

// CheckBridges tells whether a container could get its interfaces here.
func (h *Links) CheckBridges(c cluster.Container) error {
	all, err := h.networks.Interfaces(c.CTID, c.Spec.Net)
	if err != nil {
		return err
	}
	for _, c := range all {
		l, err := netlink.LinkByName(c.Bridge)
		if err != nil {
			return fmt.Errorf("bridge %s: %w", c.Bridge, err)
		}
		if l.Type() != "bridge" {
			return fmt.Errorf("%s is a %s, not a bridge", c.Bridge, l.Type())
		}
	}
	return nil
}

// Announce tells the network where the container is.
func Announce(ctx context.Context, n network.Interfaces) error {
	ctx = context.WithoutCancel(ctx)
	return failpoint.Do(ctx, failpoint.HostAnnounce, func() error { return n.Announce(ctx) })
}

// CheckInForce refuses a running container whose interfaces are not those that a restore would make.
func (h *Links) CheckInForce(c cluster.Container) error {
	a := h.inForce(c)
	switch {
	case len(a.Interfaces) == 0 && len(c.Spec.Net.Addresses) > 0:
		return errors.New("its network has no fixed MAC address")
	case len(a.Interfaces) == 0:
		return nil
	case !sameInterfaces(a.Spec, c.Spec.Net):
		return cmp.Or(a.Interfaces.Check(), errors.New("the last change of its network parameters is not in force"))
	}
	return a.Interfaces.Check()
}

// Update brings the interfaces of the running container with process pid from old to c.
func (h *Links) Update(ctx context.Context, old, c cluster.Container, pid int) error {
	a := h.inForce(old)
	ctx, err := h.Filter(ctx, c) // also to take back a change that has failed
	if err != nil || sameInterfaces(a.Spec, c.Spec.Net) {
		return err
	}
	want, err := h.networks.Interfaces(c.CTID, c.Spec.Net)
	if err != nil {
		return err
	}
	if a.Interfaces, err = a.Interfaces.Update(ctx, want, pid); err == nil {
		a.Spec = c.Spec.Net
	} else {
		a.Spec = cluster.Network{} // some of either: the next change compares the interfaces
	}
	return errors.Join(err, a.Save(h.File(c.CTID)))
}
