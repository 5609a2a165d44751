package switching

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

// oldHost runs a host with LXC or Incus beside n2, until the test ends.
func oldHost(t *testing.T, kind string) {
	keys := t.TempDir()
	t.Setenv("KEYS", keys)
	if out, err := exec.Command("ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", keys+"/key").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	var log bytes.Buffer
	cmd, err := c.Lab.Command(context.Background(), "n2", "unshare", "-m", "testdata/oldhost.sh", kind, harness.Cache(), keys, os.Getenv("NAS"))
	if err == nil {
		cmd.Stdout, cmd.Stderr = &log, &log
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			logNetwork(t)
		}
		stop := `old 'rm -f /vz/old/signals/hold; for c in $(ls /vz/old/lxc); do lxc-stop -k -n $c; done; true'`
		if kind == "incus" {
			stop = `old 'incus stop --all --force; incus admin shutdown'`
		}
		playIn(context.Background(), t, keys, []step{{stop, 0, ``}})
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("the old host:\n%s", log.String()[max(0, log.Len()-1500):])
		}
	})
	play(t, []step{{`... old true`, 0, ``}})
}

// logNetwork shows what decides whether the client reaches a container of the old host.
func logNetwork(t *testing.T) {
	for _, host := range []string{"client", "n2"} {
		out, err := c.Lab.Exec(context.Background(), host, "sh", "-c", "nft list ruleset; ip neigh; bridge link; bridge fdb show dynamic")
		t.Logf("the network of %s (error: %v):\n%s", host, err, out)
	}
}

const from = `vzctl-cluster import --on n1 --from ssh://root@n2:2222/`

// The original and its import answer at one address, and every row that either has confirmed is there in the end.
func TestImportDatabaseOverSSH(t *testing.T) {
	oldHost(t, "lxc")
	play(t, []step{
		{`old 'mkct db debian-postgres 50 && mkct user debian-postgres 51 "lxc.init.cmd = /bin/sleep 1000" && lxc-start -d -n db && lxc-start -d -n user'`, 0, `^$`},
		{`echo 'old "lxc-attach -n user -- env PGHOST=10.77.1.50 PGUSER=postgres PGCONNECT_TIMEOUT=2 LC_ALL=C $1"' >sql; chmod +x sql`, 0, `^$`},
		{`... ./sql 'psql -c "create table t (n int)"'`, 0, `CREATE TABLE`},
		{`./sql 'pgbench -q -i -s 2'`, 0, `done`},
		{`./sql 'sh -c "n=0; until [ -e /stop ]; do n=\$((n+1)); psql -qc \"insert into t values (\$n)\" && echo \$n; done >/confirmed; touch /stopped"' >/dev/null 2>&1 </dev/null &`, 0, `^$`},
		{`... ./sql 'cat /confirmed' | wc -l`, 0, `^[0-9]{2,}$`},
		{from + `db`, 0, `round 1: .*last round: .*db.* was imported and is running on n1 after [0-9.]+ s of downtime; the original on n2 is stopped, and its autostart is off\n.*db.*: no blockers$`},
		{`old 'lxc-info -s -H -n db; grep start.auto /vz/old/lxc/db/config'`, 0, `^STOPPED\nlxc.start.auto = 0$`},
		{`vzctl exec db 'ip addr show eth0'; vzlist -H -o physpages.l db`, 0, `00:16:3e:00:00:50.*10.77.1.50/16.* 102400$`},
		{`... ./sql 'psql -Atc "select count(*) from pgbench_accounts"'`, 0, `^200000$`},
		{`./sql 'sh -c "until [ -e /moved ]; do echo \"insert into pgbench_history (tid) values (1);\"; sleep 0.02; done | psql -q -v ON_ERROR_STOP=1"' &
			until ./sql 'psql -Atc "select 1 from pgbench_history"' | grep 1 >/dev/null; do :; done
			vzctl-cluster migrate db --to n2 --mode precopy && sleep 1 && kill -0 $! && ./sql 'touch /moved' && wait $! && echo one session`, 0, `one session$`},
		{`... ./sql 'sh -c "touch /stop; ls /stopped"'`, 0, `stopped`},
		{`./sql 'psql -Atc "select n from t"' | sort >stored; ./sql 'cat /confirmed' | sort | comm -23 - stored`, 0, `^$`},
		{`vzctl-cluster destroy db --force`, 0, `gone`},
	})
}

// churn changes a tree in every way that a round has to carry. What its shutdown does is left for the last round.
const churn = `cd /srv; n=0
step() {
	n=$((n + 1))
	for d in data tree; do (
		mkdir -p $d; cd $d
		rm -rf gone* flip.old; mkdir gone$n; echo $n >gone$n/file
		if [ -d flip ]; then rm -r flip; ln -s /etc flip; else rm -f flip; mkdir flip; echo $n >flip/passwd; fi
		mv moved* moved$n || { mkdir moved$n; echo fixed >still; ln still moved$n/link; }
		echo $n >>log; chmod 6$((n % 8))0 log
	) 2>/dev/null; done
}
[ "$1" ] || while :; do step; sleep 0.02; done
killall churn; sleep 0.3; n=9000; step
mv old renamed; rm -r directory; echo file >directory; chown 7:8 owned; echo other >same; touch -d 2020-01-01 same
`

func TestImportFromProxmoxOverSSH(t *testing.T) {
	oldHost(t, "lxc")
	const root = `/vz/old/lxc/502/rootfs`
	play(t, []step{
		{`old 'mkdir -p /vz/old/volume && mount -t tmpfs -o uid=900000,gid=900000,mode=750 tmpfs /vz/old/volume &&
			mkct 502 busybox 40 "lxc.mount.entry = /vz/old/volume srv/data none bind,create=dir 0 0" "lxc.net.0.hwaddr = bc:24:11:00:00:01"'`, 0, `^$`},
		{`sed /^protection/d $DATA/101.conf | old 'cat >/etc/pve/lxc/502.conf'`, 0, `^$`},
		{"old 'cat >" + root + "/churn' <<'END'\n#!/bin/sh\n" + churn + "END", 0, `^$`},
		{`old 'cd ` + root + ` && chmod +x churn && echo "::shutdown:/bin/sh /churn last" >>etc/inittab && lxc-start -d -n 502'`, 0, `^$`},
		{`old 'lxc-attach -n 502 -- sh -ec "cd /srv; mkdir -p old/sub directory/sub hidden; echo a >old/sub/a; ln old/sub/a kept; echo first >same; touch -d 2020-01-01 same
			touch owned \"a b*[\" \$(printf \"caf\\351\"); mkfifo fifo; echo under >hidden/under; mount -t tmpfs tmpfs hidden; touch hidden/over
			head -c 6000000 /dev/urandom >large; sleep 2; setsid /churn >/dev/null 2>&1 </dev/null &"'`, 0, `^$`},
		{`old 'mkdir -p /etc/pve/firewall && printf "[OPTIONS]\nenable: 1\n[RULES]\nIN SSH(ACCEPT) -source office\n" >/etc/pve/firewall/502.fw &&
			printf "[OPTIONS]\nenable: 1\n[ALIASES]\noffice 10.77.9.0/24\n" >/etc/pve/firewall/cluster.fw'`, 0, `^$`},
		{from + `502 --dry-run && old 'lxc-info -s -H -n 502'`, 0, `would be imported to n1; nothing was changed\nRUNNING$`},
		{from + `502`, 0, `round 2: .*last round: [0-9.]+ ?[BK].*shop.* is running on n1.*no blockers$`},
		{`old 'grep -m1 onboot /etc/pve/lxc/502.conf'; vzctl exec 502 'grep -c " /srv/data " /proc/mounts; cat /srv/hidden/*'`, 0, `^onboot: 0\n1\nunder$`},
		{`vzctl-cluster security-group show pve-shop`, 0, `in tcp 22 from 10.77.9.0/24\n.*\(shop\) 10.77.1.40`},
		{`vzctl exec 502 "$(manifest /srv /bin /www)" >here && vzctl-cluster destroy 502 --force && vzctl-cluster security-group remove pve-shop`, 0, `gone`},
		{`old 'pct start 502' && manifest /srv /bin /www | old 'lxc-attach -n 502 sh' | diff -a - here && grep -ac 'moved9001/link.* 2 ' here`, 0, `^2$`},
	})
}

// lose runs an import until the old host's tar is held, and then cuts its connection.
func lose(cut string) string {
	return from + `web & until old 'ls /vz/old/signals/held' >/dev/null 2>&1; do sleep 0.1; done; ` + cut + `; wait $!`
}

const (
	webRuns   = `... vzlab exec client -- bash -c 'exec 3<>/dev/tcp/10.77.1.52/80; printf "GET / HTTP/1.0\r\n\r\n" >&3; cat <&3' && old 'lxc-info -s -H -n web; grep start.auto /vz/old/lxc/web/config'`
	wantWeb   = `It works.*RUNNING\nlxc.start.auto = 1$`
	killSSH   = `vzlab exec client -- sh -c 'kill $(cat /run/ssh.pid)'`
	holdLast  = `old 'echo "lxc.hook.post-stop = /bin/touch /vz/old/signals/hold" >>/vz/old/lxc/web/config; lxc-stop -k -n web; lxc-start -d -n web'`
	letGo     = `old 'rm -rf /vz/old/signals/*'`
	startsWeb = `old 'mkct web busybox 52 && lxc-start -d -n web'`
)

func TestFailedImportLeavesTheOriginalRunning(t *testing.T) {
	oldHost(t, "lxc")
	play(t, []step{
		{startsWeb, 0, `^$`},
		{from + `nobody`, 4, `has a container nobody; nothing was changed$`},
		{`vzctl-cluster import --from ssh://root@n2:2223/web`, 5, `ssh connection failed.*refused`},
		{`old 'mkct twin busybox 53 && lxc-start -d -n twin' && ` + from + `web --ipadd 10.77.1.53/16`, 4, `10.77.1.53: it is in use.*nothing was changed$`},
		{`old 'touch /vz/old/lxc/web/rootfs/secret; chmod 600 /vz/old/lxc/web/rootfs/secret' && ` + from + `web`, 4, `secret.*Permission denied.*nothing was imported; the original was not stopped$`},
		{`old 'rm /vz/old/lxc/web/rootfs/secret' && ` + from + `web --diskspace 1M`, 4, `do not fit.*nothing was imported; the original (was not stopped|runs again)$`},
		{from + `web --init /nothing --dry-run`, 4, `/nothing.*nothing was changed$`},
		{from + `web --init /nothing`, 4, `/nothing.*nothing was imported; the original was not stopped$`},
		{from + `web --init '/bin/sleep 0'`, 4, `nothing was imported; the original runs again$`},
		{from + `web --bind /vz/absent:/mnt`, 4, `/vz/absent.*(nothing was changed|the original was not stopped)$`},
		{webRuns, 0, wantWeb},

		{`old 'touch /vz/old/signals/hold /vz/old/signals/later'; ` + lose(killSSH), 5, `ssh connection failed.*nothing was imported; the original was not stopped$`},
		{holdLast + ` && ` + letGo, 0, `^$`},
		{lose(killSSH), 5, `stopping the original.*ssh connection failed.*nothing was imported; n2 starts the original again`},
		{webRuns, 0, wantWeb},
		{letGo + `; set -m; ` + lose(`kill -INT -- -$!`), 130, `interrupted; nothing was imported`},
		{webRuns, 0, wantWeb},
		{letGo + `; ` + lose(`kill -9 $!`), 137, `stopping the original`},
		{webRuns, 0, wantWeb},
		{`... ` + empty, 0, `^$`},
	})
}

// It does not heed the order to stop, has a bind mount, and a device node that no container here may have.
func TestImportPrivilegedOverSSH(t *testing.T) {
	oldHost(t, "lxc")
	play(t, []step{
		{`old 'mkdir /vz/old/media && echo film >/vz/old/media/a && mkct raw busybox 55 "lxc.signal.halt = SIGWINCH" "lxc.mount.entry = /vz/old/media media none bind,ro,create=dir 0 0" &&
			cd /vz/old/lxc/raw && sed -i /idmap/d config && chown -hR 0:0 rootfs && mknod rootfs/disk b 8 0 && ln rootfs/disk rootfs/disk2 &&
			setfattr -n user.note -v kept rootfs/www && setfacl -m u:77:r rootfs/www/index.html && lxc-start -d -n raw'`, 0, `^$`},
		{from + `raw --on n2 --stop-timeout 1s --grant privileged --grant bind=/vz/old/media:/media:ro`, 0, `own /vz/old/media is mounted.*is privileged.*device node "/disk2?" is left out.*was killed.*is running on n2.*bind`},
		{`vzctl exec raw 'cat /proc/self/uid_map /media/a; ls /disk* 2>&1'; true`, 0, `^ +0 +0 +4294967295\nfilm\nls: .*No such`},
		{`vzctl-cluster backup raw -o raw.tar.zst && tar -tvv --xattrs --xattrs-include='*' -f raw.tar.zst rootfs/www rootfs/media`, 0, `user.note.*system.posix_acl_access`},
		{`vzctl-cluster destroy raw --force`, 0, `gone`},
	})
}

// The connection ends when the host has been told to keep the original stopped, and before it has confirmed that.
func TestImportLosesItsLastAnswer(t *testing.T) {
	oldHost(t, "lxc")
	const sed = `#!/bin/sh\n/bin/sed "$@"\ncase $* in *" 0/"*) touch /vz/old/signals/held; sleep 2 ;; esac\n`
	play(t, []step{
		{startsWeb + ` && printf '` + sed + `' | old 'cat >/vz/old/bin/sed; chmod 755 /vz/old/bin/sed'`, 0, `^$`},
		{lose(killSSH), 5, `last round.*nothing was imported; the original runs again$`},
		{webRuns, 0, wantWeb},
		{`... ` + empty, 0, `^$`},
	})
}

// No packet tells the old host that the connection is gone.
func TestImportOverSilentConnection(t *testing.T) {
	oldHost(t, "lxc")
	const (
		port = `$(vzlab exec client -- ss -Htn state established dport = :2222 | awk '{sub(/.*:/, "", $3); print $3}')`
		drop = `vzlab exec client -- nft "add table inet lost; add chain inet lost out { type filter hook output priority 0; }; add rule inet lost out tcp dport 2222 tcp sport ` + port + ` counter drop"`
	)
	play(t, []step{
		{startsWeb + ` && ` + holdLast + ` && ` + letGo, 0, `^$`},
		{lose(`sleep 1; ` + drop), 5, `ssh connection failed.*nothing was imported; n2 starts the original again`},
		{`... old 'lxc-info -s -H -n web'`, 0, `RUNNING`},
		{webRuns, 0, wantWeb},
		{`vzlab exec client -- nft delete table inet lost; ` + empty, 0, `^$`},
	})
}

// setUpIncus begins a command for the old host, with which a template becomes the image "image". It lacks its closing quote.
func setUpIncus(template string) string {
	raw := "lxc.cgroup.relative = 1"
	if template == "busybox" {
		raw += "\nlxc.signal.halt = SIGUSR2"
	}
	return `old 'incus admin waitready && incus storage create default dir && incus profile device add default root disk path=/ pool=default &&
		incus profile device add default eth0 nic nictype=bridged parent=vzbr0 && incus profile set default limits.memory=128MiB &&
		incus profile set default raw.lxc="` + raw + `" &&
		printf "architecture: x86_64\ncreation_date: 1\n" >metadata.yaml && tar cf meta.tar metadata.yaml && incus image import meta.tar /templates/` + template + `.tar --alias image`
}

func TestImportFromRealIncus(t *testing.T) {
	oldHost(t, "incus")
	// exec carries output and errors apart: their order holds only where the guest joins them.
	const show = `vzctl exec shop 'hostname; stat -c %u:%g /own; cat /srv/data/db 2>&1; ip addr show eth0'; vzlist -H -o physpages.l,cpus shop`
	play(t, []step{
		{setUpIncus("busybox") + ` &&
			incus launch image shop -c limits.cpu=1 -c boot.autostart=true && incus snapshot create shop early &&
			incus storage volume create default data && incus storage volume attach default data shop /srv/data &&
			incus exec shop -- sh -c "touch /own; chown 12:34 /own; echo row >/srv/data/db; ip addr add 10.77.1.54/16 dev eth0"' </dev/null`, 0, ``},
		{`old 'incus config get shop volatile.eth0.hwaddr' >mac && old 'exported shop gzip' >shop.tar.gz`, 0, `^$`},
		{`vzctl-cluster import shop.tar.gz`, 2, `lacks the files of the volume at /srv/data`},
		{from + `shop`, 0, `shop.* is running on n1 after .*autostart is off\n.*no blockers$`},
		{`{ ` + show + `; } | sed "s/$(cat mac)/MAC/"`, 0, `^shop\n12:34\nrow\n.*ether MAC .*10.77.1.54/16.* 32768 +1$`},
		{`old 'incus list -c s -f csv; incus config get shop boot.autostart'`, 0, `^STOPPED\nfalse$`},
		{`vzctl-cluster destroy shop --force`, 0, `gone`},
		{`vzctl-cluster import shop.tar.gz --allow-empty /srv/data --ipadd 10.77.1.54`, 0, `snapshot="early".*shop.* is running.*no blockers$`},
		{`{ ` + show + `; } 2>&1 | sed "s/$(cat mac)/MAC/"`, 0, `^shop\n12:34\n.*No such file.*ether MAC .*10.77.1.54/16.* 32768 +1$`},
		{`vzctl-cluster destroy shop --force`, 0, `gone`},
		{from + `shop`, 4, `not running`},
		{`old 'incus start shop' && ` + from + `shop --init '/bin/sleep 0'`, 4, `the original runs again$`},
	})
}
