package mappings

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/cilium/ebpf"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// The kernel gives a ring of asynchronous I/O room for eight events for each possible CPU at least, and a restored one must have its old size.

const cpusPrefix = "possible-cpus:"

// PossibleCPUs is how an agent tells another of their number.
func PossibleCPUs() string {
	n, _ := ebpf.PossibleCPU() // 0 fits any ring
	return cpusPrefix + strconv.Itoa(n)
}

// targetCPUs is 0 for a target that is not known, or does not tell.
func targetCPUs(words []string) (n uint64) {
	for _, word := range words {
		if number, ok := strings.CutPrefix(word, cpusPrefix); ok {
			n, _ = strconv.ParseUint(number, 10, 32)
		}
	}
	return n
}

func (s *survey) checkRing(m proc.Mapping) {
	const eventSize, spare = 32, 3 // the header, and two events
	if (8*s.targetCPUs+spare)*eventSize > m.End-m.Start {
		s.add(fmt.Sprintf("has a context of asynchronous I/O that is too small for a host with %d possible CPUs", s.targetCPUs),
			"choose a node with fewer, or "+carry.RestartRemedy)
	}
}
