package lab

import (
	"fmt"
	"os/exec"
	"runtime"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// model is a kind of node. Its capacities are in eighths: of [Config.DiskSize], and of the machine's memory and CPUs.
type model struct {
	fs                string
	disk, memory, cpu int64
	docker            bool
}

// models are those of n1, n2 and n3 in a lab of unlike hosts.
var models = []model{{Ext4, 8, 6, 8, false}, {XFS, 10, 8, 7, true}, {Btrfs, 12, 4, 6, false}}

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

// DockerFirewall is a script that drops what a host would forward, as Docker does, also on its bridges.
const DockerFirewall = `for t in iptables ip6tables; do
	echo 1 >/proc/sys/net/bridge/bridge-nf-call-$t
	$t-restore <<RULES
*filter
:FORWARD DROP [0:0]
:DOCKER-USER - [0:0]
-A FORWARD -j DOCKER-USER
-A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
-A FORWARD -i docker0 -j ACCEPT
-A DOCKER-USER -j RETURN
COMMIT
RULES
done`

// dockerFirewall runs DockerFirewall in the calling thread's network namespace.
func dockerFirewall() error {
	if out, err := exec.Command("sh", "-ec", DockerFirewall).CombinedOutput(); err != nil {
		return fmt.Errorf("a firewall like Docker's needs iptables and the module br_netfilter ('modprobe br_netfilter'): %w: %s", err, out)
	}
	return nil
}

// NextNode names the node after this one in a ring of so many. A ring of three unlike hosts leads through all file systems.
func NextNode(node string, nodes int) string {
	index, _ := strconv.Atoi(strings.TrimPrefix(node, "n"))
	return fmt.Sprint("n", index%nodes+1)
}
