package sandbox

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestnames"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestnet"
)

// guestConfig is what the guest's network managers and its cloud-init are told.
type guestConfig struct{ base }

// reloadLimit is how long a guest's managers may take to read their files again.
const reloadLimit = 15 * time.Second

func (guestConfig) check(_ context.Context, b *Box, root string) error {
	return guestnet.CheckSeed(root, b.IDBase, b.Spec.UserData)
}

func (r guestConfig) attach(_ context.Context, b *Box) error {
	if b.Mode != Boot {
		return nil
	}
	if err := r.names.Update(r.MountPoint(b.CTID), b.Container, b.Container); err != nil { // a network's --dns may have changed
		b.warn("it may keep its former host name, addresses or name servers in /etc: " + err.Error())
	}
	if _, err := guestnet.Configure(b.rootInside(), b.IDBase, r.plan(b)); err != nil { // a full disk must not keep it from starting
		r.log.Warn("the guest's network managers may take its addresses away", "ctid", b.CTID, "err", err)
		b.warn("its network managers may take its addresses away: " + err.Error())
	}
	if err := guestnet.Seed(b.rootInside(), b.IDBase, guestnames.Hostname(b.Container), b.Spec.UserData); err != nil {
		if b.Spec.UserData != "" {
			return fmt.Errorf("--user-data: %w", err)
		}
		b.warn("its cloud-init may still find earlier user data: " + err.Error())
	}
	return nil
}

func (r guestConfig) update(ctx context.Context, b *Box, old cluster.Container) error {
	return managers.update(b, old, func() error { return r.reconfigure(ctx, b) })
}

func (guestConfig) blockers(b *Box, _ *carry.Guest) ([]cluster.Blocker, error) {
	return managers.blockers(b)
}

func (r guestConfig) reconfigure(ctx context.Context, b *Box) error {
	reloads, err := guestnet.Configure(b.rootInside(), b.IDBase, r.plan(b))
	if err != nil || reloads == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, reloadLimit)
	defer cancel()
	reload := node.ExecSpec{Argv: []string{"/bin/sh", "-c", strings.Join(reloads, "\n")}, Stdout: io.Discard, Stderr: io.Discard}
	if code, err := r.Exec(ctx, b.CTID, reload); err != nil || code != 0 { // whatever is lost by that is reported as missing
		r.log.Warn("the guest's network managers have not read the change", "ctid", b.CTID, "code", code, "err", err)
	}
	return r.net.ByCTID(b.CTID).Complete(b.Init) // a manager that lets go of an interface may flush it
}

// rootInside is the container's root with all its mounts.
func (b *Box) rootInside() string { return fmt.Sprintf("/proc/%d/root", b.Init) }

func (r guestConfig) plan(b *Box) guestnet.Plan {
	n := b.Spec.Net
	p := guestnet.Plan{Servers: n.Nameserver, Search: n.Search, Systemd: b.systemd}
	all, _ := r.net.Of(b.Container)
	for _, c := range all {
		l := guestnet.Link{Name: c.GuestName(), Routed: c.Driver == cluster.DriverRouted, DHCP: c.DHCP}
		for _, text := range c.Addresses {
			if a, err := netip.ParsePrefix(text); err == nil {
				l.Addresses = append(l.Addresses, a)
			}
		}
		for _, route := range c.AllRoutes() {
			l.Routes = append(l.Routes, guestnet.Route(route))
		}
		if l.DHCP || l.Addresses != nil {
			p.Links = append(p.Links, l)
		}
	}
	if servers, search := r.names.FromNetworks(n); servers != nil {
		p.Servers, p.Search, p.Inherited, p.InheritedSearch = servers, append(search, n.Search...), true, search != nil
	} else if len(p.Servers) == 0 && len(n.Addresses) > 0 && !n.UsesDHCP() {
		p.Servers, p.Inherited = r.cfg.Nameservers, true
	}
	return p
}

// Names is the writer of the guests' name files.
func (h *Host) Names() guestnames.Writer { return h.names }
