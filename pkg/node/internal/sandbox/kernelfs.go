package sandbox

import (
	"context"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// kernelFS is /proc and /sys, with what containers must not see of them covered.
type kernelFS struct{ base }

// maskable is runc's list of paths that containers must not see.
var maskable = []string{"/proc/acpi", "/proc/asound", "/proc/interrupts", "/proc/kcore", "/proc/keys", "/proc/latency_stats",
	"/proc/sched_debug", "/proc/scsi", "/proc/timer_list", "/proc/timer_stats", "/sys/devices/virtual/powercap", "/sys/firmware"}

func (kernelFS) mounts(b *Box) []mount {
	const safe = unix.MS_NOSUID | unix.MS_NOEXEC | unix.MS_NODEV
	all := []mount{{Type: "proc", Destination: "/proc", Flags: safe}, {Type: "sysfs", Destination: "/sys", Flags: safe | unix.MS_RDONLY}}
	for _, path := range maskable { // those that only another host has, too
		all = append(all, mount{Key: b.deviceKey("vz-mask-" + path), Destination: path, Source: mask(b, path).Source})
	}
	return all
}

// mask covers a file with /dev/null and a directory with an empty one. libcontainer would use a tmpfs, which CRIU would have to archive.
func mask(b *Box, path string) guest.Bind {
	if sys.IsDir(path) {
		return guest.Bind{Source: b.DeviceDir() + "/mask", Target: path, ReadOnly: true}
	}
	return guest.Bind{Source: b.DeviceDir() + "/dev/null", Target: path}
}

// attach also hides, of a restored container, what this host has and its last one lacked.
func (kernelFS) attach(_ context.Context, b *Box) error {
	var masks []guest.Bind
	for _, path := range maskable {
		if top, _, _ := strings.Cut(path[1:], "/"); !b.mounted[path] && b.mounted["/"+top] && sys.Exists(path) {
			masks = append(masks, mask(b, path))
		}
	}
	if err := guest.Mount(b.Init, masks...); err != nil || b.restored() {
		return err
	}
	return guest.NewBootID(b.Init, b.DeviceDir()+"/dev")
}
