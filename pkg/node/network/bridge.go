package network

import (
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"net"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/hostfw"
)

// CheckBridge tells why containers on a bridge cannot be fenced, nil if they can.
func CheckBridge(name string) error {
	l, err := netlink.LinkByName(name)
	if err != nil {
		return fmt.Errorf("bridge %s: %w", name, err)
	}
	if l.Type() != "bridge" {
		return fmt.Errorf("%s is a %s, not a bridge", name, l.Type())
	}
	stp, err := runsSTP(l.Attrs().Index)
	if err != nil {
		return fmt.Errorf("bridge %s: %w", name, err)
	}
	if stp {
		return fmt.Errorf("bridge %s runs the spanning tree protocol, so its ports cannot be opened and closed: 'ip link set %[1]s type bridge stp_state 0'", name)
	}
	return nil
}

func runsSTP(index int) (bool, error) {
	value, err := hostfw.BridgeOption(index, unix.IFLA_BR_STP_STATE)
	return len(value) == 4 && binary.NativeEndian.Uint32(value) != 0, err
}

// portMAC returns a random address that sorts after those of real devices. A bridge without a fixed address takes the lowest of its ports, and the host's
// address must not change when a container arrives.
func portMAC() net.HardwareAddr {
	mac := net.HardwareAddr{0xfe, 0xff, 0, 0, 0, 0}
	_, _ = rand.Read(mac[2:]) // never fails
	return mac
}

// portIsolation returns the port flags that keep a closed port closed. Its state alone does not: the kernel resets that when the bridge goes down and up.
func portIsolation(isolated bool) map[int]uint8 {
	pass := uint8(1)
	if isolated {
		pass = 0
	}
	return map[int]uint8{unix.IFLA_BRPORT_LOCKED: 1 - pass, unix.IFLA_BRPORT_LEARNING: pass,
		unix.IFLA_BRPORT_UNICAST_FLOOD: pass, unix.IFLA_BRPORT_MCAST_FLOOD: pass, unix.IFLA_BRPORT_BCAST_FLOOD: pass}
}
