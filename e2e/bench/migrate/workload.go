package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"golang.org/x/sys/unix"
)

// What may run in a container beside Redis.
const (
	tmpfsWorkload    = "tmpfs"
	systemVWorkload  = "sysv"
	postgresWorkload = "postgresql" // in a systemd guest, under pgbench
	bareWorkload     = "bare"       // nothing, and its root is nearly empty, so that a move takes little time besides the gap
)

var workloads = []string{tmpfsWorkload, systemVWorkload, postgresWorkload, bareWorkload}

// workloadScripts put goalMiB of random data into shared memory, where the segment stays attached; or remove the files that nobody has mapped.
var workloadScripts = map[string]string{
	bareWorkload: `perl -e 'for (</proc/[0-9]*/maps>) { open M, $_; $keep{(split)[5]} = 1 for <M> }
		for (qx(find /etc /usr /var/lib -xdev -depth)) { chomp; $keep{$_} or unlink or rmdir }'`,
	tmpfsWorkload: fmt.Sprintf("mount -t tmpfs tmpfs /mnt; head -c %dM /dev/urandom >/mnt/data", goalMiB),
	systemVWorkload: fmt.Sprintf(`setsid -w perl -e '$id = shmget(0, %[1]d << 20, 0600) // die; syscall(%[2]d, $id + 0, 0, 0); open R, "/dev/urandom";
		for (0 .. %[1]d - 1) { read R, $b, 1 << 20; shmwrite $id, $b, $_ << 20, 1 << 20 or die } fork or sleep' </dev/null >/dev/null 2>&1`, goalMiB, unix.SYS_SHMAT),
}

const (
	guestTemplate = "systemd-postgresql"
	loadContainer = "pgbench"
	loadAddress   = "10.77.1.4"
)

const guestSetup = `systemctl is-system-running --wait >/dev/null || true
printf 'bind 0.0.0.0\nprotected-mode no\nenable-debug-command yes\nsave ""\n' >>/etc/redis/redis.conf
cd /etc/postgresql/*/main; echo "listen_addresses = '*'" >>postgresql.conf; echo 'host all all samenet trust' >>pg_hba.conf
systemctl restart redis-server postgresql; runuser -u postgres -- pgbench -iq -s 5`

// createGuest starts Debian 12 with systemd, PostgreSQL and Redis, and pgbench in a container on the third host.
func (o *ours) createGuest(ctx context.Context) error {
	for _, args := range [][]string{
		{"template", "build", "debian-12", "--name", guestTemplate, "--include", "postgresql,redis-server"},
		{"create", oursContainer, "--ostemplate", guestTemplate, "--ram", "2G", "--cpus", "unlimited", "--ipadd", oursAddress + netPrefix, "--on", hosts[0], "--start"},
		{"create", loadContainer, "--ostemplate", guestTemplate, "--init", "/sbin/init --unit=basic.target", "--ipadd", loadAddress + netPrefix, "--on", "n3", "--start"},
	} {
		if _, err := o.c.Must(ctx, args...); err != nil {
			return err
		}
	}
	o.loaded = true
	for _, step := range [][2]string{
		{oursContainer, guestSetup},
		{loadContainer, "setsid pgbench -n -c 4 -T 36000 -h " + oursAddress + " -U postgres postgres </dev/null >/tmp/log 2>&1 &"},
	} {
		err := harness.Poll(ctx, "systemd", time.Minute, func() error {
			_, err := o.c.Must(ctx, "exec", step[0], "--", "systemctl", "list-jobs")
			return err
		})
		if err == nil {
			_, err = o.c.Must(ctx, "exec", step[0], "--", "sh", "-ec", step[1])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// endLoad removes pgbench's container, and fails unless pgbench has run without an error.
func (o *ours) endLoad(ctx context.Context) error {
	if !o.loaded {
		return nil
	}
	o.loaded = false
	if log, err := o.c.Must(ctx, "exec", loadContainer, "--", "sh", "-c", "cat /tmp/log; pidof pgbench"); err != nil || strings.Contains(log, "abort") {
		return fmt.Errorf("pgbench has not run throughout: %s %v", log, err)
	}
	_, err := o.c.Must(ctx, "destroy", loadContainer, "--force")
	return err
}
