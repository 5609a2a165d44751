package guest

import "github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"

// openRCSettings go into a file, since OpenRC reads nothing in /run and clears its environment. It knows only some values of $container,
// and no mode of cgroups named "none": it then mounts and uses none.
const openRCSettings = `# Written by vznode at each start. A file that sorts later overrides it.
# This is a container: leave clocks, disks and modules alone.
rc_sys="lxc"
# Cgroups would be read-only here, and their mount would prevent a live migration.
rc_cgroup_mode="none"
`

func configureOpenRC(root *guestfs.Root) error {
	if !root.Exists("/sbin/openrc-run") && !root.Exists("/usr/sbin/openrc-run") && !root.Exists("/usr/bin/openrc-run") {
		return nil
	}
	return root.Put("/etc/rc.conf.d/00-vzcluster.conf", openRCSettings, 0o644)
}
