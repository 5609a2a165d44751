package nesting

import (
	"fmt"
	"testing"
)

func TestDevices(t *testing.T) {
	t.Parallel()
	server, g := boot(t, "--device", "tun"), boot(t, "--device", "tun", "--device", "fuse")
	g.stopEngines()
	g.moveLive() // unused devices block nothing, and are there afterwards

	key := server.sh("openvpn --genkey secret")
	vpn := func(g *guest, role, settings string) {
		g.sh(fmt.Sprintf("cat >/etc/openvpn/%s/vpn.conf <<END\ndev tun\ncipher AES-256-CBC\n%s\n<secret>\n%s\n</secret>\nEND\nsystemctl start openvpn-%[1]s@vpn", role, settings, key))
	}
	vpn(server, "server", "ifconfig 172.30.0.1 172.30.0.2")
	vpn(g, "client", "ifconfig 172.30.0.2 172.30.0.1\nremote "+server.ip)
	const ping = "busybox ping -c1 -W1 172.30.0.1"
	g.until(ping)
	g.moveLive()
	g.sh(ping + "; systemctl stop openvpn-client@vpn")

	public := g.sh("ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519; cat /root/.ssh/id_ed25519.pub")
	server.sh("mkdir -p /root/.ssh; echo '" + public + "' >/root/.ssh/authorized_keys; echo hello >/srv/file")
	g.sh("systemd-run -u sshfs sshfs -f -o StrictHostKeyChecking=no " + server.ip + ":/srv /mnt")
	g.until("grep hello /mnt/file")
	t.Log("with sshfs:", g.refused())
	g.sh("echo again >/mnt/file; fusermount3 -u /mnt")
	server.prints("cat /srv/file", "again")

	g.until("! systemctl is-active sshfs")
	g.moveLive()
}
