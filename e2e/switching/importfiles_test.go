package switching

import "testing"

const (
	// makeRoot makes the directory root, with files that are easily lost.
	makeRoot = `mkdir -p root/srv/data && cd root && tar xf $TEMPLATES/busybox.tar && echo mine >own && chown 1234:5678 own && ln own own2 && chmod 4750 own &&
		echo row >srv/data/db && ln srv/data/db srv/data/db2 && chown -R 70:71 srv/data && chmod 750 srv/data && truncate -s 1G srv/data/sparse && cd ..`
	showFiles = `'stat -c %u:%g:%a:%h /own /srv/data/db; stat -c %u:%a /srv/data; cat /srv/data/db; ls /etc/vzdump 2>&1 | grep -c "No such"'`
	wantFiles = `^1234:5678:4750:2\n70:71:644:2\n70:750\nrow\n1$`
	// vzdump packs root and pct.conf as Proxmox does.
	vzdump = `vzdump() { mkdir -p meta/etc/vzdump && cp pct.conf meta/etc/vzdump && tar c --sparse --numeric-owner --acls --xattrs -C meta ./etc/vzdump/pct.conf -C ../root . | zstd -q >$1; }; `
	empty  = `vzctl-cluster list -H; for n in n1 n2; do vzlab exec $n -- find /vz/private -mindepth 1 -maxdepth 2 ! -name '.*' ! -name skeleton; done`
)

// The way of docs/switching.md.
func TestImportFirewall(t *testing.T) {
	const (
		conf = `printf '%s\n' 'hostname: walled' 'memory: 64' 'rootfs: local:1,size=1G' 'unprivileged: 1' 'net0: name=eth0,bridge=vmbr0,firewall=1,ip=10.77.1.47/16' >meta/etc/vzdump/pct.conf`
		own  = `printf '%s\n' '[OPTIONS]' 'enable: 1' '[RULES]' 'IN SSH(ACCEPT) -source office' 'IN ACCEPT -p udp -sport 53' 'IN HTTP(ACCEPT)' >meta/etc/vzdump/pct.fw`
		pack = `tar c -C meta ./etc/vzdump/pct.conf `
	)
	play(t, []step{
		{makeRoot + ` && mkdir -p meta/etc/vzdump && ` + conf + ` && ` + own + ` && ` + pack + `./etc/vzdump/pct.fw -C ../root . >with.tar`, 0, `^$`},
		{`vzctl-cluster import with.tar --dry-run && vzctl-cluster security-group list`, 0, `alias office.*--cluster-firewall.*-sport.*pve-walled, which allows: in tcp 80; answers.*nothing was changed\nGROUP[A-Z ]*$`},
		// What is not the second entry is the guest's.
		{`cp -a meta/etc/vzdump root/etc && ` + pack + `-C ../root . >without.tar && vzctl-cluster import without.tar --dry-run`, 0, `^no equivalent: net0 firewall="1": its rules were not given`},
		{`vzctl-cluster import with.tar --firewall meta/etc/vzdump/pct.conf`, 2, `line 1.*in no section`},
		{`vzctl-cluster import with.tar --init /bin/false; vzctl-cluster security-group show pve-walled`, 3, `nothing was imported.*unknown`},
		{`printf '[OPTIONS]\r\nenable: 1\r\n[ALIASES]\r\noffice 10.77.9.0/24\r\n' >cluster.fw && vzctl-cluster import with.tar --cluster-firewall cluster.fw`, 0, `was imported and is running`},
		{`vzctl-cluster security-group show pve-walled`, 0, `in tcp 22 from 10.77.9.0/24\n.*in tcp 80\n.*\(walled\) 10.77.1.47`},
		{`vzctl-cluster destroy walled --yes --force && vzctl-cluster security-group remove pve-walled`, 0, `is gone$`},
	})
}

func TestImportVzdump(t *testing.T) {
	play(t, []step{
		{makeRoot + ` && cp $DATA/101.conf pct.conf && ` + vzdump + `vzdump vzdump-lxc-501-2026_01_01-00_00_00.tar.zst`, 0, `^$`},
		{`vzctl-cluster import vzdump-lxc-501-* --dry-run && vzctl status 501`, 0, `section="before".*keyctl.*firewall.*vmbr0.*would be imported.*deleted`},
		{`vzctl-cluster import vzdump-lxc-501-* --on n1`, 0, `shop.* was imported and is running on n1\n.*shop.*: no blockers$`},
		{`vzctl exec shop ` + showFiles, 0, wantFiles},
		{`vzctl exec shop 'hostname; ip addr show eth0; ip route; grep -c " /srv/data " /proc/mounts'`, 0, `^shop.example.test\n.*bc:24:11:00:00:01.*10.77.1.40/16.*default via 10.77.0.1.*\n1$`},
		{`vzlist -H -o physpages.l,swappages.l,cpus,cpulimit,cpuunits,description 501 && ! test -e executed`, 0, `^ +32768 +16384 +2 +150 +2000 The shop: café \$\(touch executed\)$`},
		{`vzctl-cluster migrate shop --to n2 && vzctl exec shop ` + showFiles + ` | tr '\n' ' '`, 0, `1234:5678:4750:2 70:71:644:2 70:750 row 1 $`},

		{`vzctl-cluster import vzdump-lxc-501-*`, 4, `exists already.*--as; nothing was changed$`},
		{`vzctl-cluster import vzdump-lxc-501-* --as copy`, 4, `mac bc:24:11:00:00:01: container .*--new-mac`},
		{`vzctl-cluster import vzdump-lxc-501-* --as copy --new-mac`, 4, `10.77.1.40/16: container .*shop.* has this address.*nothing was changed$`},
		{`vzctl-cluster import vzdump-lxc-501-* --as copy --new-mac --ipadd 10.77.1.41 --init /nothing`, 4, `/nothing.*nothing was changed$`},
		{`head -c 500000 vzdump-lxc-501-* | vzctl-cluster import - --as copy`, 2, `incomplete`},
		{`head -c 5000 /dev/zero | tr '\0' x >junk; vzctl-cluster import junk`, 2, `not a tar archive`},
		{`vzctl-cluster import $TEMPLATES/busybox.tar`, 2, `without the configuration.*--conf`},
		{`vzctl-cluster import vzdump-lxc-501-* --conf junk`, 2, `not the configuration of`},
		{`vzctl-cluster destroy shop --force`, 4, `protect`},
		{`vzctl-cluster set shop --protect no && vzctl-cluster destroy shop --force`, 0, `gone`},

		{`head -c 80M /dev/urandom >root/srv/data/large && vzctl-cluster import root --conf pct.conf --dry-run`, 0, `mp0=.*so it gets 112M.*would be imported`},
		{`vzctl-cluster import root --conf pct.conf --volume mp0,size=64M`, 4, `volume mp0.*do not fit into its size of 64 MiB.*nothing was changed$`},
		{`rm -r root/srv/data/* && sed -i 's/backup=1,//; /^protection/d' pct.conf && ` + vzdump + `vzdump vzdump-lxc-100-x.tar.zst && vzctl-cluster import vzdump-lxc-100-*`, 2, `lacks the files of the volume at /srv/data`},
		{`vzctl-cluster import vzdump-lxc-100-* --allow-empty /srv/data --no-start -j`, 0, `"name": "shop".*"state": "stopped".*"format": "proxmox".*"parameter": "CTID"`},
		{`vzctl-cluster destroy shop`, 0, `gone`},
		{`... ` + empty, 0, `^$`},
	})
}

// Users and groups have different ranges, and one user is the host's own.
const lxcConfig = `# café
lxc.include = /usr/share/lxc/config/common.conf
lxc.idmap = u 0 200000 1234
lxc.idmap = u 1234 1000 1
lxc.idmap = g 0 300000 65536
lxc.uts.name = Web_1
lxc.net.0.type = veth
lxc.net.0.link = lxcbr0
lxc.net.0.hwaddr = 00:16:3e:00:00:42
lxc.net.0.ipv4.address = 10.77.1.42/255.255.0.0
lxc.hook.pre-start = touch executed
`

func TestImportLXCDirectory(t *testing.T) {
	play(t, []step{
		{makeRoot + ` && mkdir web && mv root web/rootfs && cd web/rootfs && chown -hR 200000:300000 . && chown 1000:305678 own && chmod 4750 own && chown -R 200070:300071 srv/data`, 0, `^$`},
		{"iconv -t latin1 -f utf8 <<'END' | sed 's/$/\\r/' >web/config\n" + lxcConfig + "END", 0, `^$`},
		{`vzctl-cluster import web && ! test -e executed`, 0, `hooks are not run.*web-1.* is running.*no blockers$`},
		{`vzctl exec web-1 ` + showFiles, 0, wantFiles},
		{`vzctl exec web-1 ip addr show eth0`, 0, `00:16:3e:00:00:42.*10.77.1.42/16`},
		{`vzctl-cluster destroy web-1 --force`, 0, `gone`},
	})
}
