package network

import (
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func TestHostReportsItsBridges(t *testing.T) {
	c, _ := bridged(t)
	h := &Host{Bridge: c.Bridge, Gateway: "10.213.0.1"}
	sync := func() cluster.NodeInfo {
		status, err := h.Sync(netip.Addr{})
		must(t, err)
		return cluster.NodeInfo{Net: status}
	}
	for _, step := range [][2]string{{"add vzn7 up type bridge", "no bridge br9"}, {"add br9 type bridge", "bridge br9 is down"}, {"set br9 up", ""}, {"del br9", "no bridge br9"}} {
		ipLink(t, step[0])
		if info := sync(); info.CannotConnect(cluster.Network{Bridge: "br9"}) != step[1] || info.CannotConnect(cluster.Network{}) != "" || info.Net.Host.Gateway.IsValid() {
			t.Errorf("after ip link %s: %+v", step[0], info.Net.Host)
		}
	}
	must(t, exec.Command("ip", "address", "add", "10.213.0.1/16", "dev", c.Bridge).Run())
	if got := sync().Net.Host; got.Gateway.String() != h.Gateway || len(got.Bridges) != 1 {
		t.Errorf("with the gateway's address: %+v", got)
	}
}

func TestHostReportsContainersOfAForgottenNetwork(t *testing.T) {
	c, _ := bridged(t)
	h := &Host{Bridge: c.Bridge}
	h.Define(nil)
	ipLink(t, "add vzn7 up type bridge")
	for _, step := range [][2]string{{"add vz900.1 master vzn7 type veth peer name inside", "900"}, {"del vz900.1", ""}} {
		ipLink(t, step[0])
		if status, err := h.Sync(netip.Addr{}); err != nil || strings.Join(status.Stranded, ",") != step[1] {
			t.Errorf("after ip link %s: %q, %v", step[0], status.Stranded, err)
		}
	}
}
