package guest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"
	"golang.org/x/sys/unix"
)

// NewBootID gives a container a boot id of its own. The file is in dev, the host's side of its /dev, and migrates with that.
func NewBootID(pid int, dev string) error {
	id, err := os.ReadFile("/proc/sys/kernel/random/uuid")
	if err != nil {
		return err
	}
	file := filepath.Join(dev, ".boot_id")
	if err := os.WriteFile(file, id, 0o444); err != nil {
		return err
	}
	if err := os.Chmod(file, 0o444); err != nil { // whatever the umask is
		return err
	}
	return Mount(pid, Bind{Source: file, Target: "/proc/sys/kernel/random/boot_id", ReadOnly: true})
}

// ClockOffsets returns the offsets of a time namespace whose clocks start now, nil if the kernel has no time namespaces.
func ClockOffsets() map[string]specs.LinuxTimeOffset {
	// Offsets count from the initial namespace, which this process need not be in.
	own, err := os.ReadFile("/proc/self/timens_offsets")
	if err != nil {
		return nil
	}
	clocks := map[string]int32{"monotonic": unix.CLOCK_MONOTONIC, "boottime": unix.CLOCK_BOOTTIME}
	offsets := map[string]specs.LinuxTimeOffset{}
	for line := range strings.Lines(string(own)) {
		var name string
		var sec, nsec int64
		var now unix.Timespec
		_, err := fmt.Sscan(line, &name, &sec, &nsec)
		if clock, known := clocks[name]; err == nil && known && unix.ClockGettime(clock, &now) == nil {
			t := unix.NsecToTimespec(sec*int64(time.Second) + nsec - now.Nano())
			offsets[name] = specs.LinuxTimeOffset{Secs: t.Sec, Nanosecs: uint32(t.Nsec)}
		}
	}
	return offsets
}
