package carry

import (
	"bytes"
	"cmp"
	"encoding/binary"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// dumpTwice lists addresses, routes or neighbours until two lists in a row agree. They expire even in a frozen container, and the kernel goes on
// with a list at a position: it skips an object if an earlier one has gone between two datagrams, and does not always say so.
func (g *Guest) dumpTwice(c *nlmsg.Conn, request nlmsg.Message) ([]nlmsg.Message, error) {
	var before []byte
	for try := range nlmsg.MostTries {
		all, err := c.Dump(request, len(request.Header))
		if err = cmp.Or(err, g.Err()); err != nil {
			return nil, err
		}
		now := make([]byte, 0, len(before))
		for _, m := range all {
			now = appendLasting(now, m)
		}
		if try > 0 && bytes.Equal(now, before) {
			return all, nil
		}
		before = now
	}
	return nil, nlmsg.ErrChanging
}

// appendLasting appends an object without its timers and state, and nothing for a neighbour that the kernel has learned.
func appendLasting(to []byte, m nlmsg.Message) []byte {
	const identity, ndaFlagsExt = 8, 15 // flags and state follow in the header
	switch m.Type {
	case unix.RTM_NEWADDR:
		m.Attrs = m.Attrs.Without(unix.IFA_CACHEINFO)
	case unix.RTM_NEWROUTE:
		m.Attrs = m.Attrs.Without(unix.RTA_CACHEINFO)
	case unix.RTM_NEWNEIGH:
		state, flags := binary.NativeEndian.Uint16(m.Header[identity:]), m.Header[identity+2]
		if state&(unix.NUD_PERMANENT|unix.NUD_NOARP) == 0 && flags&(unix.NTF_PROXY|unix.NTF_EXT_LEARNED) == 0 && m.Attrs.Uint32(ndaFlagsExt) == 0 {
			return to
		}
		m.Attrs = m.Attrs.Only(unix.NDA_DST, unix.NDA_LLADDR)
	}
	return append(append(to, m.Header[:identity]...), m.Attrs...)
}
