package hostcheck

import (
	"fmt"
	"io/fs"
	"strconv"
	"strings"
)

// sharedLimits are the kernel's limits that count all containers together, with the values of packaging/sysctl/00-vzcluster.conf.
var sharedLimits = []struct {
	name  string
	least uint64
}{
	{"fs.inotify.max_user_instances", 65536},
	{"fs.inotify.max_user_watches", 4194304},
	{"fs.fanotify.max_user_groups", 65536},
	{"fs.aio-max-nr", 1048576},
	{"kernel.pid_max", 4194304},
	{"kernel.pty.max", 65536},
	{"net.ipv4.neigh.default.gc_thresh2", 32768},
	{"net.ipv4.neigh.default.gc_thresh3", 65536},
	{"net.ipv6.neigh.default.gc_thresh2", 32768},
	{"net.ipv6.neigh.default.gc_thresh3", 65536},
}

func sysctlPath(name string) string { return "proc/sys/" + strings.ReplaceAll(name, ".", "/") }

func kernelLimits(root fs.FS) Result {
	var low, unseen []string
	for _, limit := range sharedLimits {
		switch value, err := strconv.ParseUint(read(root, sysctlPath(limit.name)), 10, 64); {
		case err != nil: // the kernel lacks the feature, or this is not the host's network namespace
			unseen = append(unseen, limit.name)
		case value < limit.least:
			low = append(low, fmt.Sprintf("%s is %d, below %d", limit.name, value, limit.least))
		}
	}
	var note string
	if len(unseen) > 0 {
		note = "\nnot found, so not tested: " + strings.Join(unseen, ", ")
	}
	if len(low) > 0 {
		return warn("containers share these, and fail when one is used up: "+strings.Join(low, "\n")+note,
			"run 'vzcluster-setup limits'; if a value stays low, raise it in the file of /etc/sysctl.d that sets it")
	}
	return ok("those that containers share are raised" + note)
}
