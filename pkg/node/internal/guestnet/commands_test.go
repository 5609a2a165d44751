package guestnet

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// The commands of a stanza run as ifup runs them, in a real network namespace: the first that fails ends it.
func TestCommandsFindTheNodesRouteInPlace(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	const own = "iface eth0 inet static\n address 192.0.2.5/24\n post-up /bin/ip -4 route add default via 192.0.2.1 mtu 1400 && ip route add 10.7.0.0/16 via 192.0.2.7 # own\n" +
		" up ip r add 10.8.0.0/16 via 192.0.2.8\n post-up ip route add default via 192.0.2.9 || true"
	r := newRoot(t, map[string]string{interfacesFile: own})
	r.configure(t, fixedPlan)
	script := "ip link add eth0 type veth peer name other; ip link set other up; (" + ifupdown{}.script(fixedPlan.Links[0]) + ")\n"
	for line := range strings.Lines(r.read(interfacesFile)) {
		if key, command, _ := strings.Cut(strings.TrimSpace(line), " "); key == "up" || key == "post-up" {
			script += "sh -c " + quote(command) + "\n"
		}
	}
	out, err := exec.Command("unshare", "-n", "sh", "-ec", script+"ip route").CombinedOutput()
	for _, want := range []string{"default via 192.0.2.1 dev eth0 mtu 1400", "10.7.0.0/16 via 192.0.2.7", "10.8.0.0/16 via 192.0.2.8"} {
		if err != nil || !strings.Contains(string(out), want) {
			t.Errorf("%v, or no %q in:\n%s", err, want, out)
		}
	}
	if got := original(r.read(interfacesFile)); got != own {
		t.Errorf("undone:\n%s", got)
	}
}
