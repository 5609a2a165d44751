package guests

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

var (
	debian11      = template{"debian-11-systemd", "bullseye", systemdPackages}
	debianTesting = template{"debian-testing-systemd", "forky", systemdPackages}
	openRC        = template{"debian-13-openrc", "trixie", "sysvinit-core,openrc,cron,openssh-server,ifupdown"}
	runit         = template{"debian-13-runit", "trixie", "runit-init,cron,openssh-server,ifupdown"}
)

const (
	// sysvHalted is what Debian's last init script prints.
	sysvHalted = "Will now halt"
	daemonsUp  = "pgrep -x cron && pgrep -x sshd"
	// slowBoot makes sure that a stop right after the start meets the first stage of the boot.
	slowBoot = "sed -i '2i [ \"$1\" != start ] || sleep 2' /etc/init.d/hostname.sh\n"

	// anna has a user manager, and a service that pid 1 must recognize by its messages.
	systemdUsers = `useradd -m -u 1000 anna; loginctl enable-linger anna
		printf '%s\n' [Service] Type=notify NotifyAccess=all 'ExecStart=sh -c "systemd-notify --ready; exec sleep infinity"' \
			[Install] WantedBy=default.target >/etc/systemd/user/mine.service; systemctl --global enable mine`
	systemdWorks = `set -x; run() { timeout 30 "$@"; }
		anna() { run setpriv --reuid 1000 --regid 1000 --clear-groups env XDG_RUNTIME_DIR=/run/user/1000 "$@"; }
		run systemctl start user@1000; run systemctl restart cron
		run systemd-run --wait true 2>/root/said; if grep -E 'run-p[0-9]+-i[0-9]' /root/said >&2; then false; fi # it has no ID of a pidfd
		if [ $(systemctl show -P Type systemd-logind) = notify-reload ]; then run systemctl reload systemd-logind; fi
		run systemctl daemon-reexec; anna systemctl --user restart mine; anna systemctl --user is-active mine; run su anna -c true
		ticks() { awk '{print $14 + $15}' /proc/1/stat; }
		sleep 1; before=$(ticks); sleep 2; test $(($(ticks) - before)) -lt 20
		! journalctl -b | grep -E 'Looping too fast|No medium found|Function not implemented'`

	// The inittab of Alpine's image has these lines.
	alpineGetty = `mkdir -p /usr/local/sbin; ln -s /bin/busybox /usr/local/sbin/getty; ln -s /bin/busybox /usr/local/sbin/init
		echo '::respawn:/usr/local/sbin/getty 38400 console' >>/etc/inittab
`
	likeAlpine = `printf '%s\n' '::sysinit:/sbin/openrc sysinit' '::sysinit:/sbin/openrc boot' '::wait:/sbin/openrc default' \
		'::shutdown:/sbin/openrc shutdown' >/etc/inittab.alpine; mv /etc/inittab.alpine /etc/inittab
` + alpineGetty
	// A getty that fails is started again every second.
	gettyStays = "test -t 0 </dev/console; pid=$(pidof getty); sleep 1.2; test $pid = $(pidof getty)"

	// Every 5 s runsvdir looks whether its directories have changed. It must not take them for new ones.
	runitWorks = `sleep 6; pgrep -f '^runsv ssh' >/root/now; test -e /root/first || cp /root/now /root/first; cmp /root/first /root/now >&2
		sv restart ssh >&2`

	openRCWorks  = "rc-service cron restart >/dev/null 2>&1; rc-service cron status; test $(openrc --sys) = LXC; ! rc-status --crashed"
	openRCUp     = daemonsUp + " && test $(rc-status --runlevel) = default && ! pgrep -x openrc"
	openRCHalted = "Stopping periodic command scheduler"
	networking   = "/etc/init.d/networking restart"
)

var initSystems = []published{
	{name: "systemd-debian-11", template: debian11, prepare: systemdUsers, works: systemdWorks, halted: "Final Step"},
	{name: "systemd-debian-12", template: debian12, prepare: systemdUsers, works: systemdWorks},
	{name: "systemd-debian-13", template: debian13, prepare: systemdUsers, works: systemdWorks},
	{name: "systemd-debian-testing", template: debianTesting, prepare: systemdUsers, works: systemdWorks, thorough: true},
	{name: "sysvinit", template: sysvinit, prepare: slowBoot, up: daemonsUp, network: networking, halted: sysvHalted, stopsEarly: true},
	{name: "openrc", template: openRC, up: openRCUp, network: "rc-service networking restart >/dev/null 2>&1", works: openRCWorks, halted: sysvHalted},
	{name: "openrc-init", template: openRC, init: "/sbin/openrc-init", up: openRCUp, works: openRCWorks, halted: openRCHalted},
	{name: "runit", template: runit, prepare: slowBoot + "ln -sfn /etc/sv/ssh /etc/runit/runsvdir/default/ssh",
		up: daemonsUp + " && sv status ssh | grep ^run", network: networking,
		works: runitWorks, thorough: true, halted: "Running shutdown tasks", stopsEarly: true},
	{name: "busybox-openrc", template: openRC, prepare: likeAlpine, init: "/usr/local/sbin/init", up: openRCUp + " && pidof getty",
		network: "rc-service networking restart >/dev/null 2>&1", works: gettyStays + "; " + openRCWorks, halted: openRCHalted},
	{name: "busybox-getty", template: busybox, prepare: alpineGetty + "echo '::shutdown:/bin/echo halting' >>/etc/inittab", up: "pidof getty",
		works: "test -t 0 </dev/console", halted: "halting", sample: true},
}

// warns runs a command that must succeed, with a warning on stderr and in its JSON. Without a text there must be none.
func warns(t *testing.T, text string, args ...string) {
	t.Helper()
	r, err := c.CLI(t.Context(), append(args, "--json")...)
	var doc client.ContainerStatus
	if err != nil || r.Code != 0 || json.Unmarshal([]byte(r.Stdout), &doc) != nil {
		t.Fatalf("%v: %+v, %v", args, r, err)
	}
	found := slices.ContainsFunc(doc.Warnings, func(w string) bool { return strings.Contains(w, text) && strings.Contains(r.Stderr, w) })
	if found != (text != "") || len(doc.WarningDiagnostics) != len(doc.Warnings) ||
		strings.Contains(text, "killed") && doc.WarningDiagnostics[0].Code != cluster.CodeKilled {
		t.Fatalf("%v: want the warning %q: %+v", args, text, r)
	}
}

func TestStopSaysThatItKilled(t *testing.T) {
	g := create(t, busybox.name, "n1")
	g.sh(t, "echo '::shutdown:/bin/sleep 999' >>/etc/inittab; kill -HUP 1")
	warns(t, "it was killed: its init did not shut down within 300ms", "restart", g.name, "--stop-timeout", "300ms")
	warns(t, "it was killed", "stop", g.name, "--stop-timeout", "300ms")
	if shown := must(t, "show", g.name); !strings.Contains(shown, "it was killed") {
		t.Errorf("show does not say so:\n%s", shown)
	}
	warns(t, "", "start", g.name)
	g.sh(t, "mkdir /other; cp /bin/busybox /other/sleep")
	must(t, "set", g.name, "--init", "/other/sleep 999")
	warns(t, "", "restart", g.name, "--fast")
	warns(t, "its init accepts no shutdown request", "stop", g.name)
}

// No such versions can be installed here. The stand-ins have what the real ones are recognized by.
func TestSystemdTooOldOrNew(t *testing.T) {
	g := create(t, busybox.name, "n1")
	g.sh(t, `mkdir -p /lib/systemd; printf '#!/bin/sh\n# systemd 219 running in system mode.\nexec sleep 999\n' >/lib/systemd/systemd
		chmod +x /lib/systemd/systemd; ln -sf /lib/systemd/systemd /sbin/init`)
	must(t, "stop", g.name, "--fast")
	fails(t, []string{"start", g.name}, "systemd 219 is too old", "cgroup v2", "--init '/bin/sleep infinity' and use exec")
	must(t, "set", g.name, "--init", "/bin/sleep infinity")
	must(t, "start", g.name)
	g.sh(t, "touch /lib/systemd/libsystemd-shared-999.so")
	must(t, "set", g.name, "--init", "/sbin/init")
	warns(t, "its systemd 999 is newer than", "restart", g.name, "--fast")
}

// The first boot of a guest without a locale and a root password, and with a mount that fails.
func TestBootWithoutPrompt(t *testing.T) {
	g := create(t, debian13.name, "n1")
	g.sh(t, `echo uninitialized >/etc/machine-id; rm -f /etc/locale.conf /etc/default/locale /etc/localtime; sed -i /^root:/d /etc/shadow
		echo 'none /mnt nosuchfs defaults 0 0' >/etc/fstab`)
	must(t, "restart", g.name, "--fast")
	g.until(t, "systemctl is-active multi-user.target && pgrep -x sshd && systemctl is-failed mnt.mount")
}

// As NixOS, the guest starts systemd from a script; as published images, it has no host keys.
func TestSystemdBehindAScriptWithoutKeys(t *testing.T) {
	const up = "systemctl is-active multi-user.target ssh && ssh-keyscan -t ed25519 127.0.0.1 | grep ssh-ed25519"
	g := create(t, debian13.name, "n1")
	g.booted(t)
	g.sh(t, `rm /sbin/init /etc/ssh/ssh_host_*; printf '#!/bin/sh\nexec /lib/systemd/systemd "$@"\n' >/sbin/init
		printf '#!/bin/sh\nit=/lib/systemd/systemd\nexec $it\n' >/hidden; chmod +x /sbin/init /hidden`)
	must(t, "stop", g.name, "--fast")
	clone := &guest{name: g.name + "-clone"}
	must(t, "clone", g.name, clone.name, "--start")
	defer must(t, "destroy", clone.name, "--force", "--yes")
	clone.until(t, up)

	must(t, "set", clone.name, "--init", "/hidden")
	fails(t, []string{"restart", clone.name, "--fast"}, "right after its start")
	must(t, "set", clone.name, "--init-system", "systemd")
	must(t, "start", clone.name)
	clone.until(t, up)
}

func TestViewersDoNotReadTheOutputOfAFailedInit(t *testing.T) {
	g := create(t, "busybox", "n1")
	g.sh(t, `printf '#!/bin/sh\necho s3cret; exit 1\n' >/failing; chmod +x /failing`)
	must(t, "set", g.name, "--init", "/failing")
	fails(t, []string{"restart", g.name, "--fast"}, "s3cret")
	if told := must(t, "show", g.name) + must(t, "events"); strings.Contains(told, "s3cret") {
		t.Errorf("viewers read the console:\n%s", told)
	}
}

func TestPublishedWithoutRunlevel(t *testing.T) {
	if !*allPublished {
		t.Skip("needs -published")
	}
	g := create(t, sysvinit.use(t), "n1")
	g.sh(t, "sed -i /initdefault/d /etc/inittab")
	fails(t, []string{"restart", g.name, "--fast"}, "would wait at a prompt", "--init '/sbin/init 2'")
	must(t, "set", g.name, "--init", "/sbin/init 2")
	must(t, "start", g.name)
	g.until(t, daemonsUp)
}

// What a move would take from a systemd guest is refused before the freeze.
func TestSystemdBlockers(t *testing.T) {
	g := create(t, debian12.name, "n1")
	g.booted(t)
	migrate := []string{"migrate", g.name, "--to", g.destination}
	for _, file := range []string{"/sys/fs/cgroup/system.slice/cpu.pressure", "/proc/pressure/io"} {
		g.sh(t, `systemd-run -u psi -p Type=notify -p NotifyAccess=all bash -ec \
			'exec 3<>`+file+`; printf "some 500000 2000000\0" >&3; systemd-notify --ready; exec sleep infinity'`)
		fails(t, migrate, "cannot be moved live", "pressure trigger", file)
		g.sh(t, "systemctl stop psi")
	}
	// It looks as if it had been upgraded to Debian 13 while it ran.
	g.sh(t, `cd /usr/lib/*-linux-*/systemd; mv libsystemd-shared-252.so libsystemd-shared-257.so`)
	fails(t, migrate, "cannot be moved live", "newer than at its start")
}

func TestPingWithoutRoot(t *testing.T) {
	g := create(t, debian13.name, "n1")
	const socket = `setpriv --reuid 65534 --regid 65534 --clear-groups perl -e 'socket(S, 2, 2, 1) or die $!'` // AF_INET, SOCK_DGRAM, ICMP
	g.sh(t, socket)
	g.booted(t)
	g.migrate(t)
	g.sh(t, socket)
}
