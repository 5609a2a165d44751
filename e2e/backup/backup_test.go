package backup

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

func (s site) host(argv ...string) string {
	s.t.Helper()
	out, err := exec.CommandContext(s.ctx, argv[0], argv[1:]...).CombinedOutput()
	if err != nil {
		s.t.Fatalf("%v: %v\n%s", argv, err, out)
	}
	return strings.TrimSpace(string(out))
}

// A backup of PostgreSQL under pgbench is restored on another node. It recovers, passes pg_amcheck, and its books balance.
func testPostgreSQL(s site, onVolume bool) {
	const env = "export PATH=$(echo /usr/lib/postgresql/*/bin):$PATH PGHOST=$(hostname -i) PGUSER=postgres; "
	ready := func(name string) {
		s.await("PostgreSQL", func() error {
			_, err := s.Must(s.ctx, "exec", name, "--", "sh", "-c", env+"psql -c 'select 1'")
			return err
		})
	}
	s.run(0, "create db --ostemplate debian-postgres --ram 768M --ipadd 10.77.1.1/16 --on n1 --start")
	ready("db")
	if onVolume {
		s.run(0, "set db --volume pg,mp=/pg,size=1G")
		s.sh("db", `cd /var/lib/postgresql; data=/pg/$(echo */main); chown postgres /pg; su postgres -c "$(echo /usr/lib/postgresql/*/bin)/pg_basebackup -c fast -D $data"`)
		s.run(0, "stop db --force")
		s.run(0, "set db --volume pg,mp=/var/lib/postgresql")
		s.run(0, "start db")
		ready("db")
		s.sh("db", "mountpoint /var/lib/postgresql")
	}
	s.sh("db", env+"pgbench -q -i -s 3 postgres; setsid pgbench -n -c 4 -T 3600 postgres >/tmp/pgbench.log 2>&1 &")
	transactions := func(name string) (n int) {
		_, err := fmt.Sscan(s.sh(name, env+"psql -Atc 'select count(*) from pgbench_history'"), &n)
		harness.Check(s.t, err)
		return n
	}
	moreThan := func(least int) (n int) {
		s.await("transactions", func() error {
			if n = transactions("db"); n <= least {
				return fmt.Errorf("%d", n)
			}
			return nil
		})
		return n
	}
	before := moreThan(100)
	file := s.file("db.tar.zst")
	s.contains(s.run(0, "backup db --output", file), "paused for")
	moreThan(transactions("db"))
	if log := s.sh("db", "cat /tmp/pgbench.log"); strings.Contains(log, "abort") || strings.Contains(log, "error") {
		s.t.Fatalf("pgbench noticed the backup: %s", log)
	}
	s.run(0, "stop db --force")

	s.run(0, "restore-backup --as copy --on n2 --ipadd 10.77.1.2/16 --start", file)
	ready("copy")
	s.sh("copy", env+"pg_amcheck --install-missing --heapallindexed --parent-check postgres")
	s.equal("different sums", s.sh("copy", env+`psql -Atc 'select count(distinct sum) from (select sum(abalance) from pgbench_accounts
		union all select sum(tbalance) from pgbench_tellers union all select sum(bbalance) from pgbench_branches union all select sum(delta) from pgbench_history) s'`), "1")
	if n := transactions("copy"); n < before {
		s.t.Errorf("%d transactions were committed before the backup, which has %d", before, n)
	}
}

// GNU tar reads a backup, and sees owners as the container does. A restored one has everything, in another range of IDs.
func testArchive(s site, layout []string) {
	ctid := s.small("web", append(layout, "--ipadd", "10.77.1.3/16")...)
	s.sh("web", `mkdir /d; cd /d; echo x >owned; chown 33:44 owned; chmod 4750 owned; ln owned link; ln -s /etc/shadow abs; mkfifo fifo
		echo y >'a b
c'; truncate -s 300M holes; echo z >>holes; echo '10.0.0.9 other' >>/etc/hosts`)
	const look = "cd /d; stat -c '%n %u:%g %a %s %h %Y %F' *; readlink abs; tail -c 2 holes; [ $(stat -c %b holes) -lt 1000 ]"
	want := s.sh("web", look)
	file := s.file("web.tar.zst")
	s.run(0, "backup web --output", file)
	s.contains(s.run(2, "backup web --output", file), "exists already")

	dir := s.t.TempDir()
	s.host("tar", "--numeric-owner", "-xpf", file, "-C", dir)
	s.equal("as tar unpacks it", s.host("sh", "-c", "cd $0/rootfs; stat -c '%u:%g %a %s' data d/owned d/holes", dir), "0:0 644 4\n33:44 4750 2\n0:0 644 314572802")
	s.contains(s.host("cat", filepath.Join(dir, "backup.json")), "10.77.1.3/16")

	s.refused("exists already", "restore-backup", file)
	s.refused("has this address", "restore-backup --as twin", file)
	s.run(0, "restore-backup --as twin --ipadd 10.77.1.4/16 --on n2 --start", file)
	s.equal("the restored files", s.sh("twin", look), want)
	s.equal("its names", s.sh("twin", "echo $(hostname) $(cat /etc/hostname) $(grep 10. /etc/hosts)"), "twin twin 10.0.0.9 other 10.77.1.4 twin")

	s.run(0, "stop twin --force")
	s.run(0, "clone twin third --start")
	s.equal("a clone of a stopped container", s.sh("third", look), want)

	s.run(0, "destroy web --force")
	s.run(0, "restore-backup --start", file)
	s.equal("its CTID", s.record("web").CTID, ctid)
	s.holds("web", "one", "none")
}

func testBadArchives(s site) {
	s.small("web")
	s.sh("web", "head -c 20000000 /dev/urandom >/big; echo a-unique-text >/text")
	file := s.file("web.tar.zst")
	s.run(0, "backup web --output", file)
	whole, err := os.ReadFile(file)
	harness.Check(s.t, err)
	plain, err := exec.Command("zstd", "-dc", file).Output()
	harness.Check(s.t, err)
	flipped := bytes.Clone(whole)
	flipped[len(flipped)/2] ^= 1
	for _, bad := range []struct {
		content []byte
		exit    int
		why     string
	}{
		{whole[:len(whole)/2], 4, "truncated"},
		{whole[:len(whole)-1], 4, "truncated"},
		{flipped, 4, "damaged or was edited"},
		{bytes.Replace(plain, []byte("a-unique-text"), []byte("an-other-text"), 1), 4, "damaged or was edited"},
		{bytes.Replace(plain, []byte(`"onboot": true`), []byte(`"onboot":false`), 1), 4, "damaged or was edited"},
		{nil, 2, "not a backup"},
	} {
		harness.Check(s.t, os.WriteFile(file, bad.content, 0o600))
		s.contains(s.run(bad.exit, "restore-backup --as bad --start", file), bad.why)
		s.run(3, "show bad")
	}
	harness.Check(s.t, os.WriteFile(file, plain, 0o600))
	s.refused("--diskspace", "restore-backup --as bad --diskspace 16M", file)
	s.run(0, "restore-backup --as bad", file)
}

// The other cluster has neither the container's template nor its range of IDs.
func testAnotherCluster(s site) {
	s.small("first")
	s.small("web")
	file := s.file("web.tar.zst")
	s.run(0, "backup web --output", file)
	other := newSite(s.t, lab.Config{Name: "backupother", Masters: 1, Nodes: 2})
	other.run(0, "restore-backup --on n1 --start", file)
	other.sh("web", "echo two >/data; echo two >/dev/shm/data")
	other.run(0, "migrate web --to n2")
	other.holds("web", "two", "two")
}

// Clones of a systemd guest boot with identities of their own. The guest itself is suspended and resumed.
func testSystemd(s site) {
	s.run(0, "create vm --ostemplate debian-12-systemd --ipadd 10.77.1.5/16 --on n1 --start")
	running := func(name string) {
		s.await("systemd", func() error {
			_, err := s.Must(s.ctx, "exec", name, "--", "systemctl", "is-system-running", "--wait")
			return err
		})
	}
	running("vm")
	s.refused("none was created", "clone vm big --count 2 --ram 100T")
	s.run(0, "clone vm copy --count 2 --start")
	seen := map[string]string{}
	for _, name := range []string{"vm", "copy-1", "copy-2"} {
		running(name)
		ids := strings.Fields(s.sh(name, `hostname; cat /etc/machine-id /sys/class/net/eth0/address
			for k in rsa ecdsa ed25519; do
				key=$(ssh-keyscan -T 60 -t $k 127.0.0.1 2>/dev/null | cut -d' ' -f3)
				grep -qF " $key " /etc/ssh/ssh_host_${k}_key.pub; echo $key
			done`))
		if len(ids) != 6 || ids[0] != name {
			s.t.Fatalf("%s: %q", name, ids)
		}
		for _, id := range append(ids, s.record(name).Spec.Net.Addresses...) {
			if seen[id] != "" {
				s.t.Errorf("%s and %s share %s", name, seen[id], id)
			}
			seen[id] = name
		}
	}
	s.sh("vm", "redis-cli set unsaved yes")
	s.run(0, "suspend vm")
	s.run(0, "resume vm")
	running("vm")
	s.equal("Redis", s.sh("vm", "redis-cli get unsaved; systemctl restart ssh"), "yes")
}

// Clones take addresses from the pool. They may differ from their original in layout and storage, and share its privileges.
func testPools(s site) {
	s.run(0, "network create pool --driver bridged --subnet 10.88.0.0/24")
	s.await("the network", func() error {
		_, err := s.Must(s.ctx, strings.Fields("create web --ostemplate busybox --cpus 0.1 --privileged --network pool --ipadd auto --start")...)
		return err
	})
	s.run(0, "clone web image --count 2 --layout image --start")
	s.run(0, "clone web shared --storage shared --start")
	seen := map[string]bool{}
	for _, name := range []string{"web", "image-1", "image-2", "shared"} {
		address := s.sh(name, "hostname -i")
		if s.contains(address, "10.88.0."); seen[address] {
			s.t.Errorf("%s has %s too", name, address)
		}
		seen[address] = true
		s.sh("web", "ping -c 1 -w 60 "+address)
	}
}
