package origin

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
)

// The host's script describes a real network namespace.
func TestRunningNetworkStaysOrIsListed(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root")
	}
	out, err := exec.CommandContext(t.Context(), "unshare", "-n", "bash", "-c", `. ./host.sh
		ip -b - <<-END || exit
			link add eth0 address 02:00:00:00:00:01 type veth peer name other
			link set other up
			link set eth0 up
			link set lo up
			address add 10.0.0.5/24 dev eth0
			address add fd00::5/64 dev eth0 nodad
			address add 10.1.0.1 peer 10.1.0.2 dev eth0
			address add 10.2.0.1/32 dev lo
			route add default via 10.0.0.1 advmss 1200
			route add 10.5.0.0/16 via 10.0.0.7 mtu 1300
			route add 10.6.0.0/16 tos 0x10 via 10.0.0.7
			route add fd00:8::/64 via fd00::1
			route add fd00:9::/64 from fd00::5 via fd00::1
			route add 10.7.0.0/16 via 10.0.0.7 proto dhcp metric 100 src 10.0.0.5
			route add 10.7.0.0/16 via 10.0.0.8 metric 200
			rule add from 10.0.0.5 table 5
		END
		ip -6 rule add from fd00::5 table 7 || exit
		pid=$$
		network`).Output()
	reply := strings.Split(string(out), "\x00")
	if err != nil || len(reply) != 5 {
		t.Fatalf("%v: %q", err, reply)
	}
	c, err := foreign.Parse([]byte("lxc.net.0.type = veth\nlxc.net.0.ipv4.address = 10.0.0.5/24\n"))
	if err == nil {
		err = observeNetwork(c, "web", reply)
	}
	if err != nil {
		t.Fatal(err)
	}
	c.ObserveGuest(&foreign.Guest{})
	if err := c.Complete(nil, func(_, _ foreign.NIC) (string, error) { return "", nil }); err != nil {
		t.Fatal(err)
	}
	if n := c.Spec.Net; n.Gateway != "10.0.0.1" || strings.Join(n.Routes, " ") != "10.5.0.0/16,via=10.0.0.7 fd00:8::/64,via=fd00::1" {
		t.Errorf("gateway %s, routes %q", n.Gateway, n.Routes)
	}
	var listed string
	for _, note := range c.Notes {
		listed += note.Value + "\n"
	}
	for text, want := range map[string]bool{
		"peer 10.1.0.2": true, "10.2.0.1/32": true, "advmss": true, "1300": true, "tos 0x10": true, "fd00::1 from fd00::5": true, "lookup 5": true, "lookup 7": true,
		"10.0.0.8 metric 200": true, "10.7.0.0/16 via 10.0.0.7": false, "127.0.0.1": false, "::1/128": false, "fe80": false, "from all": false,
	} {
		if strings.Contains(listed, text) != want {
			t.Errorf("%q: want %t in:\n%s", text, want, listed)
		}
	}
}
