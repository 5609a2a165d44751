package netstate

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// Routing is the unit for link settings, addresses, routes, nexthops, rules, address labels and static neighbours.
type Routing struct {
	Links   []link
	Objects []nlmsg.Message
	// Further are the objects that agents without [Devices] neither save nor expect in an inventory.
	Further    []nlmsg.Message
	HasFurther bool
}

// Name implements [carry.Unit].
func (*Routing) Name() string { return "routing" }

// dump returns all that the kernel lists of a kind's type.
func dump(g *carry.Guest, k kind) (all []nlmsg.Message, err error) {
	for _, query := range k.queries() {
		part, err := g.Dump(unix.NETLINK_ROUTE, k.add+2, query)
		if err != nil {
			return nil, err
		}
		all = append(all, part...)
	}
	return all, nil
}

func sharedDump(g *carry.Guest, k kind) ([]nlmsg.Message, error) {
	type key uint16
	return carry.Snapshot(g, key(k.add), func() ([]nlmsg.Message, error) { return dump(g, k) })
}

func list(g *carry.Guest, dump func(*carry.Guest, kind) ([]nlmsg.Message, error), kinds ...kind) (all []nlmsg.Message, err error) {
	toSaved, _, err := routedIndexes(g)
	if err != nil {
		return nil, err
	}
	for _, k := range kinds {
		dumped, err := dump(g, k)
		if err != nil {
			return nil, err
		}
		for _, m := range dumped {
			if m = k.reindex(m, toSaved); k.request(&m) {
				m.Type = k.add
				all = append(all, m)
			}
		}
	}
	return all, nil
}

func objects(g *carry.Guest) ([]nlmsg.Message, error) {
	type key struct{}
	return carry.Snapshot(g, key{}, func() ([]nlmsg.Message, error) { return list(g, sharedDump, kinds...) })
}

// Save implements [carry.Saver].
func (u *Routing) Save(g *carry.Guest) (err error) {
	if err := carry.Refuse(u.Detect(g)); err != nil {
		return err
	}
	if u.Links, err = links(g); err != nil {
		return err
	}
	if u.Further, err = list(g, sharedDump, furtherKinds...); err != nil {
		return err
	}
	u.HasFurther = true
	u.Objects, err = objects(g)
	if slices.ContainsFunc(u.Objects, func(m nlmsg.Message) bool { return madeInside(m, g.Container.Spec.Net) }) {
		g.Require(u, "addresses, routes and rules that were added inside")
	}
	return err
}

// madeInside tells whether an object would be missing in a network that is built from the record.
func madeInside(m nlmsg.Message, record cluster.Network) bool {
	switch m.Type {
	case unix.RTM_NEWADDR:
		addr, _ := netip.AddrFromSlice(m.Attrs.Get(unix.IFA_ADDRESS))
		recorded := func(s string) bool { p, _ := netip.ParsePrefix(s); return p.Addr() == addr }
		return m.Header[3] == unix.RT_SCOPE_UNIVERSE && !slices.ContainsFunc(record.AllAddresses(), recorded)
	case unix.RTM_NEWROUTE:
		recorded := m.Header[1] == 0 && native.Uint32(m.Header[8:]) == unix.RTNH_F_ONLINK // the agent's default route
		return m.Header[5] != unix.RTPROT_KERNEL && !recorded
	case unix.RTM_NEWRULE:
		return m.Attrs.BigEndian(unix.FRA_PROTOCOL) != unix.RTPROT_KERNEL
	}
	return m.Type == unix.RTM_NEWNEXTHOP
}

// Restore implements [carry.Restorer].
func (u *Routing) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage == carry.Restored {
		return u.restoreLateRules(g)
	}
	if stage != carry.Network {
		return nil
	}
	c, err := g.Netlink(unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	// The device gets its addresses while it is down: else the kernel adds a link-local one that is unusable for a second.
	if err := u.restoreLink(c, "lo"); err != nil {
		return err
	}
	if err := u.reconcile(g, c, kinds[:1]); err != nil {
		return err
	}
	for number := range cluster.MaxInterfaces {
		if err := u.restoreLink(c, cluster.InterfaceName(number)); err != nil {
			return err
		}
	}
	for _, l := range u.Links {
		if l.Tunnel {
			if err := l.restore(c); err != nil {
				return err
			}
		}
	}
	if u.HasFurther { // before the routes, which may lead through these
		return u.reconcile(g, c, slices.Concat(furtherKinds, kinds[1:]))
	}
	return u.reconcile(g, c, kinds[1:])
}

func (u *Routing) restoreLink(c *nlmsg.Conn, name string) error {
	if i := slices.IndexFunc(u.Links, func(l link) bool { return l.Name == name }); i >= 0 {
		return u.Links[i].restore(c)
	}
	return nil
}

// reconcile deletes what the kernel has created and the source does not have, and adds the rest.
func (u *Routing) reconcile(g *carry.Guest, c *nlmsg.Conn, kinds []kind) error {
	_, fromSaved, err := routedIndexes(g)
	if err != nil {
		return err
	}
	var steps []func() error
	for _, k := range kinds {
		have, err := list(g, dump, k)
		if err != nil {
			return err
		}
		step := func(m nlmsg.Message, typ, flags uint16) {
			m.Type, m.Flags = typ, flags
			steps = append(steps, func() error {
				if err := c.Do(k.reindex(m, fromSaved)); err != nil && !errors.Is(err, unix.EEXIST) {
					return fmt.Errorf("%s: %w", k.key(m), err)
				}
				return nil
			})
		}
		want := u.of(k)
		if k.add == unix.RTM_NEWRULE {
			want, _ = splitRules(g, want)
		}
		for _, m := range k.subtract(have, want) {
			step(m, k.add+1, 0)
		}
		for _, m := range k.subtract(want, have) {
			step(m, k.add, unix.NLM_F_CREATE|unix.NLM_F_APPEND)
		}
	}
	// A route may need another one, to its gateway: repeat while that gets further.
	for len(steps) > 0 {
		var first error
		before := len(steps)
		if steps = slices.DeleteFunc(steps, func(step func() error) bool { err = step(); first = cmp.Or(first, err); return err == nil }); len(steps) == before {
			return first
		}
	}
	return nil
}

// of returns the saved objects of a kind, in the order in which to add them.
func (u *Routing) of(k kind) (all []nlmsg.Message) {
	saved := u.Objects
	if k.further {
		saved = u.Further
	}
	for _, m := range saved {
		switch {
		case m.Type != k.add || len(m.Header) != k.headerSize:
		case m.Type == unix.RTM_NEWADDR && m.Header[0] == unix.AF_INET6: // the kernel prepends these
			all = slices.Insert(all, 0, m)
		default:
			all = append(all, m)
		}
	}
	return all
}

func (k kind) subtract(a, b []nlmsg.Message) []nlmsg.Message {
	in := map[string]bool{}
	for _, m := range b {
		in[k.key(m)] = true
	}
	return slices.DeleteFunc(slices.Clone(a), func(m nlmsg.Message) bool { return in[k.key(m)] })
}

// Inventory implements [carry.Lister].
func (*Routing) Inventory(g *carry.Guest) (lines []string, err error) {
	all, err := objects(g)
	for _, m := range all {
		lines = append(lines, kindOf(m).key(m))
	}
	return lines, err
}
