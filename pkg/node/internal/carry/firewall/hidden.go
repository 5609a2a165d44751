package firewall

import (
	"bytes"
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// Busy waits for the connections that a helper, such as that for FTP, has announced.
func (*Unit) Busy(g *carry.Guest) (found []cluster.Blocker, err error) {
	if !tracking(g) { // an expectation belongs to a tracked connection
		return nil, nil
	}
	const get = 1
	err = visit(g, message(unix.NFNL_SUBSYS_CTNETLINK_EXP, get, unix.AF_UNSPEC, 0, nil), func(nlmsg.Message) error {
		found = []cluster.Blocker{{Code: "firewall", Reason: "its connection tracking expects a related connection", Remedy: "try again, or " + carry.RestartRemedy}}
		return nil
	})
	return found, err
}

// changedBridgeTables names the tables of ebtables-legacy that are not as the kernel made them. No file lists them.
func changedBridgeTables(g *carry.Guest) (changed []string, err error) {
	const getInfo, getInitialInfo = 128, 130
	fd, err := g.Socket(unix.AF_INET, unix.SOCK_DGRAM, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	for _, name := range []string{"filter", "nat", "broute"} {
		now, err := bridgeTable(fd, getInfo, name)
		if err != nil { // the kernel lacks it
			continue
		}
		initial, err := bridgeTable(fd, getInitialInfo, name)
		if err != nil {
			return nil, err
		}
		if !bytes.Equal(now, initial) {
			changed = append(changed, name)
		}
	}
	return changed, nil
}

// bridgeTable returns the chains of a table, or only its size if it has rules.
func bridgeTable(fd, option int, name string) ([]byte, error) {
	const rulesAt, sizeAt, entriesAt, sizeofReplace = 36, 40, 112, 120 // struct ebt_replace
	info := make([]byte, sizeofReplace)
	copy(info, name)
	if _, err := carry.GetOption(fd, unix.SOL_IP, option, info); err != nil {
		return nil, err
	}
	size := native.Uint32(info[sizeAt:])
	if native.Uint32(info[rulesAt:]) > 0 || size == 0 {
		return info[sizeAt:][:4], nil
	}
	buf := append(info, make([]byte, size)...)
	var pin runtime.Pinner
	pin.Pin(&buf[0])
	defer pin.Unpin()
	native.PutUint64(buf[entriesAt:], uint64(uintptr(unsafe.Pointer(&buf[sizeofReplace]))))
	_, err := carry.GetOption(fd, unix.SOL_IP, option+1, buf)
	return buf[sizeofReplace:], err
}
