package guest

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// MapIDs has a detached mount show some of the host's ids as those of the container whose root is owner. ranges is [cluster.Bind.IDRanges].
func MapIDs(tree int, owner uint32, ranges string) error {
	users, groups := containerIDs(owner), containerIDs(owner)
	if ranges != "" {
		spans, err := cluster.ParseIDRanges(ranges)
		if err != nil {
			return err
		}
		users, groups = mountIDs(spans, false, owner), mountIDs(spans, true, owner)
	}
	return inUserNamespace(users, groups, func(pid int) error {
		ns, err := os.Open(fmt.Sprintf("/proc/%d/ns/user", pid))
		if err != nil {
			return err
		}
		defer ns.Close()
		return unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP, Userns_fd: uint64(ns.Fd())})
	})
}

func containerIDs(owner uint32) []syscall.SysProcIDMap {
	return []syscall.SysProcIDMap{{HostID: int(owner), Size: cluster.IDRange}}
}

// mountIDs maps the users or groups on the disk. Those that are not the container's stay as they are, unless that would make them its own:
// the kernel lets nobody write to a file with an owner that the mount does not map, whatever its mode.
func mountIDs(spans []cluster.IDSpan, group bool, owner uint32) (all []syscall.SysProcIDMap) {
	taken := [][2]int{{int(owner), int(owner) + cluster.IDRange}, {math.MaxUint32, math.MaxUint32}}
	for _, s := range spans {
		if s.Group == group {
			all = append(all, syscall.SysProcIDMap{ContainerID: int(s.Host), HostID: int(owner + s.Guest), Size: int(s.Count)})
			taken = append(taken, [2]int{int(s.Host), int(s.Host + s.Count)})
		}
	}
	slices.SortFunc(taken, func(a, b [2]int) int { return cmp.Compare(a[0], b[0]) })
	next := 0
	for _, t := range taken {
		if t[0] > next {
			all = append(all, syscall.SysProcIDMap{ContainerID: next, HostID: next, Size: t[0] - next})
		}
		next = max(next, t[1])
	}
	return all
}
