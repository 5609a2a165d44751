package vm

import (
	"fmt"
	"os"
	"strings"
)

const cephIP = "192.0.2.2"

// startServers runs the kernel's NFS server in a VM and Ceph outside, and gives the hosts, which have not booted yet, the storages nfs3, nfs4 and ceph.
func (l *lab) startServers() {
	t, dir := l.t, l.path("disks", "ceph")
	nfs := l.addHost("nfs")
	l.hosts = l.hosts[:len(l.hosts)-1] // it is no node
	nfs.install("testdata/nfsd.sh", "/usr/sbin/init")
	nfs.put("/etc/address", nfs.ip)
	nfs.powerOn(t, debian13)
	must(t, os.Mkdir(dir, 0o755))
	run(t, "ip", "addr", "add", cephIP+"/24", "dev", "lab")
	ceph := spawn(t, l.path("ceph.log"), "unshare", "--mount", "--pid", "--kill-child", "testdata/ceph.sh", cacheDir+"/vm/ceph/root", dir, cephIP)
	var secret []byte
	eventually(t, "the storage servers are ready", func() bool {
		if ceph.exited() || nfs.qemu.exited() {
			t.Fatalf("a server has ended:\n%s\n%s", ceph.output(), nfs.qemu.output())
		}
		secret, _ = os.ReadFile(dir + "/secret")
		return len(secret) > 0 && strings.Contains(nfs.qemu.output(), "NFS is ready")
	})
	// The hosts lack the mount helpers, which would supply addr and secret. With actimeo, what is stale stays so however slow the emulation is.
	fstab := fmt.Sprintf(`%[1]s:/srv/nfs3 /srv/nfs3 nfs vers=3,hard,nolock,addr=%[1]s,proto=tcp,actimeo=3600 0 0
%[1]s:/srv/nfs4 /srv/nfs4 nfs vers=4.2,hard,local_lock=all,addr=%[1]s,actimeo=3600 0 0
%[3]s:/ /srv/ceph ceph name=vz,secret=%[2]s,_netdev 0 0
`, nfs.ip, secret, cephIP)
	for _, h := range l.hosts {
		h.put("/etc/fstab", fstab)
		h.slacken("vznode")
		run(t, "find", h.root+"/etc/apparmor.d", "-maxdepth", "1", "-type", "f", "!", "-name", "lab", "-delete") // they slow each boot
		conf, err := os.ReadFile(h.root + "/etc/vzcluster/vznode.conf")
		must(t, err)
		h.put("/etc/vzcluster/vznode.conf", strings.TrimSpace(string(conf))+" --shared-storage nfs3=/srv/nfs3,nfs4=/srv/nfs4,ceph=/srv/ceph\n")
	}
}
