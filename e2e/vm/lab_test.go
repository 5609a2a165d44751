package vm

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// outsideIP is the address of the tests and the masters on the lab's bridge.
const outsideIP = "192.0.2.1"

// lab is a bridge with virtual machines. Its directory keeps the logs after the test.
type lab struct {
	t     *testing.T
	dir   string
	hosts []*host
	ctl   string // a script that runs vzctl-cluster
}

func newLab(t *testing.T) *lab {
	if !*enabled {
		t.Skip("run with 'make test-vm'")
	}
	l := &lab{t: t, dir: filepath.Join(*stateDir, t.Name())}
	must(t, errors.Join(os.RemoveAll(l.dir), os.MkdirAll(l.path("disks"), 0o700), os.Mkdir(l.path("shared"), 0o755)))
	t.Cleanup(func() { must(t, errors.Join(os.RemoveAll(l.path("disks")), os.RemoveAll(l.path("shared")))) })
	run(t, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", l.path("key"))
	run(t, "ip", "link", "set", "lo", "up")
	run(t, "ip", "link", "add", "lab", "address", "52:54:00:00:01:00", "up", "type", "bridge")
	t.Cleanup(func() { run(t, "ip", "link", "del", "lab") })
	run(t, "ip", "addr", "add", outsideIP+"/24", "dev", "lab")
	l.script("run", "env")
	return l
}

func (l *lab) path(names ...string) string { return filepath.Join(l.dir, filepath.Join(names...)) }

// script writes a wrapper for a command. It also works from outside the lab's namespaces, for debugging.
func (l *lab) script(name, command string) string {
	write(l.t, l.path(name), fmt.Sprintf("#!/bin/sh\nenter=\n[ -n \"$%s\" ] || enter='nsenter --net=%s'\nexec $enter %s \"$@\"\n", netnsEnv, os.Getenv(netnsEnv), command), 0o755)
	return l.path(name)
}

func (l *lab) sshCommand() []string {
	return []string{"ssh", "-Fnone", "-i" + l.path("key"), "-oBatchMode=yes", "-oStrictHostKeyChecking=no", "-oUserKnownHostsFile=/dev/null", "-oLogLevel=error",
		"-oKexAlgorithms=curve25519-sha256", "-oConnectTimeout=60", "-oServerAliveInterval=20", "-oServerAliveCountMax=9"}
}

// finish prints the hosts' journals after a failure, and honours -hold. Defer it: it needs the VMs.
func (l *lab) finish() {
	for _, h := range l.hosts {
		if l.t.Failed() && h.qemu != nil && !h.qemu.exited() {
			journal, _ := try(h.ssh, "journalctl -n 40 -u 'vz*'")
			fmt.Printf("journal of %s (more logs in %s):\n%s\n", h.name, l.dir, journal)
		}
	}
	if *hold {
		write(l.t, l.path("hold"), "", 0o600)
		fmt.Printf("the lab stays up until %s is removed\n", l.path("hold"))
		for err := error(nil); err == nil; time.Sleep(time.Second) {
			_, err = os.Stat(l.path("hold"))
		}
	}
}
