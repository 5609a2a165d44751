package firewall

import (
	"bytes"
	"cmp"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

func isEnd(element nlmsg.Attr) bool {
	return element.Value.BigEndian(unix.NFTA_SET_ELEM_FLAGS)&unix.NFT_SET_ELEM_INTERVAL_END != 0
}

// elementRequests turns the dumped elements of a set into those that create it.
func elementRequests(set nlmsg.Attrs, elements []nlmsg.Attr) []nlmsg.Attr {
	for i, e := range elements { // a rule can extend an element's time beyond its timeout, but a request cannot
		timeout := cmp.Or(e.Value.BigEndian(unix.NFTA_SET_ELEM_TIMEOUT), set.BigEndian(unix.NFTA_SET_TIMEOUT))
		if left := e.Value.BigEndian(unix.NFTA_SET_ELEM_EXPIRATION); left > timeout {
			elements[i].Value = e.Value.Without(unix.NFTA_SET_ELEM_TIMEOUT).AddBE64(unix.NFTA_SET_ELEM_TIMEOUT, left)
			elements[i].Raw = none.Nest(unix.NFTA_LIST_ELEM, elements[i].Value)
		}
	}
	if !slices.ContainsFunc(elements, isEnd) {
		return elements
	}
	// Intervals are dumped in descending order, and added start first. Of one that has expired, the end is still listed.
	slices.Reverse(elements)
	elements = slices.CompactFunc(elements, func(a, b nlmsg.Attr) bool { return isEnd(a) && isEnd(b) })
	first := slices.IndexFunc(elements, func(e nlmsg.Attr) bool { return e.Value.Get(unix.NFTA_SET_ELEM_KEY) != nil }) // a catch-all has none
	if first >= 0 && isEnd(elements[first]) && len(bytes.Trim(elements[first].Value.Get(unix.NFTA_SET_ELEM_KEY).Get(unix.NFTA_DATA_VALUE), "\x00")) > 0 {
		elements = slices.Delete(elements, first, first+1)
	}
	return elements
}
