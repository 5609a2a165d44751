// Package memfit tells whether a container's memory fits its limits on this host. Its swap counts only as far as the host has some free.
package memfit

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Check refuses so many bytes that are on no disk, if the OOM killer would end a container that has them here.
func Check(s cluster.Spec, need uint64) error {
	ram := s.Limits().MemoryBytes
	if ram == 0 || need <= ram {
		return nil
	}
	if need-ram > s.SwapBytes {
		return fmt.Errorf("it needs %d MiB of memory, and its --ram and --swap allow %d MiB: raise them, or free memory in it", mib(need), (ram+s.SwapBytes)>>20)
	}
	var host unix.Sysinfo_t
	if err := unix.Sysinfo(&host); err != nil {
		return os.NewSyscallError("sysinfo", err)
	}
	if free := host.Freeswap * uint64(host.Unit); need-ram > free {
		return fmt.Errorf("it needs %d MiB beyond its --ram, and the target has %d MiB of free swap: raise --ram, or choose a target with more swap", mib(need-ram), free>>20)
	}
	return nil
}

func mib(bytes uint64) uint64 { return (bytes + 1<<20 - 1) >> 20 }
