package switching

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

// dump packs root with a configuration of the given lines, as dump.tar.zst.
func dump(lines string) string {
	return `printf '%s\n' 'hostname: shop' 'memory: 64' 'rootfs: local:1,size=1G' ` + lines + ` >pct.conf && ` + vzdump + `vzdump dump.tar.zst`
}

const (
	busyboxRoot  = `mkdir root && tar xf $TEMPLATES/busybox.tar -C root`
	importDump   = `vzctl-cluster import dump.tar.zst --on n1 `
	unprivileged = `'unprivileged: 1' `
	destroyShop  = `vzctl-cluster destroy shop --force`
)

// granted runs a command that is refused, and then again with the grants that the refusal names.
func granted(command string) string {
	return `eval "` + command + ` $(` + command + ` 2>&1 | sed -n 's/.*trust the source, give \(.*\); to go without.*/\1/p')"`
}

// sharedDir makes a directory that all nodes have, and names it in $NAS.
func sharedDir(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "nas")
	harness.Check(t, os.Mkdir(dir, 0o755))
	t.Setenv("NAS", dir)
}

func TestArchivesGetOnlyWhatIsGranted(t *testing.T) {
	sharedDir(t)
	const asked = `its root is the node's root; it reads and writes the directory /.*/nas as the node's root; it reads and writes the device /dev/kmsg. Nothing was changed.*--grant privileged --grant bind=`
	play(t, []step{
		{busyboxRoot + ` && ` + dump(`"mp0: $NAS,mp=/m" 'dev0: /dev/kmsg'`), 0, `^$`},
		{importDump, 4, asked},
		{importDump + `--dry-run`, 4, asked},
		{importDump + `--no-start --grant privileged --grant bind=$NAS:/m:ro -j`, 4, `"code": "not-granted".*"value": "bind=/[^:]*:/m\\ndevice=/dev/kmsg"`},
		{empty, 0, `^$`},
		{importDump + `--privileged=false --bind-del /m --device-del /dev/kmsg --dry-run`, 0, `would be imported`},
		{importDump + `--privileged --bind $NAS:/m --device /dev/kmsg --dry-run`, 0, `would be imported`},
		{granted(importDump) + ` && vzctl exec shop 'cat /proc/self/uid_map; touch /m/a; ls /dev/kmsg' && ls $NAS`, 0, `is running.* 0 +0 +4294967295\n/dev/kmsg\na$`},
		{`vzctl-cluster backup shop -o backup.tar.zst && ` + destroyShop, 0, `gone`},
		{`vzctl-cluster restore-backup backup.tar.zst --start`, 4, asked},
		{granted(`vzctl-cluster restore-backup backup.tar.zst`) + ` && ` + destroyShop, 0, `was restored.*gone`},
		{`printf 'LOCAL_UID=0\nDEVNODES="kmsg:rw"\nBINDMOUNT=/etc:/m\n' >305.conf && vzctl-cluster import-openvz --conf 305.conf --private root --dry-run -j |
			jq -c '[.spec.privileged, .spec.binds, .spec.devices, [.no_equivalent[].parameter]]'`, 0, `\[(null|false),null,null,\["BINDMOUNT","DEVNODES","LOCAL_UID"\]\]$`},
		{`... ` + empty, 0, `^$`},
	})
}

func TestBindMountKeepsItsOwners(t *testing.T) {
	sharedDir(t)
	const (
		try = `vzctl exec shop 'exec 2>&1; cd /m; stat -c %n=%u:%g data host open team; cat host; echo x >host; echo x >>data; touch open/new team/new; stat -c %u:%g open/new; rm open/new team/new'`
		saw = `^data=1000:1000\nhost=65534:65534\nopen=65534:65534\nteam=65534:0\n[^\n]*Permission denied\n[^\n]*Permission denied\n0:0$`
	)
	play(t, []step{
		{`(cd $NAS && echo mine >data && chown 101000:101000 data && echo secret >host && chmod 600 data host && mkdir -m 777 open && mkdir -m 770 team && chown 0:100000 team)`, 0, `^$`},
		{busyboxRoot + ` && ` + dump(unprivileged+`"mp0: $NAS,mp=/m,shared=1"`), 0, `^$`},
		{granted(importDump), 0, `is running.*no blockers$`},
		{try, 0, saw},
		{`vzctl-cluster restart shop >/dev/null && ` + try, 0, saw},
		{`vzctl exec shop 'setsid sleep 1000 </dev/null >/m/open/log 2>&1 &' && vzctl-cluster migrate shop --to n2 --mode precopy >/dev/null 2>&1 && ` + try, 0, saw},
		{`stat -c %u:%g $NAS/open/log && vzctl exec shop 'pidof sleep' && ` + destroyShop, 0, `^100000:100000\n[0-9]+\n.*gone`},
		{`mv $NAS $NAS.2 && ` + importDump + `--bind $NAS.2:/m`, 4, `its own ID map, 100000.*--grant bind=`},
		{importDump + `--bind $NAS.2:/m --grant bind=$NAS.2:/m,idmap=100000 >/dev/null 2>&1 && ` + try + ` && ` + destroyShop + ` >/dev/null`, 0, saw},

		{`mkdir web && mv root web/rootfs && chown -hR 100000:100000 web/rootfs && printf '%s\n' 'lxc.include = /etc/lxc/ids.conf' "lxc.mount.entry = $NAS.2 m none bind" >web/config`, 0, `^$`},
		{`vzctl-cluster import web`, 2, `owners would change.*--bind /[^ ]*:/m,idmap=ID`},
		{`vzctl-cluster import web --as shop --bind $NAS.2:/m,idmap=100000 >/dev/null 2>&1 && ` + try + ` && ` + destroyShop + ` >/dev/null`, 0, saw},
	})
}

// Nothing in the configuration tells that the source is a file.
func TestRefusedDiskOfIncusCanBeLeftOut(t *testing.T) {
	sharedDir(t)
	const importing = `vzctl-cluster import root --as shop --conf incus.yaml --grant "bind=$NAS/file:/etc/my file,idmap=100000" `
	const advice = `/nas/file.*give --bind-del '/etc/my file'.*'file push'.*nothing was changed$`
	play(t, []step{
		{busyboxRoot + ` && touch $NAS/file && cat >incus.yaml <<END
architecture: x86_64
config: {limits.memory: 64MiB, volatile.idmap.next: '[{"Isuid":true,"Isgid":true,"Hostid":100000,"Nsid":0,"Maprange":65536}]'}
devices:
  root: {type: disk, path: /, pool: default}
  file: {type: disk, path: /etc/my file, source: $NAS/file}
END`, 0, `^$`},
		{importing + `--dry-run`, 4, advice},
		{importing + `--on n1`, 4, advice},
		{importing + `--bind-del '/etc/my file' && echo text | vzctl-cluster file push - 'shop:/etc/my file' && ` + destroyShop, 0, `is running.*gone`},
	})
}

// GNU tar writes the names that its host has for the IDs in an ACL. The guest has one of them too, with another ID.
func TestACLsOfADumpKeepTheirIDs(t *testing.T) {
	play(t, []step{
		{busyboxRoot + ` && echo anna:x:7:7::/:/bin/sh >>root/etc/passwd && touch root/file && setfacl -m u:4321:r,g:4322:r root/file &&
			echo anna:x:4321:4321::/:/bin/sh >passwd && echo team:x:4322: >group &&
			mkdir -p meta/etc/vzdump && printf '%s\n' 'hostname: shop' 'memory: 64' 'rootfs: local:1,size=1G' ` + unprivileged + `>meta/etc/vzdump/pct.conf &&
			unshare -m sh -c 'mount --bind passwd /etc/passwd && mount --bind group /etc/group &&
				tar caf dump.tar.zst --numeric-owner --acls -C meta ./etc/vzdump/pct.conf -C ../root .'`, 0, `^$`},
		{`! ` + importDump, 0, `file.* names "anna".*--host-passwd and --host-group`},
		{importDump + `--host-passwd passwd --host-group group`, 0, `is running`},
		{`vzctl-cluster backup shop -o backup.tar.zst >/dev/null && mkdir back && tar xf backup.tar.zst -C back --xattrs --xattrs-include='*' && getfacl -Rns back`, 0, `user:4321:r.*group:4322:r`},
		{destroyShop, 0, `gone`},
	})
}

// The dry run and the import agree, and a refused import has sent nothing.
func TestDryRunMakesTheChecksOfTheImport(t *testing.T) {
	sharedDir(t)
	steps := []step{{busyboxRoot + ` && ln -s etc root/link && touch $NAS/file`, 0, `^$`}}
	both := func(prepare, flags string, code int, want string) {
		steps = append(steps, step{prepare, 0, `^$`}, step{importDump + flags + ` --dry-run`, code, want}, step{importDump + flags, code, want})
		if code == 0 {
			steps = append(steps, step{destroyShop, 0, `gone`})
		}
	}
	const unchanged = `.*nothing was changed$`
	both(dump(unprivileged+`'mp0: /tank/media,mp=/media'`), `--grant bind=/tank/media:/media,idmap=100000`, 4, `/tank/media`+unchanged)
	both(dump(unprivileged), `--bind $NAS/file:/m`, 4, `/file`+unchanged)
	both(`true`, `--bind /proc/sys:/m`, 4, `no id-mapped mounts`+unchanged)
	both(`true`, `--bind $NAS:/link/m`, 4, `/link is a symbolic link`+unchanged)
	both(`true`, `--init /nothing`, 4, `/nothing, is missing`+unchanged)
	both(`echo '#cloud-config' >data`, `--user-data data`, 4, `no cloud-init`+unchanged)
	both(dump(unprivileged+`'lxc.mount.entry: /dev/ttyUSB9 dev/ttyUSB9 none bind,optional,create=file' 'lxc.mount.entry: /absent a none bind,optional' `+
		`"lxc.mount.entry: $NAS b none bind,optional" "lxc.mount.entry: $NAS/file c none bind,create=file"`), `--grant bind=$NAS:/b,idmap=100000`, 0,
		`only directories.*/nas is mounted.*/absent.*optional, and is left out.*ttyUSB9.*optional, and is left out`)
	both(`head -c 40M /dev/zero | tr '\0' x >root/log && `+dump(unprivileged+`'rootfs: local-zfs:1,size=32M'`), ``, 0, `size of the root="32M".*so it gets 64M`)
	both(`true`, `--diskspace 32M`, 4, `do not fit into its --diskspace of 32 MiB; give --diskspace 64M`+unchanged)
	both(`: >root/log && chown 200000 root/log && `+dump(unprivileged), ``, 4, `log.*owner 200000 is outside`+unchanged)
	play(t, append(steps, step{`... ` + empty, 0, `^$`}))
}

func TestGuestWithItsOwnAddress(t *testing.T) {
	const importing = `vzctl-cluster import web --as shop `
	play(t, []step{
		{`mkdir -p web/rootfs/etc/network && tar xf $TEMPLATES/busybox.tar -C web/rootfs &&
			printf '%s\n' 'iface eth0 inet static' 'address 10.77.1.63/16' 'gateway 10.77.0.7' >web/rootfs/etc/network/interfaces &&
			printf '%s\n' 'lxc.idmap = u 0 100000 65536' 'lxc.net.0.type = veth' 'lxc.net.0.link = br0' >web/config`, 0, `^$`},
		{`vzctl-cluster network create own --driver bridged --bridge vzbr0`, 0, ``},
		{importing + `--network own`, 2, `give --ipadd 10.77.1.63/16, or .*--anti-spoofing no`},
		{importing + `--network own --ipadd 10.77.1.63/16 && vzctl exec shop ip route`, 0, `default via 10.77.0.7`},
		{`... vzlab exec client -- timeout 2 bash -c '</dev/tcp/10.77.1.63/80'`, 0, ``},
		{destroyShop + ` && vzctl-cluster network delete own`, 0, ``},
		{`touch web/rootfs/etc/vzcluster-own-network && printf '%s\n' 'lxc.net.0.ipv4.address = 10.77.1.63/16' 'lxc.net.0.ipv4.gateway = 10.77.0.7' >>web/config && ` +
			importing + `--dry-run`, 0, `give --conf with a configuration without addresses`},
		{`grep -v ipv4 web/config >plain && ` + importing + `--conf plain >/dev/null 2>&1 && vzctl exec shop ip route && ` + destroyShop, 0, `^[^\n]*gone$`},
	})
}

func TestImportRefusesAnOldRoot(t *testing.T) {
	name := func(root string) string {
		return `printf '%s\n' 'lxc.idmap = u 0 100000 65536' "lxc.rootfs.path = ` + root + `" >web/config && vzctl-cluster import web --dry-run`
	}
	play(t, []step{
		{`mkdir -p web/rootfs disk/rootfs && tar xf $TEMPLATES/busybox.tar -C web/rootfs`, 0, `^$`},
		{name(`dir:/other/disk`), 2, `names the root "dir:/other/disk".*--conf`},
		{name(`dir:$PWD/disk/rootfs`), 2, `names the root`},
		{name(`overlay:/var/lib/lxc/base/rootfs:/var/lib/lxc/web/delta0`), 2, `names the root`},
		{`vzctl-cluster import web/rootfs --conf web/config --dry-run`, 0, `would be imported`},
		{name(`dir:/elsewhere/web/rootfs`), 0, `not an older copy.*would be imported`},
		{name(`$PWD/web/rootfs`), 0, `^no equivalent: network[^\n]*\n[^\n]*would be imported`},
	})
}

// Incus answers for every member of its cluster. Here the number of its process is that of another container's init.
func TestImportProvesWhichContainerItReads(t *testing.T) {
	oldHost(t, "lxc")
	const incus = `#!/bin/sh
case $1 in
info) echo "Location: member2"; echo "PID: $(lxc-info -p -H -n web)" ;;
config) printf 'config:\n  a: b\ndevices:\n  root: {type: disk, path: /}\n' ;;
*) touch /vz/old/signals/stopped ;;
esac
`
	play(t, []step{
		{startsWeb + " && old 'cat >/vz/old/bin/incus; chmod 755 /vz/old/bin/incus' <<'END'\n" + incus + "END", 0, `^$`},
		{from + `far --stop-timeout 1s`, 4, `^error[^\n]*runs on the member member2.*ssh://root@member2/far; nothing was changed$`},
		{`old 'ls /vz/old/signals; mkct twin busybox 53 && lxc-start -d -n twin' && ` + from + `twin --dry-run`, 4, `^error[^\n]*both incus and lxc-info run a container twin`},
	})
}

func TestRoutesOfARunningContainer(t *testing.T) {
	const routes = ` >/dev/null 2>&1 && vzctl exec shop 'ip route | grep via | cut -d " " -f 1-3 | sort'`
	play(t, []step{
		{`vzctl-cluster create shop --ostemplate busybox --ipadd 10.77.1.62/16 --route 192.168.50.0/24,via=10.77.0.7 --on n1 --start` + routes, 0, `^192.168.50.0/24 via 10.77.0.7\ndefault via 10.77.0.1$`},
		{`vzctl-cluster set shop --route 192.168.51.1,via=10.77.0.8 --route default,via=10.77.0.9` + routes, 0, `^192.168.51.1 via 10.77.0.8\ndefault via 10.77.0.9$`},
		{`vzctl-cluster migrate shop --to n2` + routes, 0, `^192.168.51.1 via 10.77.0.8\ndefault via 10.77.0.9$`},
		{`vzctl-cluster set shop --route none` + routes, 0, `^default via 10.77.0.1$`},
		{destroyShop, 0, `gone`},
	})
}
