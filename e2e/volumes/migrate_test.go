package volumes

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

func TestVolumesMove(t *testing.T) {
	create(t, "mixed", "--volume=a,mp=/a,size=32M", "--volume=b,mp=/srv/b,size=32M,layout=image", "--volume=s,mp=/s,size=32M,storage=shared")
	do(t, "set", "mixed", "--volume=late,mp=/late,size=32M")
	counting := count(t, "mixed", "/root", "/a", "/srv/b", "/s", "/late")
	inode := do(t, "exec", "mixed", "--", "stat", "-c", "%i", "/srv/b/count")
	for _, to := range []string{"n2", "n1"} {
		do(t, "migrate", "mixed", "--to", to)
		counting()
	}
	expect(t, "mixed", "stat -c %i /srv/b/count", inode)

	expect(t, "mixed", "! dd if=/dev/zero of=/srv/b/fill bs=1M count=40 2>/dev/null; rm /srv/b/count; echo fits >/a/file; cat /a/file", "fits")
	do(t, "migrate", "mixed", "--to", "n2", "--mode", "restart") // with a full volume
	do(t, "stop", "mixed", "--fast")
	do(t, "set", "mixed", "--volume=b,size=160M")
	do(t, "migrate", "mixed", "--to", "n1")
	do(t, "start", "mixed")
	expect(t, "mixed", "dd if=/dev/zero of=/srv/b/more bs=1M count=40 2>/dev/null; cat /a/file; ls /srv/b /late", "fits /late: count /srv/b: fill more")

	expect(t, "mixed", "head -c 50000000 /dev/urandom >/a/over", "") // this node's disk has no quotas
	refused(t, "volume a", "check", "mixed")
	refused(t, "volume a", "migrate", "mixed", "--to", "n2")
	expect(t, "mixed", "cat /a/file", "fits")
}

// A sandboxed service has the volumes in a mount namespace of its own, with further mounts of their directories.
func TestVolumesOfAService(t *testing.T) {
	create(t, "services", "--ostemplate=debian-12-systemd", "--diskspace=1G", "--volume=a,mp=/srv/a,size=32M,layout=image", "--bind="+t.TempDir()+":/srv/host,shared")
	expect(t, "services", "until systemctl is-system-running --wait 2>/dev/null | grep -q 'running\\|degraded'; do sleep .1; done", "")
	do(t, "set", "services", "--volume=late,mp=/srv/late,size=32M")
	dirs := []string{"/srv/a/sub", "/srv/host/sub", "/srv/late/sub"}
	for _, dir := range dirs {
		expect(t, "services", "mkdir "+dir+`; echo 'i=0; while :; do i=$((i+1)); echo $i; sleep .01; done >'`+dir+"/count >"+dir+"/run; "+
			"systemd-run -q -p ProtectSystem=strict -p ReadWritePaths="+dir+" sh "+dir+"/run; until [ -s "+dir+"/count ]; do sleep .01; done", "")
	}
	for _, to := range []string{"n2", "n1"} {
		do(t, "migrate", "services", "--to", to)
		stillCounting(t, "services", dirs)
	}
}

func TestChangeOfStorage(t *testing.T) {
	create(t, "moved", "--volume=data,mp=/data,size=32M,layout=image")
	counting := count(t, "moved", "/root", "/data")
	do(t, "migrate", "moved", "--to", "n2", "--storage", "shared")
	counting()
	do(t, "set", "moved", "--ha=yes")
	do(t, "migrate", "moved", "--to", "n1")
	counting()
	ct, err := c.Container(t.Context(), "moved")
	if err != nil {
		t.Fatal(err)
	}
	disk := onHost(t, "n1", "dirname $(readlink /vz/private/"+ct.CTID+")")
	do(t, "set", "moved", "--ha=no")
	do(t, "migrate", "moved", "--to", "n2", "--storage", "local")
	counting()
	onHost(t, "n2", "test ! -e "+disk)
}

func TestBindMounts(t *testing.T) {
	const dir = "/vz/bound" // each node has its own
	for _, node := range []string{"n1", "n2"} {
		onHost(t, node, "mkdir -p "+dir+"; echo host >"+dir+"/file; chown 33:44 "+dir+"/file")
		defer onHost(t, node, "rm -r "+dir)
	}
	t.Run("pinned", func(t *testing.T) {
		create(t, "bound", "--bind="+dir+":/rw", "--bind="+dir+":/ro:ro")
		do(t, "set", "bound", "--bind="+dir+":/late:ro")
		expect(t, "bound", "stat -c %u:%g /rw/file /ro/file /late/file; touch /rw/new", "33:44 33:44 33:44")
		expect(t, "bound", "for d in /ro /late; do mount -o remount,bind,rw $d || true; touch $d/x || echo refused; done 2>/dev/null", "refused refused")
		refused(t, dir, "migrate", "bound", "--to", "n2", "--mode", "restart")

		expect(t, "bound", "ln -s /etc /link", "")
		refused(t, "has no directory /vz/missing", "set", "bound", "--bind=/vz/missing:/m", "--volume=v,mp=/v,size=32M")
		refused(t, "symbolic link", "set", "bound", "--volume=v,mp=/link/v,size=32M")
		refused(t, "overlap", "set", "bound", "--volume=v,mp=/rw/v,size=32M")
		refused(t, "has no device", "set", "bound", "--device=/dev/missing")
		counting := count(t, "bound", "/rw")
		do(t, "suspend", "bound")
		do(t, "start", "bound")
		counting()
		if ct, err := c.Container(t.Context(), "bound"); err != nil || len(ct.Spec.Binds) != 3 || len(ct.Spec.Volumes)+len(ct.Spec.Devices) > 0 {
			t.Errorf("after the refusals: %+v, %v", ct.Spec, err)
		}
	})
	if got := onHost(t, "n1", "cat "+dir+"/file; stat -c %u "+dir+"/new"); got != "host 0" {
		t.Errorf("after destroy: %q", got)
	}
	t.Run("not the same", func(t *testing.T) {
		create(t, "alike", "--bind="+dir+":/data,shared")
		refused(t, "not the same directory", "migrate", "alike", "--to", "n2")
	})
	t.Run("read-only on the node", func(t *testing.T) {
		onHost(t, "n1", "mount -o bind,ro "+dir+" "+dir)
		defer onHost(t, "n1", "umount -l "+dir)
		create(t, "unproved", "--bind="+dir+":/data:ro,shared")
		refused(t, "cannot write the proof", "check", "unproved")
		refused(t, "cannot write the proof", "migrate", "unproved", "--to", "n2")
	})
	t.Run("shared", func(t *testing.T) {
		common := t.TempDir()
		create(t, "common", "--bind="+common+":/data,shared", "--bind="+common+":/ro:ro,shared")
		counting := count(t, "common", "/data")
		do(t, "migrate", "common", "--to", "n2")
		counting()
		expect(t, "common", "stat -c %u /data/count; ls -A /data; mount -o remount,bind,rw /ro 2>/dev/null || true; touch /ro/x 2>/dev/null || echo refused", "0 count refused")
	})
}

func TestDevices(t *testing.T) {
	create(t, "devices", "--device=tun")
	do(t, "set", "devices", "--device=fuse")
	do(t, "migrate", "devices", "--to", "n2")
	expect(t, "devices", "exec 3<>/dev/fuse 4<>/dev/net/tun; stat -c %a /dev/fuse /dev/net/tun; setsid sh -c 'echo $$ >/pid; exec sleep 1000' </dev/null >/dev/null 2>&1 &", "666 666")
	refused(t, "/dev/fuse open", "migrate", "devices", "--to", "n1")
	expect(t, "devices", "kill $(cat /pid)", "")
	do(t, "set", "devices", "--device=/dev/loop-control")
	expect(t, "devices", "exec 3</dev/loop-control", "")
	refused(t, "/dev/loop-control", "migrate", "devices", "--to", "n1")
}

func TestPostgresOnAVolume(t *testing.T) {
	const ip = "10.77.1.71"
	create(t, "db", "--ostemplate=debian-postgres", "--diskspace=1G", "--ram=768M", "--ipadd="+ip+"/16", "--volume=pg,mp=/srv/pg,size=512M")
	create(t, "client", "--ostemplate=debian-postgres", "--diskspace=1G", "--ipadd=10.77.1.72/16")
	client := func(command string) (string, error) {
		out, err := c.Must(t.Context(), "exec", "client", "--", "sh", "-c", "export PATH=$(echo /usr/lib/postgresql/*/bin):$PATH PGHOST="+ip+" PGUSER=postgres; "+command)
		return strings.TrimSpace(out), err
	}
	until := func(command string) {
		t.Helper()
		if err := harness.Poll(t.Context(), command, time.Minute, func() error { _, err := client(command); return err }); err != nil {
			t.Fatal(err)
		}
	}
	until("pg_isready -q")
	expect(t, "db", "install -d -o postgres /srv/pg/data", "")
	if _, err := client(`psql -c "create tablespace v location '/srv/pg/data'" -c "create database bench tablespace v" && pgbench -q -i -s 2 bench`); err != nil {
		t.Fatal(err)
	}
	done := make(chan string, 1)
	go func() {
		out, err := client("pgbench -n -c 4 -T 12 bench")
		if err != nil {
			out = err.Error()
		}
		done <- out
	}()
	until("psql -Atc 'select 1 from pgbench_history limit 1' bench | grep -q 1")
	t.Log(do(t, "migrate", "db", "--to", "n2"))
	if out := <-done; !regexp.MustCompile(`number of failed transactions: 0 `).MatchString(out) {
		t.Errorf("pgbench: %s", out)
	}
	const books = "select count(distinct s) from (select sum(abalance) s from pgbench_accounts union all select sum(bbalance) from pgbench_branches union all select sum(delta) from pgbench_history) x"
	if out, err := client("psql -Atc '" + books + "' bench"); out != "1" {
		t.Errorf("the books do not balance: %s, %v", out, err)
	}
}
