package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"golang.org/x/sys/unix"
)

// What may run in a container beside Redis.
const (
	tmpfsWorkload     = "tmpfs"
	systemVWorkload   = "sysv"
	mappedWorkload    = "mapped"     // a file in a tmpfs that a process keeps open and mapped for writing
	anonymousWorkload = "anonymous"  // shared memory that four processes have inherited, and write to
	systemdWorkload   = "systemd"    // stock Debian 12
	postgresWorkload  = "postgresql" // in a systemd guest, under pgbench
	forkingWorkload   = "forking"    // a shell that runs a new program each second
	misfitWorkload    = "misfit"     // a process that keeps replacing a POSIX timer, which twins do not follow
	bareWorkload      = "bare"       // nothing, and its root is nearly empty, so that a move takes little time besides the gap
)

var workloads = []string{tmpfsWorkload, systemVWorkload, mappedWorkload, anonymousWorkload, systemdWorkload, postgresWorkload, forkingWorkload, misfitWorkload, bareWorkload}

// moreProcesses is a script that starts those of the setting, none of which hangs on the command that did it.
func (s Setting) moreProcesses() string {
	program := "sleep 1000000"
	if s.Wake > 0 {
		program = fmt.Sprintf("tail -f -s %f /dev/null", s.Wake.Seconds()) // as small as sleep; it polls a device
	}
	return fmt.Sprintf("for i in $(seq %d); do setsid %s </dev/null >/dev/null 2>&1 & done", s.Processes, program)
}

// removeUnused removes what find lists with some arguments, unless a process has it mapped or open.
const removeUnused = `perl -e 'for (</proc/[0-9]*/maps>) { open M, $_; $keep{(split)[5]} = 1 for <M> } $keep{+readlink} = 1 for </proc/[0-9]*/fd/*>;
	for (qx(find %s)) { chomp; $keep{$_} or unlink or rmdir }'`

// script starts the workload or puts random data into shared memory, where a segment stays attached, and makes the root lean. Empty: there is nothing to do.
func (s Setting) script() string {
	mib := cmp.Or(s.SharedMiB, goalMiB)
	script := map[string]string{
		forkingWorkload: "setsid sh -c 'while :; do sleep 1; done' </dev/null >/dev/null 2>&1 &",
		misfitWorkload: fmt.Sprintf(`setsid perl -e '$id = "1234"; while (!syscall(%d, 1, 0, $id)) { select undef, undef, undef, .005; syscall(%d, unpack "i", $id) }' </dev/null >/dev/null 2>&1 &`,
			unix.SYS_TIMER_CREATE, unix.SYS_TIMER_DELETE),
		tmpfsWorkload: fmt.Sprintf("mount -t tmpfs tmpfs /mnt; head -c %dM /dev/urandom >/mnt/data", mib),
		mappedWorkload: fmt.Sprintf(`mount -t tmpfs tmpfs /mnt; head -c %[1]dM /dev/urandom >/mnt/data
		setsid -w perl -e 'open F, "+<", "/mnt/data" or die; $at = syscall(%[2]d, 0, %[1]d << 20, %[3]d, %[4]d, fileno F, 0); $at != -1 or die; fork and exit;
		syscall(%[5]d, $at + 4096 * int rand(%[1]d << 8), 8, 0) while sleep 1' </dev/null >/dev/null 2>&1`,
			mib, unix.SYS_MMAP, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED, unix.SYS_GETRANDOM),
		anonymousWorkload: fmt.Sprintf(`setsid -w perl -e '$at = syscall(%[2]d, 0, %[1]d << 20, %[3]d, %[4]d, -1, 0); $at != -1 or die;
		syscall(%[5]d, $at + ($_ << 20), 1 << 20, 0) for 0 .. %[1]d - 1; fork and exit; fork; fork;
		syscall(%[5]d, $at + 4096 * int rand(%[1]d << 8), 8, 0) while sleep 1' </dev/null >/dev/null 2>&1`,
			mib, unix.SYS_MMAP, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED|unix.MAP_ANONYMOUS, unix.SYS_GETRANDOM),
		systemVWorkload: fmt.Sprintf(`setsid -w perl -e '$id = shmget(0, %[1]d << 20, 0600) // die; syscall(%[2]d, $id + 0, 0, 0); open R, "/dev/urandom";
		for (0 .. %[1]d - 1) { read R, $b, 1 << 20; shmwrite $id, $b, $_ << 20, 1 << 20 or die } fork or sleep' </dev/null >/dev/null 2>&1`, mib, unix.SYS_SHMAT),
	}[s.Workload]
	switch {
	case s.Lean && s.systemd():
		script += "\n" + fmt.Sprintf(removeUnused, "/usr/share /usr/lib/*/gconv /usr/lib/*/perl* /var/lib/dpkg /var/cache -xdev -depth | grep -v dbus")
	case s.Lean, s.Workload == bareWorkload:
		script += "\n" + fmt.Sprintf(removeUnused, "/etc /usr /var/lib -xdev -depth")
	}
	return script
}

// systemd tells whether the guest boots with it.
func (s Setting) systemd() bool {
	return s.Workload == systemdWorkload || s.Workload == postgresWorkload
}

const (
	loadContainer = "pgbench"
	loadAddress   = "10.77.1.4"
)

// databaseSetup does what the installation of Redis would have done, and fills the database.
const databaseSetup = `useradd --system redis; chown -R redis:redis /etc/redis /var/lib/redis /var/log/redis
systemctl reset-failed; systemctl restart redis-server; runuser -u postgres -- pgbench -iq -s 5`

// createGuest starts Debian 12 with systemd and Redis. The database's workload adds PostgreSQL, and pgbench in a container on the third host.
func (o *ours) createGuest(ctx context.Context, p part) error {
	flags := []string{"--ram", fmt.Sprintf("%dM", 1536+roomMiB(p.mib)), "--cpus", "unlimited", "--ipadd", oursAddress + netPrefix, "--on", hosts[0]}
	if p.Workload == systemdWorkload {
		return o.boot(ctx, oursContainer, systemdTemplate, "", flags...)
	}
	if err := o.boot(ctx, oursContainer, databaseTemplate, databaseSetup, flags...); err != nil {
		return err
	}
	o.loaded = true
	return o.boot(ctx, loadContainer, databaseTemplate, "setsid pgbench -n -c 4 -T 36000 -h "+oursAddress+" -U postgres postgres </dev/null >/tmp/log 2>&1 &",
		"--init", "/sbin/init --unit=basic.target", "--ipadd", loadAddress+netPrefix, "--on", "n3")
}

// boot creates a systemd guest, waits for the end of its boot and runs a script in it.
func (o *ours) boot(ctx context.Context, name, template, script string, flags ...string) error {
	if err := o.importTemplate(ctx, template); err != nil {
		return err
	}
	if _, err := o.c.Must(ctx, append([]string{"create", name, "--ostemplate", template, "--start"}, flags...)...); err != nil {
		return err
	}
	err := harness.Poll(ctx, "systemd", 2*time.Minute, func() error {
		_, err := o.c.Must(ctx, "exec", name, "--", "sh", "-c", "systemctl is-system-running --wait | grep -E 'running|degraded'")
		return err
	})
	if err == nil && script != "" {
		_, err = o.c.Must(ctx, "exec", name, "--", "sh", "-ec", script)
	}
	return err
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
