package archives

import "testing"

// Placement and dry runs know what a node would refuse to unpack, although its capacity allows the reservation.
func TestPlacementKnowsTheRoomForUnpacking(t *testing.T) {
	r := start(t)
	r.write(root(func(p packer) { p.spaces("x", 150) }))
	r.want(t, `digest`, `call /templates/large --upload-file bomb
		vzctl-cluster create big --ostemplate busybox --ram 64M --diskspace 800M; sleep 2`)
	r.write(packed(func(p packer) {
		p.file("etc/vzdump/pct.conf", "hostname: c\nmemory: 64\nrootfs: local:x,size=160M\nunprivileged: 1\n")
		p.file("bin/sh", "")
		p.spaces("x", 150)
	}))
	commands := []string{"create c --ostemplate large --ram 64M --diskspace 160M", "import bomb --diskspace 160M --no-start"}
	for _, command := range commands {
		for _, flags := range []string{"--dry-run", "", "--on n1 --dry-run", "--on n1"} {
			r.want(t, `disk is full.*reserved.*"code": *"no-room".*exit 4`, "vzctl-cluster "+command+" "+flags+" -j 2>&1 || echo exit $?")
		}
	}
	r.want(t, `\n1\s*$`, "vzctl-cluster list -a -j | jq length")
	r.want(t, ``, "vzctl-cluster set big --diskspace 640M")
	r.want(t, `1 of 2 would fit`, "vzctl-cluster "+commands[0]+" --count 2 --dry-run 2>&1 || true")
	r.want(t, ``, "vzctl-cluster "+commands[0]+" --dry-run; vzctl-cluster "+commands[0])
}

// What containers have written is missing from the free room already, and is not kept for them again.
func TestDataCountOnce(t *testing.T) {
	r := start(t)
	r.want(t, ``, `vzctl-cluster create a --ostemplate busybox --ram 64M --diskspace 400M --volume data,mp=/data,size=400M --start
		vzctl-cluster exec a -- sh -c 'for dir in / /data; do yes | head -c 300000000 >$dir/x; done'
		vzctl-cluster create b --ostemplate busybox --ram 64M --diskspace 100M`)
}

func TestRollbackOnAReservedDisk(t *testing.T) {
	r := start(t)
	r.want(t, ``, `vzctl-cluster create a --ostemplate busybox --ram 64M --diskspace 100M --start
		vzctl-cluster exec a -- sh -c 'mkdir /many; cd /many; seq 12000 | xargs touch'
		vzctl-cluster create big --ostemplate busybox --ram 64M --diskspace 860M
		vzctl-cluster snapshot create a s1; vzctl-cluster snapshot restore a s1 --yes`)
}
