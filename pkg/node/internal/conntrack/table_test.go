package conntrack

import (
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// An entry comes from another host. Whatever it has, its request keeps the connection that was checked.
func FuzzEntry(f *testing.F) {
	tuple := none.Nest(nl.CTA_TUPLE_IP, none.Add(nl.CTA_IP_V4_SRC, []byte{10, 0, 0, 2}).Add(nl.CTA_IP_V4_DST, []byte{192, 0, 2, 1})).
		Nest(nl.CTA_TUPLE_PROTO, none.Add(nl.CTA_PROTO_NUM, []byte{unix.IPPROTO_TCP}).Add(nl.CTA_PROTO_SRC_PORT, []byte{1, 0}))
	seed := append(Entry{unix.AF_INET, 0, 0, 0}, none.Nest(nl.CTA_TUPLE_ORIG, tuple).Nest(nl.CTA_TUPLE_REPLY, tuple).AddBE32(nl.CTA_STATUS, statusSourceNAT)...)
	if got := seed.Flow(); got.Original.Source != netip.MustParseAddrPort("10.0.0.2:256") || !got.SourceNAT {
		f.Fatalf("%+v", got)
	}
	f.Add([]byte(seed))
	f.Add([]byte{2})
	f.Fuzz(func(t *testing.T, raw []byte) {
		e := Entry(raw[:min(len(raw), 4096)])
		request := append(Entry{0, 0, 0, 0}, CreateRequest(e.message(e.attrs())).Attrs...)
		if got, want := request.Flow().Original, e.Flow().Original; got != want {
			t.Errorf("the request is for %v, not %v", got, want)
		}
	})
}
