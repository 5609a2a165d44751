package main

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// moving is how many MiB a move takes for a while: images at both ends, the restored copy, and a little of everybody's.
func moving(mib int) int { return 3*mib + 256 }

// needed is how many MiB so many containers with so much data take, one of which moves at a time. Redis needs somewhat more than its data.
func needed(containers, mib int) int { return containers*(mib+mib/5+64) + moving(mib) }

// warmMemory touches so much free memory and gives it back. In a virtual machine memory that was not used for a while may be the
// host's again, and costs whoever takes it first a multiple of what it costs the next: the ways would pay for each other.
func warmMemory(mib int) error {
	var info unix.Sysinfo_t
	if err := unix.Sysinfo(&info); err != nil {
		return fmt.Errorf("memory: %w", err)
	}
	free := uint64(info.Freeram) * uint64(info.Unit)
	size := min(uint64(mib)<<20, free/10*9)
	if size == 0 {
		return nil
	}
	b, err := unix.Mmap(-1, 0, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON|unix.MAP_POPULATE)
	if err != nil {
		return fmt.Errorf("touch %d bytes of memory: %w", size, err)
	}
	return unix.Munmap(b)
}
