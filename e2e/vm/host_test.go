package vm

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The releases that scripts/vm-images.sh builds.
const (
	debian12 = "debian-12" // Linux 6.1
	debian13 = "debian-13" // Linux 6.12

	debian13ZFS = "debian-13-zfs" // with LXC and the tools of OpenZFS
)

// host is a virtual machine.
type host struct {
	lab    *lab
	number int
	name   string
	ip     string
	root   string // becomes its disk at the first boot
	ssh    string // a script that runs a command on it
	memory string // in MiB
	cpus   string
	qemu   *process

	cpuFeatures, bootOptions string // appended to those of all hosts
	secondDisk               string // a file that becomes /dev/vdb
}

// addHost prepares the files of a host without the product. It has the modules of all kernels that were built.
func (l *lab) addHost(release string) *host {
	t, n := l.t, len(l.hosts)+1
	h := &host{lab: l, number: n, name: fmt.Sprint("n", n), ip: fmt.Sprint("192.0.2.2", n), memory: "2048", cpus: "1"}
	h.root, h.ssh = l.path("disks", h.name), l.path(h.name)
	l.hosts = append(l.hosts, h)
	run(t, "cp", "-a", filepath.Join(cacheDir, "vm", release, "root"), h.root)
	modules, _ := filepath.Glob(cacheDir + "/vm/debian-??/modules")
	if release == debian13ZFS {
		modules = []string{filepath.Join(cacheDir, "vm", release, "modules")}
	}
	for _, dir := range modules {
		run(t, "cp", "-a", dir, h.root+"/usr/lib")
	}
	h.install(l.path("key.pub"), "/root/.ssh/authorized_keys")
	h.put("/etc/hostname", h.name+"\n")
	h.put("/etc/systemd/system-generators/systemd-ssh-generator", "") // masked: there is no vsock
	h.put("/etc/apparmor.d/lab", labProfiles)
	if testing.Short() { // compiling the profiles is slow under emulation
		h.put("/etc/systemd/system/apparmor.service", "")
	}
	h.put("/etc/machine-id", fmt.Sprintf("%032d\n", n))
	h.put("/etc/ssh/sshd_config.d/lab.conf", "UsePAM no\n")
	h.put("/etc/fstab", "shared /mnt 9p trans=virtio,msize=512000,_netdev 0 0\n")
	h.put("/etc/systemd/system.conf.d/lab.conf", "[Manager]\nDefaultTimeoutStartSec=8min\n")
	h.put("/etc/systemd/network/eth0.network", "[Match]\nName=eth0\n[Network]\nLinkLocalAddressing=no\nAddress="+h.ip+"/24\nGateway="+outsideIP+"\n")
	l.script(h.name, fmt.Sprintf("%s -o ControlMaster=auto -o ControlPath=%s.sock -o ControlPersist=yes root@%s", strings.Join(l.sshCommand(), " "), h.ssh, h.ip))
	run(t, "ip", "tuntap", "add", h.name, "mode", "tap")
	t.Cleanup(func() { run(t, "ip", "link", "del", h.name) })
	run(t, "ip", "link", "set", h.name, "master", "lab", "up")
	return h
}

// put writes a file before the first boot.
func (h *host) put(path, content string) { write(h.lab.t, h.root+path, content, 0o644) }

// slacken spares units context switches, which are dear to emulate.
func (h *host) slacken(units ...string) {
	for _, unit := range units {
		h.put("/etc/systemd/system/"+unit+".service.d/slack.conf", "[Service]\nTimerSlackNSec=5ms\n")
	}
}

// install copies a file before the first boot.
func (h *host) install(from, to string) { run(h.lab.t, "install", "-D", from, h.root+to) }

// powerOn boots the kernel of a release. QEMU exits when the host reboots, so each boot can use another kernel.
func (h *host) powerOn(t *testing.T, kernel string) {
	t.Helper()
	disk, image := h.root+".img", filepath.Join(cacheDir, "vm", kernel)
	if h.qemu == nil {
		run(t, "mkfs.ext4", "-q", "-N", "200000", "-J", "size=32", "-E", "lazy_itable_init=0", "-d", h.root, disk, "24G")
		must(t, os.RemoveAll(h.root))
	}
	// qemu64 lacks AES and AVX, which are slower to emulate than the code that replaces them.
	// After CMPXCHG16B, QEMU 7.2 can have garbage in the flags register, and an interrupt at that moment panics the kernel: hence no cx16.
	// With a thread for each CPU, one can hit a breakpoint that the kernel has already patched away, which is a panic too.
	argv := []string{"qemu-system-x86_64", "-accel", "tcg,thread=single", "-cpu", "qemu64,cx16=off" + h.cpuFeatures, "-m", h.memory, "-smp", h.cpus,
		"-nodefaults", "-display", "none", "-no-reboot", "-serial", "stdio", "-device", "virtio-rng-pci",
		"-kernel", image + "/vmlinux", "-initrd", image + "/initrd",
		// Without address space randomization QEMU can reuse its translations from one process to the next.
		"-append", "console=ttyS0 quiet panic=-1 net.ifnames=0 mitigations=off norandmaps cryptomgr.notests no_timer_check tsc=reliable init_on_alloc=0" + h.bootOptions,
		"-drive", "if=virtio,format=raw,cache=unsafe,file=" + disk,
		"-virtfs", "local,mount_tag=shared,security_model=passthrough,path=" + h.lab.path("shared"),
		"-netdev", "tap,id=n,script=no,downscript=no,ifname=" + h.name, "-device", "virtio-net-pci,netdev=n,romfile=,mac=" + h.mac()}
	if h.secondDisk != "" {
		argv = append(argv, "-drive", "if=virtio,format=raw,cache=unsafe,file="+h.secondDisk)
	}
	h.qemu = spawn(h.lab.t, h.lab.path(h.name+".console.log"), argv...)
}

func (h *host) mac() string { return fmt.Sprintf("52:54:00:00:00:%02d", h.number) }

func (h *host) waitSSH(t *testing.T) {
	t.Helper()
	eventually(t, h.name+" accepts logins", func() bool {
		if h.qemu.exited() {
			t.Fatalf("QEMU exited:\n%s", h.qemu.output())
		}
		return h.succeeds("true")
	})
	if !testing.Short() {
		h.sh(t, "systemctl is-active apparmor; grep -x 'lab-deny (enforce)' /sys/kernel/security/apparmor/profiles")
	}
}

// reboot shuts the host down through systemd and boots the kernel of a release.
func (h *host) reboot(t *testing.T, kernel string) {
	t.Helper()
	h.shutDown(t)
	h.powerOn(t, kernel)
	h.waitSSH(t)
}

func (h *host) shutDown(t *testing.T) {
	t.Helper()
	_, _ = try(h.ssh, "systemctl --no-block start reboot.target --job-mode=replace-irreversibly") // the connection may close first
	_, _ = try(h.ssh, "-O", "exit")
	eventually(t, h.name+" is down", h.qemu.exited)
}

// sh runs a script that must succeed.
func (h *host) sh(t *testing.T, script string) string {
	t.Helper()
	return run(t, h.ssh, "set -e; "+script)
}

func (h *host) succeeds(script string) bool {
	_, err := try(h.ssh, script)
	return err == nil
}
