package packet

import (
	"bytes"
	"net/netip"
	"testing"
)

func FuzzParse(f *testing.F) {
	for _, host := range []string{"192.0.2.1", "[2001:db8::1]"} {
		flow := Flow{netip.MustParseAddrPort(host + ":1"), netip.MustParseAddrPort(host + ":2")}
		packet := flow.tcp(Segment{Seq: 7, Flags: ACK, Options: []byte{1, 1, 1, 1}, Data: []byte("odd")})
		if got, s, _ := parse(packet); got != (Flow{flow.Peer, flow.Local}) || s.Seq != 7 || string(s.Data) != "odd" {
			f.Errorf("%v comes back as %v, %+v", flow, got, s)
		}
		f.Add(packet)
	}
	f.Fuzz(func(t *testing.T, packet []byte) {
		_, s, _ := parse(packet)
		if s.Timestamp(); !bytes.HasSuffix(packet, s.Data) {
			t.Errorf("%x has the data %x", packet, s.Data)
		}
	})
}
