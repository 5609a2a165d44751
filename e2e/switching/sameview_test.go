package switching

import "testing"

const (
	// hostDirs makes directories with files of the host's root, and of the users of a guest whose root is 900000.
	hostDirs = `cd $NAS && for d in rw ro shifted; do mkdir -m 755 $d && install -m 600 /dev/null $d/host && install -m 666 /dev/null $d/open &&
		install -m 644 -o 900000 -g 900000 /dev/null $d/root && install -m 600 -o 901000 -g 901000 /dev/null $d/one && install -m 660 -o 0 -g 901001 /dev/null $d/two &&
		install -m 600 -o 1001 -g 1001 /dev/null $d/plain; done; chmod 755 $NAS/.. $NAS/../..`
	wantView = `^mail\n.*/mnt/ro ro\n/mnt/rw rw\n.*1000 writes /mnt/rw/one.*1001 writes /mnt/rw/two.*eth0 10.77.2.5[67]/16.*192.168.50.0/24 via 10.77.0.7.*default via fd77::1`
	sameView = `vzctl-cluster exec shop -- sh -c "$(cat $DATA/view.sh)" | diff before - && vzctl-cluster verify`
)

// staysTheSame makes an original, and imports it while it runs and as the archive that pack prints. Each time the guest sees what it saw
// before, also after a restart.
func staysTheSame(t *testing.T, original []step, pack string) {
	dir := t.TempDir()
	playIn(t.Context(), t, dir, original)
	for _, importing := range []string{granted(from + `shop`), pack + ` >shop.tar && ` + granted(`vzctl-cluster import shop.tar`)} {
		if t.Failed() {
			return
		}
		playIn(t.Context(), t, dir, []step{
			{importing, 0, `shop.* is running`},
			{sameView, 0, `no problems`},
			{`vzctl-cluster restart shop`, 0, ``},
			{sameView, 0, `no problems`},
			{destroyShop, 0, `gone`},
		})
	}
}

func TestGuestOfLXCSeesTheSame(t *testing.T) {
	sharedDir(t)
	oldHost(t, "lxc")
	steps := []step{
		{hostDirs, 0, `^$`},
		{`old "mkct shop debian-12-systemd 56 'lxc.mount.auto = cgroup:rw:force' 'lxc.mount.entry = $NAS/rw mnt/rw none bind,create=dir' 'lxc.mount.entry = $NAS/ro mnt/ro none bind,ro,create=dir' \
			'lxc.mount.entry = $NAS/shifted mnt/shifted none bind,create=dir,idmap=container' 'lxc.mount.entry = $NAS/rw /mnt/ignored none bind,create=dir' && lxc-start -d -n shop"`, 0, `^$`},
		{`old 'furnish 56 KeepConfiguration=yes | lxc-attach -n shop sh && lxc-stop -k -n shop && lxc-start -d -n shop'`, 0, `^$`},
		{`... old 'lxc-attach -n shop sh' <$DATA/view.sh | tee before`, 0, wantView},
	}
	staysTheSame(t, steps, `old 'tar c --numeric-owner -C /vz/old/lxc shop'`)
}

func TestGuestOfIncusSeesTheSame(t *testing.T) {
	sharedDir(t)
	oldHost(t, "incus")
	steps := []step{
		{hostDirs, 0, `^$`},
		{setUpIncus("debian-12-systemd") + ` && incus init image shop && incus config device add shop rw disk source='$NAS'/rw path=/mnt/rw &&
			incus config device add shop ro disk source='$NAS'/ro path=/mnt/ro readonly=true && incus config device add shop shifted disk source='$NAS'/shifted path=/mnt/shifted shift=true &&
			incus start shop' </dev/null`, 0, ``},
		{`old 'furnish 57 Address=10.77.1.57/16 Gateway=10.77.0.1 | incus exec shop sh && incus restart -f shop </dev/null'`, 0, `^$`},
		{`... old 'incus exec shop sh' <$DATA/view.sh | tee before`, 0, wantView},
	}
	staysTheSame(t, steps, `old 'exported shop none'`)
}

// ifup ends at the first command that fails, and the node adds a default route before the guest does.
func TestGuestWithCommandsForItsRoutesSeesTheSame(t *testing.T) {
	oldHost(t, "lxc")
	const (
		view   = `'ip route | grep via | cut -d " " -f 1-5'`
		routes = `^default via 10.77.0.7 dev eth0\n192.168.50.0/24 via 10.77.0.8 dev eth0$`
	)
	play(t, []step{
		{`old 'mkct shop busybox 58 && sed -i /ipv4.gateway/d /vz/old/lxc/shop/config && lxc-start -d -n shop'`, 0, `^$`},
		{`old 'lxc-attach -n shop sh && lxc-stop -k -n shop && lxc-start -d -n shop' <<SCRIPT
mkdir -p /var/run /etc/network/if-pre-up.d /etc/network/if-up.d
echo 'ifup -f -a' >>/etc/init.d/rcS
cat >/etc/network/interfaces <<END
auto eth0
iface eth0 inet manual
	post-up ip route add default via 10.77.0.7
	post-up ip route add 192.168.50.0/24 via 10.77.0.8
END
SCRIPT`, 0, `^$`},
		{`... echo ` + view + ` | old 'lxc-attach -n shop sh'`, 0, routes},
		{from + `shop`, 0, `shop.* is running`},
		{`... vzctl exec shop ` + view, 0, routes},
		{destroyShop + ` && old 'tar c --numeric-owner -C /vz/old/lxc shop' >shop.tar && vzctl-cluster import shop.tar`, 0, `shop.* is running`},
		{`... vzctl exec shop ` + view, 0, routes},
		{destroyShop, 0, `gone`},
	})
}
