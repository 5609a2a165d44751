package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Requirements are what a container needs of its host, beside room, labels and storage. The zero value needs nothing.
type Requirements struct {
	Parameters []string // flags of the parameters that an older agent would ignore
	Image      bool     // one of its volumes has [LayoutImage]
	CPUMask    string
	Tasks      bool     // it has snapshots or saved memory, or is being imported
	Networks   []string // see [Network.Needs]
	Bridge     string   // of eth0, if it names one
	// DefaultBridge: one of its interfaces is on the node's default bridge.
	DefaultBridge bool
	// IPv6 names those of its networks and bridges where it has an IPv6 address; [DefaultNetwork] is the default bridge.
	IPv6 []string
	// Paths are the sources of its bind mounts, and its devices.
	Paths []HostPath
}

// Requirements returns what a node must offer to hold and start the container.
func (c Container) Requirements() Requirements {
	r := c.Spec.Requirements()
	r.Paths = c.HostPaths()
	if (c.SwapInDoubt() || c.SwapAbandoned()) && c.ReplacesOnlyRoot() && c.Spec.AllShared() {
		r.Parameters = append(r.Parameters, flagUndo)
	}
	r.Tasks = len(c.SnapshotFiles()) > 0 || c.Task.Open && c.State == ContainerCreating
	return r
}

// Requirements returns what a node must offer to start a container with this spec.
func (s Spec) Requirements() Requirements {
	r := s.Net.requirements()
	r.Parameters, r.Image, r.CPUMask = s.newParameters(), s.Layout == LayoutImage, s.CPUMask
	r.Paths = s.hostPaths(nil)
	r.Image = r.Image || slices.ContainsFunc(s.Volumes, func(v Volume) bool { return v.Layout == LayoutImage })
	return r
}

func (n Network) requirements() Requirements {
	r := Requirements{Networks: n.Needs()}
	if n.Name == "" {
		r.Bridge = n.Bridge
	}
	r.DefaultBridge = n.Name == "" && n.Bridge == "" || slices.ContainsFunc(n.Interfaces, func(f Interface) bool { return f.Network == "" })
	ipv6 := func(link string, addresses []string) {
		if slices.ContainsFunc(addresses, func(a string) bool { return a == AddressAuto6 || strings.Contains(a, ":") }) {
			r.IPv6 = append(r.IPv6, cmp.Or(link, DefaultNetwork))
		}
	}
	ipv6(cmp.Or(n.Name, n.Bridge), n.Addresses)
	for _, f := range n.Interfaces {
		ipv6(f.Network, f.Addresses)
	}
	return r
}

// IsZero tells whether r need nothing.
func (r Requirements) IsZero() bool {
	return len(r.Parameters)+len(r.Networks)+len(r.IPv6)+len(r.Paths) == 0 && r.CPUMask == "" && r.Bridge == "" && !r.Image && !r.Tasks && !r.DefaultBridge
}

// UnmetBy says in a short phrase why a node cannot start the container, or would cut it off; empty if nothing is known against it.
func (r Requirements) UnmetBy(n NodeInfo) string {
	if r.Tasks && !n.Tasks {
		return "its agent is too old for snapshots and backups"
	}
	if !n.Replicas && slices.Contains(r.Parameters, "replica") {
		return "its agent is too old for --replica"
	}
	return cmp.Or(r.unsupportedBy(n.Features), r.unconnectedBy(n.Net), UnmetPaths(r.Paths, n.Paths))
}

func (r Requirements) unsupportedBy(f Features) string {
	for _, flag := range r.Parameters {
		if flag == FlagDHCP && f.Format >= Format5 || (flag == flagIDRanges || flag == flagUndo) && f.Format >= Format6 {
			continue
		}
		// Agents before Format4 report no format. A flag that this release does not know is newer than every agent that it knows.
		if i := slices.IndexFunc(params, func(p Param) bool { return p.Flag == flag && p.Format >= Format4 }); i < 0 || params[i].Format > f.Format {
			return "its agent is too old for --" + flag
		}
	}
	if r.Image && f.NoImage != "" {
		return "it cannot hold images: " + f.NoImage
	}
	if r.CPUMask == "" {
		return ""
	}
	if want, ok := parseCPUs(r.CPUMask); ok {
		if have, known := parseCPUs(f.CPUs); known && want.AndNot(want, have).Sign() != 0 {
			return "it has only the CPUs " + f.CPUs
		}
	}
	return ""
}

func (r Requirements) unconnectedBy(n NodeNet) (why string) {
	for _, name := range r.Networks {
		switch {
		case name == DefaultNetwork && !n.Has(name):
			return "agent too old for these network parameters"
		case !n.Has(name):
			return "no network " + name
		case name != DefaultNetwork:
			why = cmp.Or(why, n.Host.cannotAttach(name, "", slices.Contains(r.IPv6, name)))
		}
	}
	if r.Bridge != "" {
		why = cmp.Or(why, n.Host.cannotAttach("", r.Bridge, slices.Contains(r.IPv6, r.Bridge)))
	}
	if r.DefaultBridge {
		why = cmp.Or(why, n.Host.cannotAttach("", "", slices.Contains(r.IPv6, DefaultNetwork)))
	}
	return why
}

// TransferLimit is how many bytes of disk a copy of the root may take on a migration's target: the limit, and a tenth more for another
// file system's way of keeping it. 0: any number.
func (s Spec) TransferLimit() uint64 {
	disk := s.Limits().DiskBytes
	return disk + disk/10
}

// Outgrown returns the blocker of a container whose files no target would accept, in any mode. used is what they take now.
func (c Container) Outgrown(used uint64) Blockers {
	if limit := c.Spec.TransferLimit(); c.Spec.Storage != "" || limit == 0 || used <= limit {
		return nil
	}
	return Blockers{{Code: BlockerOverQuota, Reason: fmt.Sprintf("its files take %d MiB, and its --diskspace is %d MiB", used>>20, c.Spec.Resources.DiskBytes>>20),
		Remedy: fmt.Sprintf("delete files in it, or raise the limit with 'set %s --diskspace'", c.CTID)}}
}
