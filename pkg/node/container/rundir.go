package container

import (
	"fmt"
	"os"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"
)

// MountRunDir makes the directory for [Config].RunDir a tmpfs of its own that may take all of the host's memory: /run is often limited to a tenth of it, and a container
// with more could not come here. It stays when the agent ends. A directory with something in it, that an older agent has left, stays as it is until the next boot.
func MountRunDir(dir string) error {
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return err
	}
	mounted, err := mountinfo.Mounted(dir)
	if err != nil || mounted {
		return err
	}
	if all, err := os.ReadDir(dir); err != nil || len(all) > 0 {
		return err
	}
	err = unix.Mount("vzcluster", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=711,size=100%")
	if err == nil {
		err = unix.Mount("", dir, "", unix.MS_PRIVATE, "")
	}
	if err != nil {
		return fmt.Errorf("mount a tmpfs at %s: %w", dir, err)
	}
	return nil
}
