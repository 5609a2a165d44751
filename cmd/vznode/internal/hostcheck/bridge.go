package hostcheck

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func bridge(root fs.FS, name string) Result {
	dir := "sys/class/net/" + name
	var flags uint
	_, _ = fmt.Sscan(read(root, dir+"/flags"), &flags) // unreadable counts as down
	ports, _ := fs.ReadDir(root, dir+"/brif")
	const iffUp, addrSet = 1, "3" // IFF_UP, NET_ADDR_SET
	switch {
	case name == cluster.NoBridge:
		return ok("none; containers are in created networks")
	case !exists(root, dir):
		return fail(name+" does not exist", "create it in the host's network configuration, or name another with --bridge")
	case !exists(root, dir+"/bridge"):
		return fail(name+" is not a bridge", "name a Linux bridge with --bridge")
	case read(root, dir+"/bridge/stp_state") != "0":
		return fail(name+" runs STP, so a migration cannot open and close its ports", "ip link set "+name+" type bridge stp_state 0")
	case flags&iffUp == 0:
		return fail(name+" is down", "ip link set "+name+" up")
	case !slices.ContainsFunc(ports, func(p fs.DirEntry) bool { return !strings.HasPrefix(p.Name(), "vz") }):
		return warn(name+" has no uplink, so its containers cannot reach those of other hosts", "add the host's link to it in the network configuration")
	case read(root, dir+"/addr_assign_type") != addrSet:
		return warn("the MAC address of "+name+" follows its ports", "ip link set "+name+" address "+read(root, dir+"/address"))
	}
	return ok(name + " is up, without STP")
}
