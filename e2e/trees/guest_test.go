package trees

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

// leavesNothing waits until a node has no copy of a container's files.
func leavesNothing(t *testing.T, node, ctid string) {
	t.Helper()
	harness.Check(t, harness.Poll(t.Context(), "the removal on "+node, time.Minute, func() error {
		if left := onNode(t, node, `find /vz/private -maxdepth 2 \( -name $1 -o -name "$1.*" \)`, ctid); left != "" {
			return fmt.Errorf("left: %s", left)
		}
		return nil
	}))
}

func TestSubvolumes(t *testing.T) {
	create(t, "sub", btrfs, "--start", "--diskspace", "32M")
	ct := record(t, "sub")
	onNode(t, btrfs, `cd /vz/private/$1; btrfs -q subvolume create data; btrfs -q subvolume create data/inner
		echo outer >data/file; echo inner >data/inner/file; ln data/inner/file data/inner/link; chown -R $2:$2 data
		btrfs -q subvolume snapshot -r data/inner frozen`, ct.CTID, fmt.Sprint(ct.IDBase))
	whole := func(name, after string) {
		t.Helper()
		if got := inGuest(t, name, "cat /data/file /data/inner/link /frozen/file 2>&1 || true"); got != "outer\ninner\ninner" {
			t.Errorf("after %s: %q", after, got)
		}
	}

	inGuest(t, "sub", "dd if=/dev/urandom of=/data/inner/big bs=1M count=40 2>/dev/null; sync")
	harness.Check(t, harness.Poll(t.Context(), "the usage", 2*time.Minute, func() error {
		if out := try(t, "verify").Stdout; !strings.Contains(out, "over-quota") {
			return fmt.Errorf("verify says: %s", out)
		}
		return nil
	}))
	inGuest(t, "sub", "rm /data/inner/big")

	temporary(t, "subcopy")
	file := filepath.Join(t.TempDir(), "backup")
	cli(t, "backup", "sub", "--output", file)
	cli(t, "restore-backup", file, "--as", "subcopy", "--start")
	whole("subcopy", "a backup")
	cli(t, "snapshot", "create", "sub", "s")

	// A process writes all the while, through a name that is gone.
	inGuest(t, "sub", `cd /data/inner; : >log; ln log gone; exec 3>>gone; rm gone
		(i=0; while :; do i=$((i+1)); echo $i >&3; usleep 20000; done) </dev/null >/dev/null 2>&1 &`)
	cli(t, "migrate", "sub", "--to", ext4)
	whole("sub", "a migration")
	if got := inGuest(t, "sub", `awk '$0 != NR {print "line " NR ": " $0; exit}' /data/inner/log`); got != "" {
		t.Error("writes were lost:", got)
	}
	leavesNothing(t, btrfs, ct.CTID)
	cli(t, "snapshot", "restore", "sub", "s")
	whole("sub", "a snapshot")
}

// What no other node can take is named, and nothing is deleted.
func TestRefusedFiles(t *testing.T) {
	create(t, "odd", xfs, "--start")
	ct := record(t, "odd")
	file := filepath.Join(t.TempDir(), "backup")
	migrate, backup, check := []string{"migrate", "odd", "--to", ext4}, []string{"backup", "odd", "--output", file}, []string{"check", "odd"}
	for _, c := range []struct {
		path, make, undo string
		refuse           [][]string
	}{
		{"/mounted", "mkdir mounted /vz/host; echo host >/vz/host/file; mount --bind /vz/host mounted", "test -s mounted/file; busybox umount $PWD/mounted", [][]string{check, migrate, backup}},
		{"/bound", ": >bound; mount --bind /vz/host/file bound", "busybox umount $PWD/bound", [][]string{check, migrate, backup}},
		{"/disk", "mknod disk b 8 0", "rm disk", [][]string{check, migrate, backup}},
		{"/hostroot", ": >hostroot; chmod 4755 hostroot", "rm hostroot", [][]string{check, migrate}},
		{"/hostcaps", ": >hostcaps; setfattr -n security.capability -v 0x0100000200200000000000000000000000000000 hostcaps", "rm hostcaps", [][]string{migrate}},
		{`/large": attribute "user.large": the file's attributes are too large`, ": >large; setfattr -n user.large -v $(printf %09000d 0) large", "rm large", [][]string{migrate}},
	} {
		onNode(t, xfs, "cd /vz/private/$1; "+c.make, ct.CTID)
		for _, args := range c.refuse {
			refused(t, c.path, args...)
		}
		if now := record(t, "odd"); now.Node != xfs {
			t.Fatalf("with %s it went to %s", c.path, now.Node)
		}
		onNode(t, xfs, "cd /vz/private/$1; "+c.undo, ct.CTID)
	}
	cli(t, migrate...)

	// Nor does the end of a container reach into a mount.
	onNode(t, ext4, "mkdir /vz/host; echo host >/vz/host/file; mount --bind /vz/host /vz/private/$1/mounted", ct.CTID)
	cli(t, "destroy", "odd", "--force", "--detach")
	harness.Check(t, harness.Poll(t.Context(), "the reason", time.Minute, func() error {
		if why := record(t, "odd").Reason; !strings.Contains(why, `"/mounted"`) {
			return fmt.Errorf("it is %q", why)
		}
		return nil
	}))
	onNode(t, ext4, "test -s /vz/host/file; busybox umount /vz/private/$1/mounted", ct.CTID)
	leavesNothing(t, ext4, ct.CTID)
}

// CRIU cannot name a directory beyond PATH_MAX.
func TestProcessInADeepDirectory(t *testing.T) {
	create(t, "deep", ext4, "--start")
	inGuest(t, "deep", `n=$(printf %0250d 0); mkdir -p /a /b/$n/$n/$n/$n/$n/$n/$n/$n/$n /c/$n/$n/$n/$n/$n/$n/$n/$n/$n
		cd /c/$n/$n/$n/$n/$n/$n/$n/$n/$n; sleep 1000 </dev/null >/dev/null 2>&1 &
		cd /; mv /c /b/$n/$n/$n/$n/$n/$n/$n/$n/$n/`)
	refused(t, "more than 4000 bytes", "check", "deep")
	inGuest(t, "deep", "killall sleep")
	cli(t, "migrate", "deep", "--to", xfs)
}

// Nothing waits for a writer of these FIFOs.
func TestFIFOs(t *testing.T) {
	root, archive := unpacked(t), filepath.Join(t.TempDir(), "root.tar")
	sh(t, `cd "$0"; mkfifo p; tar -cf "$1" .; rm p; mkdir p; : >p/x; tar -rf "$1" ./p/x`, root, archive)
	refused(t, "not a directory", "template", "import", "fifo", archive)

	create(t, "fifo", ext4, "--start")
	inGuest(t, "fifo", `mkdir -p /lib /usr/lib /usr/lib64 /etc/ssh; printf '#!/bin/sh\nexec sleep 1000\n' >/bin/systemd; chmod +x /bin/systemd
		ln -sf /bin/systemd /sbin/init; cd /etc; rm -f passwd group hosts hostname resolv.conf vzcluster-names.json machine-id
		mkfifo /lib/systemd /usr/lib/systemd /usr/lib64/systemd /usr/libexec passwd group hosts hostname resolv.conf vzcluster-names.json machine-id ssh/ssh_host_rsa_key`)
	cli(t, "stop", "fifo", "--force")
	cli(t, "start", "fifo")
	cli(t, "set", "fifo", "--hostname", "other", "--nameserver", "10.77.0.1")
	inGuest(t, "fifo", "true")
	temporary(t, "fifoclone")
	cli(t, "clone", "fifo", "fifoclone")
}

// A terabyte of holes would take hours to read.
func TestHoles(t *testing.T) {
	create(t, "holes", ext4, "--start")
	inGuest(t, "holes", "for i in 1 2 3 4 5 6 7 8; do echo $i | dd of=/sparse$i bs=1M seek=${i}000000 2>/dev/null; truncate -s 15000G /sparse$i; done")
	cli(t, "snapshot", "create", "holes", "s")
	cli(t, "snapshot", "restore", "holes", "s")
	cli(t, "migrate", "holes", "--to", btrfs)
	if got := inGuest(t, "holes", "stat -c %s /sparse8; dd if=/sparse8 bs=1M skip=8000000 count=1 2>/dev/null | head -c 1"); got != "16106127360000\n8" {
		t.Errorf("the file has %q", got)
	}
}

func TestOwnIdentity(t *testing.T) {
	root := unpacked(t)
	sh(t, `cd "$0"; mkdir -p etc/ssh; ssh-keygen -q -t ed25519 -N '' -f etc/ssh/ssh_host_ed25519_key; printf '%032d\n' 1 >etc/machine-id`, root)
	cli(t, "template", "import", "keys", root)
	const show = "cat etc/machine-id; cut -d' ' -f2 etc/ssh/ssh_host_ed25519_key.pub"
	seen := sh(t, `cd "$0"; `+show, root)
	for _, name := range []string{"one", "two"} {
		create(t, name, xfs, "--ostemplate", "keys", "--start")
		for line := range strings.SplitSeq(inGuest(t, name, "cd /; "+show), "\n") {
			if strings.Contains(seen, line) {
				t.Errorf("%s shares %q", name, line)
			}
			seen += "\n" + line
		}
	}
}

// btrfs without ACLs stands for NFSv4. A new container goes on without them and says so; one that has them does not move there.
func TestStorageWithoutACLs(t *testing.T) {
	root := unpacked(t)
	sh(t, `cd "$0"; echo secret >file; chmod 600 file; setfacl -m u:1000:rw file; mkdir dir; setfacl -d -m g:4:r dir`, root)
	cli(t, "template", "import", "acl", root)
	create(t, "withacl", ext4, "--ostemplate", "acl", "--start")
	onNode(t, btrfs, "mount -o remount,noacl /vz")
	defer onNode(t, btrfs, "mount -o remount,acl /vz")

	file := filepath.Join(t.TempDir(), "backup")
	cli(t, "backup", "withacl", "--output", file)
	for name, args := range map[string][]string{
		"made":     append([]string{"create", "made", "--ostemplate", "acl"}, small...),
		"restored": {"restore-backup", file, "--as", "restored"},
	} {
		temporary(t, name)
		if r := try(t, append(args, "--on", btrfs, "--start")...); r.Code != 0 || !strings.Contains(r.Stderr, `2 ACLs`) || !strings.Contains(r.Stderr, `"/file"`) {
			t.Fatalf("%v: exit %d: %s", args, r.Code, r.Stderr)
		}
		if mode := inGuest(t, name, "stat -c %a /file"); mode != "600" || !strings.Contains(cli(t, "show", name), `"/file"`) {
			t.Errorf("%s: mode %s, and show says: %s", name, mode, cli(t, "show", name))
		}
	}
	refused(t, "cannot store", "migrate", "withacl", "--to", btrfs)
}

func TestCloneRenewsIdentityOnVolumes(t *testing.T) {
	const key, seed = "/etc/ssh/ssh_host_ed25519_key", "/var/lib/systemd/random-seed"
	onNode(t, xfs, "mkdir -p /vz/srv/dropbear")
	create(t, "original", xfs, "--volume", "ssh,mp=/etc/ssh,size=16M", "--volume", "lib,mp=/var/lib,size=16M", "--bind", "/vz/srv/dropbear:/etc/dropbear,idmap=no", "--start")
	inGuest(t, "original", "mkdir -p /var/lib/systemd; echo old >"+key+"; echo old >"+seed)
	temporary(t, "renewed")
	if r := try(t, "clone", "original", "renewed", "--on", xfs, "--start"); r.Code != 0 || !strings.Contains(r.Stderr, "bind mount at /etc/dropbear") {
		t.Errorf("exit %d: %s", r.Code, r.Stderr)
	}
	if got := inGuest(t, "renewed", "head -n 1 "+key+"; cat "+seed+" 2>/dev/null || true"); got != "-----BEGIN OPENSSH PRIVATE KEY-----" {
		t.Errorf("the clone has %q", got)
	}
}
