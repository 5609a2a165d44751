package cluster

import (
	"cmp"
	"fmt"
	"math/big"
	"strconv"
	"strings"
)

// Unlimited names the resources that a container may use beyond what it is promised. Placement still counts [Spec.Resources].
type Unlimited struct {
	CPU    bool `json:"cpus,omitempty"`
	Memory bool `json:"ram,omitempty"`
	Disk   bool `json:"diskspace,omitempty"`
}

// Limits returns what the container may use at most; 0 is no limit.
func (s Spec) Limits() Resources {
	l := s.Resources
	if s.Unlimited.CPU {
		l.CPUMilli = 0
	}
	if s.Unlimited.Memory {
		l.MemoryBytes = 0
	}
	if s.Unlimited.Disk {
		l.DiskBytes = 0
	}
	return l
}

// Need returns the container's resources, with the volumes that are on the node's own disk. Placement counts [PlacementSettings.Need].
func (s Spec) Need() Resources {
	need := s.Resources
	for _, v := range s.Volumes {
		if v.Storage == "" {
			need.DiskBytes += v.Bytes
		}
	}
	return need
}

// Bounds of the I/O and CPU parameters.
const (
	MaxIOPrio     = 7
	DefaultIOPrio = 4
	MinIOLimit    = 64 << 10 // bytes per second
	MinIOPSLimit  = 2        // the kernel takes no less
	MaxIOPSLimit  = 1 << 30
	maxCPU        = 8191 // the kernel's highest
	maxCPUList    = 1024 // bytes
)

// parseCPUs reads a list such as 0-3,8 into a bit set.
func parseCPUs(list string) (*big.Int, bool) {
	set := new(big.Int)
	for part := range strings.SplitSeq(list, ",") {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, err1 := strconv.ParseUint(from, 10, 16)
		last, err2 := strconv.ParseUint(to, 10, 16)
		if err1 != nil || err2 != nil || first > last || last > maxCPU {
			return nil, false
		}
		for cpu := first; cpu <= last; cpu++ {
			set.SetBit(set, int(cpu), 1)
		}
	}
	return set, true
}

func checkCPUMask(p Param, s *Spec) error {
	if len(s.CPUMask) <= maxCPUList {
		if _, ok := parseCPUs(s.CPUMask); ok {
			return nil
		}
	}
	return &InvalidError{p.Flag, s.CPUMask, fmt.Sprintf("not a list of CPU numbers from 0 to %d, of at most %d characters", maxCPU, maxCPUList), "for example 0-3,8"}
}

// NeedsNewAgent returns the flag of a parameter that an agent before [Format4] would ignore; empty if there is none.
func (s Spec) NeedsNewAgent() string { return cmp.Or(s.newParameters()...) }

// newParameters returns the flags of the parameters that are set, and that some released agent would ignore.
func (s Spec) newParameters() (flags []string) {
	for i := range params {
		p := &params[i]
		known := p.Format < Format4 || p.Format == Format4 && p.By == ByNetwork // NodeNet covers the latter
		if !known && p.By != ByMasters && p.IsSet(&s) {
			flags = append(flags, p.Flag)
		}
	}
	if s.Net.UsesDHCP() {
		flags = append(flags, FlagDHCP)
	}
	if s.UsesIDRanges() {
		flags = append(flags, flagIDRanges)
	}
	return flags
}

// UnsupportedBy tells why a node cannot apply this spec, its networks aside; empty if it can. See [Requirements.UnmetBy].
func (s Spec) UnsupportedBy(f Features) string { return s.Requirements().unsupportedBy(f) }
