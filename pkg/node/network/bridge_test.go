package network

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
)

func ipLink(t *testing.T, args string) {
	t.Helper()
	if out, err := exec.Command("ip", strings.Fields("link "+args)...).CombinedOutput(); err != nil {
		t.Fatalf("ip link %s: %v: %s", args, err, out)
	}
}

func TestBridgeWithSTPIsRefused(t *testing.T) {
	c, _ := bridged(t)
	must(t, CheckBridge(c.Bridge))
	ipLink(t, "set br0 type bridge stp_state 1")
	if err := CheckBridge(c.Bridge); err == nil || !strings.Contains(err.Error(), "stp_state 0") {
		t.Errorf("err = %v", err)
	}
}

func TestBridgeKeepsTheUplinksAddress(t *testing.T) {
	const uplink = "fe:fe:00:00:00:01"
	c, pid := bridged(t)
	c.Bridge = "br1"
	ipLink(t, "add br1 up type bridge")
	ipLink(t, "set up0 address "+uplink+" master br1")
	must(t, Attach(t.Context(), c, pid))
	h, err := NewHolder(c)
	must(t, err)
	defer h.Close()
	br, err := netlink.LinkByName("br1")
	must(t, err)
	if got := br.Attrs().HardwareAddr.String(); got != uplink {
		t.Errorf("the bridge's address became %s", got)
	}
}

func TestClosedPortSurvivesABridgeRestart(t *testing.T) {
	c, pid := bridged(t)
	must(t, Attach(t.Context(), c, pid))
	in, payload := sniffer(t, pid), []byte(strings.Repeat("frame ", 12))
	must(t, OpenPort(c))
	must(t, ClosePort(c))
	ipLink(t, "set br0 down")
	ipLink(t, "set br0 up")
	if send(t, payload, 1); seen(in, payload, 1) != 0 {
		t.Error("the closed port let a frame in")
	}
	must(t, OpenPort(c))
	if send(t, payload, 1); seen(in, payload, 1) != 1 {
		t.Error("the reopened port lets nothing in")
	}
}

func TestDevicesWithManyNamesAreListed(t *testing.T) {
	bridged(t)
	ipLink(t, "add vx0 type vxlan id 77 dstport 4789")
	for i := range 30 {
		ipLink(t, fmt.Sprintf("property add dev br0 altname b%0120d", i))
		ipLink(t, fmt.Sprintf("property add dev vx0 altname v%0120d", i))
	}
	if all, err := hostBridges(); len(all) != 1 || err != nil {
		t.Errorf("%d bridges, %v", len(all), err)
	}
	if all, err := ownVNIs(); len(all) != 1 || all[0] != 77 || err != nil {
		t.Errorf("the VNIs are %v, %v", all, err)
	}
}
