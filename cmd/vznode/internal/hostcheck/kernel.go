package hostcheck

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/node/memtrack"
)

func kernel(root fs.FS) Result {
	release := read(root, "proc/sys/kernel/osrelease")
	if !exists(root, "proc/sys/kernel/ns_last_pid") {
		return fail("Linux "+release+" lacks CONFIG_CHECKPOINT_RESTORE", "boot your distribution's stock kernel")
	}
	var major, minor int
	if _, err := fmt.Sscanf(release, "%d.%d", &major, &minor); err != nil || major*1000+minor < 6001 {
		return warn("Linux "+release+" is older than any tested kernel", "boot Linux 6.1 or newer")
	}
	return ok("Linux " + release)
}

func namespaces(root fs.FS) Result {
	kinds := []string{"user", "mnt", "pid", "net", "ipc", "uts", "cgroup", "time"}
	for _, kind := range kinds {
		if !exists(root, "proc/self/ns/"+kind) {
			return fail("the kernel has no "+kind+" namespaces", "boot your distribution's stock kernel")
		}
		if limit := "max_" + kind + "_namespaces"; read(root, "proc/sys/user/"+limit) == "0" {
			return fail(kind+" namespaces are disabled", "sysctl -w user."+limit+"=65536, and set it in /etc/sysctl.d")
		}
	}
	return ok(strings.Join(kinds, " "))
}

func cgroups(root fs.FS) Result {
	const mount = "sys/fs/cgroup/"
	mode, need := "v1", []string{"cpu", "cpuacct", "memory", "pids", "devices", "freezer"}
	has := func(controller string) bool { return exists(root, mount+controller+"/tasks") }
	if exists(root, mount+"cgroup.controllers") {
		mode, need = "v2", []string{"cpu", "memory", "pids"}
		available := strings.Fields(read(root, mount+"cgroup.controllers"))
		has = func(controller string) bool { return slices.Contains(available, controller) }
	} else if exists(root, mount+"unified/cgroup.procs") {
		mode = "hybrid"
	}
	if missing := slices.DeleteFunc(slices.Clone(need), has); len(missing) > 0 {
		return fail(mode+" without "+strings.Join(missing, " "), "remove cgroup_disable= from the kernel command line, and mount the controllers at /sys/fs/cgroup")
	}
	return ok(mode + " with " + strings.Join(need, " "))
}

func memoryTracking() Result {
	if err := memtrack.CanWatch(); err != nil {
		return warn("writes cannot be tracked, so downtime grows with a container's memory: "+err.Error(), "boot Linux 6.7 or newer")
	}
	return ok("writes are tracked during pre-copy")
}

func swap(root fs.FS) Result {
	if strings.Contains(read(root, "proc/swaps"), "\n") { // more than the header
		return warn("memory images of migrating containers can be swapped out", "make sure that swap is encrypted, or turn it off")
	}
	return ok("none")
}

func userfaultfd(root fs.FS) Result {
	switch read(root, "proc/sys/vm/unprivileged_userfaultfd") {
	case "":
		return fail("the kernel lacks CONFIG_USERFAULTFD", "boot your distribution's stock kernel")
	case "0":
		return warn("vm.unprivileged_userfaultfd is 0; the agent sets it to 1, for all users of the host, when a container migrates here",
			"give untrusted users no login on this host, and set it to 1 in /etc/sysctl.d")
	}
	return ok("vm.unprivileged_userfaultfd is 1")
}

func pipeSize(root fs.FS) Result {
	return ok("fs.pipe-max-size is " + read(root, "proc/sys/fs/pipe-max-size") + "; an agent without CAP_SYS_RESOURCE raises it to 4 MiB")
}
