package guests

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

var (
	netplan        = template{"debian-13-netplan", "trixie", systemdPackages + ",netplan.io,systemd-resolved,udev"}
	ifupdown       = template{"debian-12-ifupdown", "bookworm", systemdPackages + ",ifupdown,isc-dhcp-client"}
	networkManager = template{"debian-13-networkmanager", "trixie", systemdPackages + ",network-manager"}
	cloudInit      = template{"debian-13-cloud-init", "trixie", systemdPackages + ",cloud-init"}
)

// Published images ask for a lease on eth0, each in the way of its manager.
const (
	byNetworkd = `printf '[Match]\nName=eth0\n[Network]\nDHCP=true\n' >/etc/systemd/network/eth0.network; systemctl enable systemd-networkd`
	byNetplan  = `umask 077; echo 'network: {version: 2, ethernets: {eth0: {dhcp4: true, dhcp-identifier: mac}}}' >/etc/netplan/10-lxc.yaml`
	byIfupdown = `mkdir -p /etc/network; printf 'auto eth0\niface eth0 inet dhcp\n' >/etc/network/interfaces`
	byProfile  = `umask 077; printf '[connection]\nid=eth0\ntype=ethernet\ninterface-name=eth0\n[ipv4]\nmethod=auto\n' >/etc/NetworkManager/system-connections/eth0.nmconnection`
	// Like Alpine's, this script begins by flushing the interface.
	udhcpcScript = `mkdir -p /etc/udhcpc; cat >/etc/udhcpc/default.script <<'END'
#!/bin/sh
case $1 in
deconfig) ip -4 addr flush dev $interface ;;
bound) ip addr add $ip/$mask dev $interface; ip route add default via $router; echo nameserver $dns >/etc/resolv.conf ;;
esac
END
chmod +x /etc/udhcpc/default.script
echo '::shutdown:/bin/echo halting' >>/etc/inittab
`
	udhcpc        = "udhcpc -i eth0 -s /etc/udhcpc/default.script"
	byUdhcpc      = udhcpcScript + "echo '" + udhcpc + "' >>/etc/init.d/rcS"
	byBusyBoxIfup = udhcpcScript + byIfupdown + `
mkdir -p /var/run /etc/network/if-pre-up.d /etc/network/if-up.d /etc/network/if-down.d /etc/network/if-post-down.d
echo 'ifup -f -a' >>/etc/init.d/rcS`
)

// networkManagers has each manager twice: against a fixed address, and with --ipadd dhcp.
var networkManagers = func() (rows []published) {
	for _, p := range []published{
		// systemd-networkd never writes resolv.conf. It lists a lease's servers for systemd-resolved, which this template lacks.
		{name: "networkd", template: debian13, prepare: byNetworkd, network: "systemctl restart systemd-networkd", sample: true,
			servers: "grep ^DNS= /run/systemd/netif/state"},
		{name: "netplan-resolved", template: netplan, prepare: byNetplan, network: "systemctl restart systemd-networkd systemd-resolved"},
		{name: "ifupdown", template: ifupdown, prepare: byIfupdown, network: "systemctl restart networking"},
		{name: "networkmanager", template: networkManager, prepare: byProfile, network: "systemctl restart NetworkManager"},
		{name: "udhcpc", template: busybox, prepare: byUdhcpc, up: "pidof httpd", network: "killall -q udhcpc || :; " + udhcpc + " >/dev/null 2>&1 || :",
			halted: "halting", sample: true},
		{name: "busybox-ifup", template: busybox, prepare: byBusyBoxIfup, up: "pidof httpd", network: "ifdown eth0; ifup eth0 >/dev/null 2>&1", halted: "halting"},
	} {
		rows = append(rows, p)
		p.name, p.leased = p.name+"-dhcp", true
		rows = append(rows, p)
	}
	return append(rows, published{name: "networkd-dhcp-nameserver", template: debian13, prepare: byNetworkd, network: "systemctl restart systemd-networkd",
		leased: true, args: []string{"--nameserver", nameServer}})
}()

// serveDHCP runs a server in a container on n3.
func serveDHCP(t *testing.T) {
	t.Helper()
	create(t, busybox.name, "n3").sh(t, fmt.Sprintf(`printf '%%s\n' 'interface eth0' 'start 10.77.2.%[1]d' 'end 10.77.2.%[1]d' 'max_leases 1' 'lease_file /leases' \
		'option subnet 255.255.0.0' 'option router %s' 'option dns %s' >/etc/udhcpd.conf; touch /leases; udhcpd /etc/udhcpd.conf`, guests, gateway, nameServer))
}

var leaseRow = regexp.MustCompile(`lease\W+([\d.]+)/16 on eth0`)

// lease waits until show and list have the guest's lease, and returns its address.
func (g *guest) lease(t *testing.T) (ip string) {
	t.Helper()
	poll(t, "a lease", func() error {
		shown := must(t, "show", g.name)
		m := leaseRow.FindStringSubmatch(shown)
		if m == nil || !strings.Contains(must(t, "list", g.name), m[1]) {
			return fmt.Errorf("not in both list and:\n%s", shown)
		}
		ip = m[1]
		return nil
	})
	return ip
}

// What a guest has removed is named by show and verify, until a restart brings it back.
func TestLostNetwork(t *testing.T) {
	g := create(t, busybox.name, "n1", "--gateway", gateway, "--nameserver", nameServer)
	g.sh(t, "ip -4 addr flush dev eth0; : >/etc/resolv.conf")
	reported := func(want bool) {
		t.Helper()
		poll(t, "show and verify", func() error {
			verified, err := c.CLI(t.Context(), "verify")
			for _, out := range []string{must(t, "show", g.name), verified.Stdout} {
				for _, text := range []string{"address " + g.ip + "/16 on eth0", "via " + gateway, "name server " + nameServer} {
					if strings.Contains(out, text) != want {
						return fmt.Errorf("%q: want %t in:\n%s", text, want, out)
					}
				}
			}
			return err
		})
	}
	reported(true)
	must(t, "restart", g.name)
	reported(false)
}

func userData(t *testing.T, word string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "user-data")
	if err := os.WriteFile(file, []byte("#cloud-config\nruncmd:\n- echo "+word+" >>/root/ran\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// User data that nothing would read are refused by set, whether the container runs or not.
func TestUserDataWithoutCloudInit(t *testing.T) {
	g := create(t, busybox.name, "n1")
	for _, next := range []string{"stop", "start"} {
		fails(t, []string{"set", g.name, "--user-data", userData(t, "never")}, "has no cloud-init", "--user-data none")
		must(t, "set", g.name, "--user-data", "none")
		must(t, next, g.name)
	}
}

// builtForLXC imports a template as distrobuilder's generators cloud-init and hostname leave it for LXC, which is the root.tar.xz of published images.
func builtForLXC(t *testing.T, tpl template) string {
	dir, name := t.TempDir(), tpl.use(t)+"-lxc"
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", `mkdir -p etc/cloud; : >etc/cloud/cloud-init.disabled; echo LXC_NAME >etc/hostname
		cp "$0" root.tar; tar rf root.tar ./etc/cloud/cloud-init.disabled ./etc/hostname`, filepath.Join(harness.TemplateDir(), tpl.name+".tar"))
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	must(t, "template", "import", name, filepath.Join(dir, "root.tar"))
	return name
}

// cloud-init runs its user data once: not again after a move and a restart, but again when they change.
func TestPublishedCloudInit(t *testing.T) {
	if !*allPublished {
		t.Skip("needs -published")
	}
	g := create(t, builtForLXC(t, cloudInit), "n1", "--gateway", gateway, "--nameserver", nameServer, "--user-data", userData(t, "first"))
	ran := func(want string) {
		t.Helper()
		g.booted(t)
		g.hasNetwork(t, resolverServers)
		if got := g.sh(t, "cloud-init status --wait >/dev/null; xargs </root/ran"); got != want {
			t.Fatalf("cloud-init has run %q, want %q", got, want)
		}
	}
	ran("first")
	g.migrate(t)
	must(t, "restart", g.name)
	ran("first")
	must(t, "set", g.name, "--user-data", userData(t, "second"), "--setmode", "restart")
	ran("first second")
}
