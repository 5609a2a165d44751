package fidelity

import (
	"strings"
	"testing"
)

func init() { createArgs["tun"] = []string{"--device=tun"} }

func TestTunRefused(t *testing.T) {
	g := newGuest(t, "--device=tun")
	g.sh("ip tuntap add tap mode tap; ip tuntap add many mode tun multi_queue; ip tuntap add virtio mode tun vnet_hdr")
	out := g.fails("migrate", g.name, "--to", g.destination)
	for _, want := range []string{`"tap" is a tap device`, `"many" has several queues`, `"virtio" uses virtio headers`} {
		if !strings.Contains(out, want) {
			t.Errorf("no %s in %s", want, out)
		}
	}
}
