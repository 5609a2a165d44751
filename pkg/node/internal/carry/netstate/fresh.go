package netstate

import (
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// freshTunnel is the tun device of a new namespace.
const freshTunnel = "tun0"

// fresh is what a new network namespace has on this host.
type fresh struct {
	*survey
	settings map[string]settings // by the names that [link.model] returns
}

// model names the device of a new namespace with which this one is compared, or is "".
func (l link) model() string {
	switch _, ethernet := cluster.InterfaceNumber(l.Name); {
	case l.Tunnel && l.oddTunnel() == "":
		return freshTunnel
	case l.Name == "lo":
		return l.Name
	case ethernet && l.raw.Get(unix.IFLA_LINKINFO).Text(unix.IFLA_INFO_KIND) == "veth":
		return device
	}
	return ""
}

var freshCache struct {
	sync.Mutex
	*fresh
}

// freshFor returns a new namespace that has a model for each device. It is made only once, since the kernel holds up all changes of
// networks while it removes one, and again if renew is set: a module that is loaded adds tables.
func freshFor(all []link, renew bool) (_ *fresh, err error) {
	c := &freshCache
	c.Lock()
	defer c.Unlock()
	had := c.fresh != nil && c.devices[freshTunnel] != nil
	tunnel := had || slices.ContainsFunc(all, func(l link) bool { return l.model() == freshTunnel })
	if c.fresh == nil || renew || tunnel != had {
		var made *fresh
		if err := thread.Do(func() (err error) { made, err = makeFresh(tunnel); return err }); err != nil {
			return nil, fmt.Errorf("a new network namespace: %w", err)
		}
		c.fresh = made
	}
	return c.fresh, nil
}

func makeFresh(withTunnel bool) (f *fresh, err error) {
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		return nil, os.NewSyscallError("unshare", err)
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "peer"
	if err := netlink.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: device}); err != nil {
		return nil, err
	}
	g := &carry.Guest{Init: unix.Gettid(), Here: true}
	defer g.Close()
	if withTunnel {
		if err := (&tunnel{Name: freshTunnel, Index: 1}).make(g); err != nil {
			return nil, err
		}
	}
	f = &fresh{}
	if f.survey, err = takeSurvey(g, nil); err != nil {
		return nil, err
	}
	f.settings, err = readSettings(g)
	return f, err
}

// uncarried compares the container's namespace with a new one.
func uncarried(g *carry.Guest) (found []string, err error) {
	all, err := links(g)
	if err != nil {
		return nil, err
	}
	for _, renew := range []bool{false, true} {
		f, err := freshFor(all, renew)
		if err != nil {
			return nil, err
		}
		s, err := takeSurvey(g, f.survey)
		if err != nil {
			return nil, err
		}
		sameFamilies := slices.EqualFunc(s.families, f.families, func(a, b family) bool { return a.id == b.id && a.name == b.name })
		if found = s.differences(f.survey, all); len(found) == 0 && sameFamilies {
			break
		}
	}
	return found, nil
}
