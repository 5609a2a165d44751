package netstate

import (
	"bytes"
	"cmp"
	"fmt"
	"net"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// kind is a type of rtnetlink object. Its requests to delete and to list follow add in number.
type kind struct {
	name       string
	add        uint16
	headerSize int
	further    bool // its objects are in [Routing.Further]
	// request turns a dumped object into the request that creates it; false skips the object.
	request func(*nlmsg.Message) bool
	// indexes returns the fields that hold a device index.
	indexes func(nlmsg.Message) [][]byte
	// key identifies an object on any host.
	key func(nlmsg.Message) string
}

const (
	rtaNexthopID = 30
	ndaProtocol  = 12
	ndaFlagsExt  = 15
	userHZ       = 100
)

func isIP(m *nlmsg.Message) bool { return m.Header[0] == unix.AF_INET || m.Header[0] == unix.AF_INET6 }

func indexInHeader(m nlmsg.Message) [][]byte { return [][]byte{m.Header[4:]} }

func mask(field []byte, keep uint32) { native.PutUint32(field, native.Uint32(field)&keep) }

func ip(b []byte) string {
	if b == nil {
		return "*"
	}
	return net.IP(b).String()
}

var addresses = kind{
	name: "addresses", add: unix.RTM_NEWADDR, headerSize: unix.SizeofIfAddrmsg, indexes: indexInHeader,
	request: func(m *nlmsg.Message) bool {
		flags := m.Attrs.Uint32(unix.IFA_FLAGS)
		if m.Header[0] == unix.AF_INET6 { // sockets are about to be bound to it
			m.Attrs = m.Attrs.Without(unix.IFA_FLAGS).AddUint32(unix.IFA_FLAGS, flags&^unix.IFA_F_OPTIMISTIC|unix.IFA_F_NODAD)
		}
		return isIP(m) && flags&unix.IFA_F_DADFAILED == 0
	},
	key: func(m nlmsg.Message) string {
		return fmt.Sprintf("address %s/%d (%x %x)", ip(m.Attrs.Get(unix.IFA_ADDRESS)), m.Header[1], m.Attrs.Get(unix.IFA_LOCAL), m.Header[4:])
	},
}

var nexthops = kind{
	name: "nexthops", add: unix.RTM_NEWNEXTHOP, headerSize: 8,
	request: func(m *nlmsg.Message) bool {
		const nhaResilient, unbalancedFor, nhaOpFlags = 12, 4, 14
		m.Header[1] = 0 // scope
		mask(m.Header[4:], unix.RTNH_F_ONLINK)
		m.Attrs = m.Attrs.Without(nhaOpFlags)
		if encap := m.Attrs.Get(unix.NHA_ENCAP); encap != nil { // a dump lacks the flag
			m.Attrs = m.Attrs.Without(unix.NHA_ENCAP).Nest(unix.NHA_ENCAP, encap)
		}
		if group := m.Attrs.Get(nhaResilient); group != nil {
			m.Attrs = m.Attrs.Without(nhaResilient).Nest(nhaResilient, group.Without(unbalancedFor))
		}
		return true
	},
	indexes: func(m nlmsg.Message) [][]byte { return [][]byte{m.Attrs.Get(unix.NHA_OIF)} },
	key:     func(m nlmsg.Message) string { return fmt.Sprintf("nexthop %d", m.Attrs.Uint32(unix.NHA_ID)) },
}

var routes = kind{
	name: "routes", add: unix.RTM_NEWROUTE, headerSize: unix.SizeofRtMsg,
	request: func(m *nlmsg.Message) bool {
		// These follow from the addresses, or are prefixRoutes.
		automatic := m.Header[5] == unix.RTPROT_KERNEL && (m.Header[0] == unix.AF_INET6 || m.Header[4] == unix.RT_TABLE_LOCAL)
		return !automatic && routeRequest(m)
	},
	indexes: func(m nlmsg.Message) [][]byte {
		fields := [][]byte{m.Attrs.Get(unix.RTA_OIF)}
		for _, hop := range multipath(m) {
			fields = append(fields, hop[4:])
		}
		return fields
	},
	key: func(m nlmsg.Message) string {
		return fmt.Sprintf("route %s/%d via %s (%x %x)", ip(m.Attrs.Get(unix.RTA_DST)), m.Header[1], ip(m.Attrs.Get(unix.RTA_GATEWAY)), m.Header[:8],
			m.Attrs.Only(unix.RTA_TABLE, unix.RTA_PRIORITY, unix.RTA_SRC, unix.RTA_PREFSRC, unix.RTA_OIF, unix.RTA_METRICS))
	},
}

func routeRequest(m *nlmsg.Message) bool {
	if !isIP(m) {
		return false
	}
	mask(m.Header[8:], unix.RTNH_F_ONLINK)
	for _, hop := range multipath(*m) {
		hop[2] &= unix.RTNH_F_ONLINK
	}
	if cache := m.Attrs.Get(unix.RTA_CACHEINFO); len(cache) >= 12 {
		if ticks := int32(native.Uint32(cache[8:])); ticks != 0 {
			m.Attrs = m.Attrs.AddUint32(unix.RTA_EXPIRES, uint32(max(ticks/userHZ, 1)))
		}
	}
	m.Attrs = m.Attrs.Without(unix.RTA_CACHEINFO)
	if m.Attrs.Get(rtaNexthopID) != nil {
		m.Attrs = m.Attrs.Without(unix.RTA_OIF, unix.RTA_GATEWAY, unix.RTA_VIA, unix.RTA_MULTIPATH, unix.RTA_ENCAP, unix.RTA_ENCAP_TYPE)
	}
	return true
}

// multipath returns each struct rtnexthop of a route. They begin with their length, as attributes do.
func multipath(m nlmsg.Message) (hops [][]byte) {
	for hop := range m.Attrs.Get(unix.RTA_MULTIPATH).All {
		if len(hop.Raw) >= unix.SizeofRtNexthop {
			hops = append(hops, hop.Raw)
		}
	}
	return hops
}

var rules = kind{
	name: "routing rules", add: unix.RTM_NEWRULE, headerSize: 12,
	request: func(m *nlmsg.Message) bool {
		mask(m.Header[8:], unix.FIB_RULE_INVERT)
		// A dump omits priority 0, and a request without one has the kernel choose.
		m.Attrs = m.Attrs.Without(unix.FRA_PRIORITY).AddUint32(unix.FRA_PRIORITY, m.Attrs.Uint32(unix.FRA_PRIORITY))
		return isIP(m)
	},
	indexes: func(nlmsg.Message) [][]byte { return nil },
	key: func(m nlmsg.Message) string {
		return fmt.Sprintf("routing rule %d (%x %x)", m.Attrs.Uint32(unix.FRA_PRIORITY), m.Header,
			m.Attrs.Only(unix.FRA_TABLE, unix.FRA_SRC, unix.FRA_DST, unix.FRA_FWMARK, unix.FRA_IIFNAME, unix.FRA_OIFNAME, unix.FRA_PROTOCOL))
	},
}

var addressLabels = kind{
	name: "address labels", add: unix.RTM_NEWADDRLABEL, headerSize: 12, indexes: indexInHeader,
	request: func(m *nlmsg.Message) bool { clear(m.Header[8:]); return true },
	key:     func(m nlmsg.Message) string { return fmt.Sprintf("address label %x %x", m.Header, m.Attrs) },
}

var neighbourAttrs = []uint16{unix.NDA_DST, unix.NDA_LLADDR, ndaProtocol, ndaFlagsExt}

// neighbours are the static and proxy entries. Learned ones travel with the network device.
var neighbours = kind{
	name: "neighbours", add: unix.RTM_NEWNEIGH, headerSize: unix.SizeofNdMsg, indexes: indexInHeader,
	request: func(m *nlmsg.Message) bool {
		m.Attrs = m.Attrs.Only(neighbourAttrs...)
		return isIP(m) && (native.Uint16(m.Header[8:])&unix.NUD_PERMANENT != 0 || m.Header[10]&unix.NTF_PROXY != 0)
	},
	key: func(m nlmsg.Message) string {
		return fmt.Sprintf("neighbour %s (%x)", ip(m.Attrs.Get(unix.NDA_DST)), m.Attrs.Get(unix.NDA_LLADDR))
	},
}

// kinds are in the order of their dependencies.
var kinds = []kind{addresses, rules, nexthops, routes, addressLabels, neighbours}

var furtherKinds = []kind{prefixRoutes, otherNeighbours}

func kindOf(m nlmsg.Message) kind {
	return kinds[slices.IndexFunc(kinds, func(k kind) bool { return k.add == m.Type })]
}

// queries returns the headers of the dump requests that together list all objects.
func (k kind) queries() [][]byte {
	header := make([]byte, k.headerSize)
	switch k.add {
	case unix.RTM_NEWADDRLABEL:
		header[0] = unix.AF_INET6
	case unix.RTM_NEWNEIGH:
		header[10] = unix.NTF_PROXY
		return [][]byte{header, make([]byte, k.headerSize)}
	}
	return [][]byte{header}
}

// reindex returns a copy of m that names another device.
func (k kind) reindex(m nlmsg.Message, to map[uint32]uint32) nlmsg.Message {
	m.Header, m.Attrs = bytes.Clone(m.Header), bytes.Clone(m.Attrs)
	for _, field := range k.indexes(m) {
		if len(field) >= 4 {
			native.PutUint32(field, cmp.Or(to[native.Uint32(field)], native.Uint32(field)))
		}
	}
	return m
}
