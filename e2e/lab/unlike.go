package lab

import (
	"cmp"
	"errors"
	"fmt"
	"math/bits"
	"os"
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
	firewall          string // a script
	defaults          Defaults
}

// models are those of n1, n2 and n3 in a lab of unlike hosts.
var models = []model{
	{Ext4, 8, 6, 8, RouterFirewall, Defaults{}},
	{XFS, 10, 8, 7, DockerFirewall, Defaults{Stack: 16 << 20}},
	{Btrfs, 12, 4, 6, proxmoxFirewall, Defaults{FewerTasks: 45, CoredumpFilter: "0x23"}},
}

// Defaults are what all processes of a host inherit. Zeros stand for the machine's.
type Defaults struct {
	Stack          uint64 `json:"stack,omitempty"`       // the soft limit
	FewerTasks     uint64 `json:"fewer_tasks,omitempty"` // off the hard limits of processes and pending signals, as with a little less memory
	CoredumpFilter string `json:"coredump_filter,omitempty"`
}

// apply gives them to the calling process.
func (d Defaults) apply() (err error) {
	change := func(resource int, f func(*unix.Rlimit)) {
		var l unix.Rlimit
		err = errors.Join(err, unix.Getrlimit(resource, &l))
		f(&l)
		l.Cur = min(l.Cur, l.Max)
		err = errors.Join(err, unix.Setrlimit(resource, &l))
	}
	change(unix.RLIMIT_STACK, func(l *unix.Rlimit) { l.Cur = cmp.Or(d.Stack, l.Cur) })
	for _, resource := range []int{unix.RLIMIT_NPROC, unix.RLIMIT_SIGPENDING} {
		change(resource, func(l *unix.Rlimit) {
			if l.Max != unix.RLIM_INFINITY && bits.Len64(l.Max-d.FewerTasks) == bits.Len64(l.Max) { // else guests would get less here
				l.Max -= d.FewerTasks
			}
		})
	}
	if d.CoredumpFilter != "" {
		err = errors.Join(err, os.WriteFile("/proc/self/coredump_filter", []byte(d.CoredumpFilter), 0))
	}
	return err
}

func (c Config) model(h Host) model {
	if !c.Unlike {
		return model{fs: Ext4, disk: 8}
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

// RouterFirewall is a script that drops invalid packets that the host routes.
const RouterFirewall = `nft 'table inet stateful { chain forward { type filter hook forward priority 0; ct state invalid drop; }; }'`

// proxmoxFirewall drops them on bridges too, as the first rule of Proxmox's firewall does.
const proxmoxFirewall = `for t in iptables ip6tables; do
	echo 1 >/proc/sys/net/bridge/bridge-nf-call-$t
	$t -A FORWARD -m conntrack --ctstate INVALID -j DROP
done`

// raiseFirewall runs a script in the calling thread's network namespace.
func raiseFirewall(script string) error {
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		return fmt.Errorf("the hosts' firewalls need nftables, iptables and the module br_netfilter ('modprobe br_netfilter'): %w: %s", err, out)
	}
	return nil
}

// NextNode names the node after this one in a ring of so many. A ring of three unlike hosts leads through all file systems.
func NextNode(node string, nodes int) string {
	index, _ := strconv.Atoi(strings.TrimPrefix(node, "n"))
	return fmt.Sprint("n", index%nodes+1)
}
