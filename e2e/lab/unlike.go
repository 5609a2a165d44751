package lab

import (
	"fmt"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// model is a kind of node. Its capacities are in eighths: of [Config.DiskSize], and of the machine's memory and CPUs.
type model struct {
	fs                string
	disk, memory, cpu int64
}

// models are those of n1, n2 and n3 in a lab of unlike hosts.
var models = []model{{Ext4, 8, 6, 8}, {XFS, 10, 8, 7}, {Btrfs, 12, 4, 6}}

func (c Config) model(h Host) model {
	if !c.Unlike {
		return models[0]
	}
	return models[(h.Index-1)%len(models)]
}

func (c Config) disk(h Host) Disk {
	if h.Kind != RoleNode {
		return Disk{}
	}
	m := c.model(h)
	return Disk{FS: m.fs, Size: c.DiskSize / 8 * m.disk}
}

func (m model) capacityArgs() []string {
	var si unix.Sysinfo_t
	_ = unix.Sysinfo(&si) // fails only for a bad pointer
	return []string{
		"--capacity-memory", fmt.Sprint(int64(si.Totalram) * int64(si.Unit) / 8 * m.memory),
		"--capacity-cpu", fmt.Sprint(int64(runtime.NumCPU()) * 1000 / 8 * m.cpu),
	}
}

// NextNode names the node after this one in a ring of so many. A ring of three unlike hosts leads through all file systems.
func NextNode(node string, nodes int) string {
	index, _ := strconv.Atoi(strings.TrimPrefix(node, "n"))
	return fmt.Sprint("n", index%nodes+1)
}
