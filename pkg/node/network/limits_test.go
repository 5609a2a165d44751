package network

import (
	"errors"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimitOfHeldFrames(t *testing.T) {
	limittest.Try(t, "frames that are held for a container during its pause", func(_ *testing.T, n int64) error {
		h, frame := new(Holder), make([]byte, 60000)
		for left := int(n); left > 0; left -= len(frame) {
			h.take(frame[:min(left, len(frame))])
		}
		if h.dropped > 0 {
			return errors.New("dropped")
		}
		return nil
	})
}

func TestLimitsOfHeaders(t *testing.T) {
	reserveForTest(t)
	c, pid := bridged(t)
	guest, uplink := wired(t, c, pid)
	for name, frame := range map[string]func(n int) []byte{
		"VLAN tags of a frame": func(n int) []byte { return tagged(arpFrame(ownMAC, "10.0.0.77"), slices.Repeat([]int{31}, n)...) },
		"IPv6 extension headers of a packet": func(n int) []byte {
			return ipv6Frame("fd00::5", unix.IPPROTO_DSTOPTS, 64, slices.Concat(slices.Repeat([]byte{unix.IPPROTO_DSTOPTS, 7: 0}, n-1), []byte{unix.IPPROTO_TCP, 7: 0})...)
		},
	} {
		limit := int(limittest.Value(t, name))
		if at, beyond := leaves(t, guest, uplink, frame(limit), true), leaves(t, guest, uplink, frame(limit+1), false); !at || beyond {
			t.Errorf("%s: leaves is %v at the limit, and %v beyond it", name, at, beyond)
		}
	}
}
