package netstate

import (
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// mostRunDown is how many seconds a lifetime may have lost between two dumps. More is taken for a change.
const mostRunDown = 60

// Rewind implements [carry.Countdown].
func (u *Routing) Rewind(early carry.Unit) {
	before := early.(*Routing).Objects
	for i, m := range u.Objects[:min(len(u.Objects), len(before))] {
		was, now := lifetimes(before[i]), lifetimes(m)
		for at := 0; len(was) == len(now) && at < len(now); at += 4 {
			if a, b := native.Uint32(was[at:]), native.Uint32(now[at:]); b < a && a-b <= mostRunDown {
				native.PutUint32(now[at:], a)
			}
		}
	}
}

// lifetimes returns the part of an address or a route that has them, in seconds.
func lifetimes(m nlmsg.Message) []byte {
	if cache := m.Attrs.Get(unix.IFA_CACHEINFO); m.Type == unix.RTM_NEWADDR && len(cache) >= 8 {
		return cache[:8]
	}
	if expires := m.Attrs.Get(unix.RTA_EXPIRES); m.Type == unix.RTM_NEWROUTE && len(expires) == 4 {
		return expires
	}
	return nil
}
