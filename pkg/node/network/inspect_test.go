package network

import (
	"os"
	"runtime"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/routetest"
)

func TestInspectionFindsRoutesBehindPathMTUs(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("a network namespace needs root")
	}
	runtime.LockOSThread() // never unlocked: the thread goes with the test
	must(t, unix.Unshare(unix.CLONE_NEWNET))
	for _, args := range []string{"add eth0 type veth peer name peer", "set lo up", "set peer up", "set eth0 up"} {
		ipLink(t, args)
	}
	gateway, err := routetest.HiddenGateway(guestName)
	must(t, err)
	g, err := Interfaces{{Addresses: []string{"10.0.0.1/24"}, Gateway: gateway.String()}, {Guest: "eth1", DHCP: true}}.Inspect(unix.Gettid())
	if want := []string{"interface eth1"}; err != nil || !slices.Equal(g.Missing, want) {
		t.Errorf("missing: %q, %v; want %q", g.Missing, err, want)
	}
}
