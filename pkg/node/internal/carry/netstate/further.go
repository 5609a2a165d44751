package netstate

import (
	"bytes"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// usualMetric is that of the IPv6 route which the kernel adds for an address.
const usualMetric = 256

// prefixRoutes are the IPv6 routes that bear the kernel's name. Most follow from the addresses, but router advertisements and network managers add others.
var prefixRoutes = func() kind {
	k := routes
	k.further, k.request = true, func(m *nlmsg.Message) bool {
		usual := m.Attrs.Uint32(unix.RTA_PRIORITY) == usualMetric
		later := m.Header[4] == unix.RT_TABLE_LOCAL || usual && bytes.HasPrefix(m.Attrs.Get(unix.RTA_DST), []byte{0xfe, 0x80}) // with the carrier
		return m.Header[0] == unix.AF_INET6 && m.Header[5] == unix.RTPROT_KERNEL && !later && routeRequest(m)
	}
	return k
}()

// otherNeighbours were entered by a program, and are not permanent.
var otherNeighbours = func() kind {
	k := neighbours
	k.further, k.request = true, func(m *nlmsg.Message) bool {
		const managed = 1
		state, flags, extended := native.Uint16(m.Header[8:]), m.Header[10], m.Attrs.Uint32(ndaFlagsExt)
		address := m.Attrs.Get(unix.NDA_LLADDR)
		unasked := state == unix.NUD_NOARP && m.Header[11] == unix.RTN_UNICAST && bytes.Count(address, []byte{0}) < len(address) && address[0]&1 == 0
		if !isIP(m) || state&unix.NUD_PERMANENT != 0 || flags&unix.NTF_PROXY != 0 || !unasked && flags&unix.NTF_EXT_LEARNED == 0 && extended == 0 {
			return false
		}
		m.Header, m.Attrs = bytes.Clone(m.Header), m.Attrs.Only(neighbourAttrs...)
		switch {
		case extended&managed != 0 || address == nil: // the kernel finds the address
			m.Attrs, state = m.Attrs.Without(unix.NDA_LLADDR), unix.NUD_NONE
		case state != unix.NUD_NOARP:
			state = unix.NUD_STALE
		}
		native.PutUint16(m.Header[8:], state)
		return true
	}
	return k
}()

// requireFurther refuses a target that would drop some of [Routing.Further], or fail on a rule for users.
func requireFurther(g *carry.Guest, u *Devices) error {
	all, err := list(g, sharedDump, prefixRoutes, otherNeighbours, rules)
	for _, m := range all {
		switch {
		case m.Type == unix.RTM_NEWROUTE && m.Attrs.Uint32(unix.RTA_PRIORITY) != usualMetric:
			g.Require(u, "IPv6 routes that a network manager has added")
		case m.Type == unix.RTM_NEWNEIGH && native.Uint16(m.Header[8:]) != unix.NUD_NOARP:
			g.Require(u, "neighbours that a program has entered")
		case m.Type == unix.RTM_NEWRULE && forUsers(g, m):
			g.Require(u, "routing rules for users")
		}
	}
	return err
}

// forUsers tells whether the kernel takes a rule only from a process of the container.
func forUsers(g *carry.Guest, rule nlmsg.Message) bool {
	return g.IDBase() != 0 && len(rule.Attrs.Get(unix.FRA_UID_RANGE)) == 8
}

// splitRules separates the rules for users, with those that must follow them.
func splitRules(g *carry.Guest, all []nlmsg.Message) (early, late []nlmsg.Message) {
	waits := map[[2]uint32]bool{}
	for _, m := range all {
		place := [2]uint32{uint32(m.Header[0]), m.Attrs.Uint32(unix.FRA_PRIORITY)}
		if waits[place] = waits[place] || forUsers(g, m); waits[place] {
			late = append(late, m)
		} else {
			early = append(early, m)
		}
	}
	return early, late
}

// restoreLateRules has init add them.
func (u *Routing) restoreLateRules(g *carry.Guest) error {
	_, late := splitRules(g, u.of(rules))
	if len(late) == 0 {
		return nil
	}
	for i, m := range late {
		if late[i].Flags = unix.NLM_F_CREATE | unix.NLM_F_APPEND; forUsers(g, m) {
			ids := m.Attrs.Get(unix.FRA_UID_RANGE)
			inside := native.AppendUint32(native.AppendUint32(nil, native.Uint32(ids)-g.IDBase()), native.Uint32(ids[4:])-g.IDBase())
			late[i].Attrs = m.Attrs.Without(unix.FRA_UID_RANGE).Add(unix.FRA_UID_RANGE, inside)
		}
	}
	c, err := g.Netlink(unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	return inject.AsInit(g, func(t *inject.Task) error {
		if err := c.Through(t.Write).Do(late...); err != nil {
			return fmt.Errorf("routing rules for users: %w", err)
		}
		return nil
	})
}

// Inventory lists the selectors of rules that Linux 6.1 lacks. A kernel ignores those that it does not know, and the rule would then match more.
func (*Devices) Inventory(g *carry.Guest) (lines []string, err error) {
	const dscpMask, wholeDSCP = 30, 0x3f
	all, err := list(g, sharedDump, rules)
	for _, m := range all {
		for a := range m.Attrs.All {
			whole := slices.Equal(a.Value, []byte{0xff, 0xff}) || a.Type == dscpMask && slices.Equal(a.Value, []byte{wholeDSCP}) // a mask that later kernels add
			if a.Type > unix.FRA_DPORT_RANGE && !whole {
				lines = append(lines, fmt.Sprintf("selector %d (%x) of %s", a.Type, a.Value, rules.key(m)))
			}
		}
	}
	return lines, err
}
