package network

import (
	"os"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// CheckFilter tells why this host cannot filter its containers' frames, without which none gets a network. It tries that on the loopback
// device of a network namespace of its own.
func CheckFilter() error {
	return thread.Do(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return os.NewSyscallError("unshare", err)
		}
		lo, err := netlink.LinkByName("lo")
		if err != nil {
			return err
		}
		return protect(lo, Config{})
	})
}
