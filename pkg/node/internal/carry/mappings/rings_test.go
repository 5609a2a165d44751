package mappings

import (
	"fmt"
	"os"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// A host with n CPUs makes its smallest ring as if it were asked for 4n requests, so this kernel can tell that ring's size.
func TestRingMustFitTheTarget(t *testing.T) {
	ringFor := func(requests uint64) proc.Mapping {
		var context uint64
		if _, _, errno := unix.Syscall(unix.SYS_IO_SETUP, uintptr(requests), uintptr(unsafe.Pointer(&context)), 0); errno != 0 {
			t.Fatal(errno)
		}
		defer unix.Syscall(unix.SYS_IO_DESTROY, uintptr(context), 0, 0) //nolint:errcheck // it ends with the process too
		maps, _ := proc.Maps(os.Getpid())
		for m := range maps {
			if m.Start == context {
				return m
			}
		}
		t.Fatal("the ring is not mapped")
		return proc.Mapping{}
	}
	own := targetCPUs([]string{PossibleCPUs()})
	if own == 0 {
		t.Fatal(PossibleCPUs())
	}
	ring := ringFor(1)
	for _, cpus := range []uint64{own, own + 1, own | 15, own | 15 + 1, own + 64} {
		s := survey{process: &carry.Process{}, anyCode: true, targetCPUs: targetCPUs([]string{"locks", fmt.Sprint(cpusPrefix, cpus)})}
		s.check(ring)
		if there := ringFor(4 * cpus); (len(s.found) > 0) != (there.End-there.Start > ring.End-ring.Start) {
			t.Errorf("%d CPUs make a ring of %d bytes, this one has %d: %v", cpus, there.End-there.Start, ring.End-ring.Start, s.found)
		}
	}
}
