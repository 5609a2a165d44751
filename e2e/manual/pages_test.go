package manual

// site gives the lab what all pages assume: the LAN 192.0.2.0/24, and the template debian-13, which is BusyBox with the files that examples name.
// Its httpd stands in for nginx.
const site = `mkdir -p "$SCRATCH"
for i in 1 2 3; do vzlab exec n$i -- ip address add 192.0.2.2$i/24 dev vzbr0; done
vzlab exec client -- ip address add 192.0.2.9/24 dev eth0
busybox root
mkdir -p root/etc/nginx root/var/log/nginx root/home/anna
echo 'anna:x:1000:1000::/home/anna:/bin/sh' >>root/etc/passwd
echo 'anna:*:1::::::' >>root/etc/shadow
ln -s /bin/true root/usr/bin/cloud-init
vz template import debian-13 root`

// inTurn are the pages that need the cluster to themselves.
var inTurn = []page{
	// These two come first, because they print the first IDs of migrations and of evacuations.
	{file: "docs/jobs.md", setUp: `guest web n1; vz migrate web --to n2`},
	{file: "docs/maintenance.md", setUp: `for i in 1 2 3; do guest db$i n$i --anti-affinity db; done`},
	{
		file: "README.md",
		// The network is the one that vzcluster-setup makes.
		setUp:   `vz network create main --driver vxlan --subnet 10.213.0.0/16 --nat --nat-address 192.0.2.50; vz network default main`,
		cleanUp: `vz network default --clear; vz network remove main`,
	},
	{file: "docs/first-week.md"},
	{file: "docs/migration.md", setUp: `guest web1 n1`},
	{
		file: "docs/backup.md",
		setUp: `restic init
printf 'RESTIC_REPOSITORY=%s\nRESTIC_PASSWORD=%s\n' "$RESTIC_REPOSITORY" "$RESTIC_PASSWORD" | install -m 600 /dev/stdin "$SCRATCH/offsite.env"
guest 101 n1 --name web1 --ipadd 192.0.2.101/24`,
		finish: `vz backup-schedule delete --all; vz backup-schedule delete --pool db`,
	},
	{
		file: "docs/storage.md",
		// The mount is in the namespace of the lab's host.
		setUp: `mkdir -p "$SCRATCH/srv/media"; vzlab exec n1 -- mount --bind "$SCRATCH/srv" /srv
guest web1 n1; guest vpn1 n1`,
		cleanUp: `vzlab exec n1 -- umount /srv; vz layout --default dir`,
	},
	{file: "docs/shared-storage.md"},
	{
		file: "docs/networking.md",
		cleanUp: `vz network set default --anti-spoofing no; vz security-group remove db; vz security-group remove web
for net in back lan dmz public; do vz network remove $net; done`,
	},
	{
		file: "docs/guests.md",
		setUp: `xz -0 <"$TEMPLATES/busybox.tar" >rootfs.tar.xz
mkdir .ssh; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
echo 'events {}' >nginx.conf; echo '#cloud-config' >web.yaml`,
	},
	{
		file: "docs/switching.md",
		setUp: `busybox root; mkdir -p meta/etc/vzdump
printf '%s\n' 'arch: amd64' 'hostname: web' 'memory: 512' 'rootfs: local:subvol-101-disk-0,size=1G' 'unprivileged: 1' >meta/etc/vzdump/pct.conf
tar c -C meta ./etc/vzdump/pct.conf -C ../root . | zstd -q >vzdump-lxc-101-2026_01_01-00_00_00.tar.zst`,
	},
	{
		file: "docs/openvz.md",
		setUp: `busybox private/102; mkdir conf; echo 'PHYSPAGES="0:128M"' >conf/102.conf
busybox root; mkdir root/etc/vzdump; cp conf/102.conf root/etc/vzdump/vps.conf
tar c -C root . | lzop >vzdump-openvz-103-2015_01_01-00_00_00.tar.lzo`,
	},
	{
		file:   "docs/placement.md",
		setUp:  `vz node label n2 rack=r2; vz node label n3 rack=r3`,
		finish: `vz rebalance set mode=advise`,
	},
	{
		file:  "docs/failures.md",
		setUp: `guest db n1`,
		before: map[string]func(*reader){
			"--replica auto": func(r *reader) { r.fixture(`vz destroy mail --force`) },
			// With --ha the masters would fail it over before the reader does.
			"copies db": func(r *reader) {
				r.fixture(`vz set db --ha no`)
				r.awaitOutput("list -H -o replicaage", "s\n")
				r.lose("n1")
			},
			"node recover": func(r *reader) {
				r.fixture(`vz drop-kept db; vz destroy db --force; guest web n3 --storage shared`)
				r.lose("n3")
			},
		},
	},
}

// together are the pages that name different containers, and leave the nodes as they are.
var together = []page{
	{file: "docs/fidelity.md", setUp: `guest db1 n1`},
	{file: "docs/security.md"},
	{file: "docs/lab.md", setUp: `ln -s "$(dirname "$(command -v vzprobe)")" bin`, outside: true},
	{file: "docs/resources.md", setUp: `guest web n3`},
}

// elsewhere names the suites that run the examples of other pages.
var elsewhere = map[string]string{
	"docs/ansible.md":  "e2e/client",
	"docs/client.md":   "e2e/client",
	"docs/api.md":      "e2e/web",
	"docs/masters.md":  "e2e/masters",
	"docs/opentofu.md": "e2e/tofu",
}

// unmarked are the pages whose commands need no tag. They are only checked.
var unmarked = []string{"docs/cli.md", "docs/web.md"}
