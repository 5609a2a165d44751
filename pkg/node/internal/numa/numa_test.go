package numa

import (
	"os"
	"slices"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

var lines = map[string]struct {
	nodes     []int32
	misplaced bool
}{
	"7f00 default anon=9 N0=9 kernelpagesize_kB=4\n":        {},
	"7f00 local file=/a:1 N0=9\n":                           {},
	"7f00 bind:1 anon=9 N0=2 N1=7\n":                        {[]int32{1}, true},
	"7f00 bind=static|balancing:0,2-3 anon=9 N0=2 N3=7\n":   {[]int32{0, 2, 3}, false},
	"7f00 prefer (many):1-2 file=/x\\040N1\\0759 N0=9\n":    {[]int32{1, 2}, true},
	"7f00 interleave:0-1 anon=4096 N0=4096\n":               {[]int32{0, 1}, true},
	"7f00 interleave:0-1 anon=9 N0=9\n":                     {[]int32{0, 1}, false},
	"7f00 weighted interleave:0-1 anon=9 N0=2000 N1=2100\n": {[]int32{0, 1}, false},
	"7f00 prefer:1\n": {[]int32{1}, false},
}

func TestRegions(t *testing.T) {
	for line, want := range lines {
		if r := parseRegion(line); r.start != 0x7f00 || !slices.Equal(r.nodes, want.nodes) || r.nodes != nil && r.misplaced() != want.misplaced {
			t.Errorf("%q: %+v", line, r)
		}
	}
}

func FuzzRegion(f *testing.F) {
	for line := range lines {
		f.Add(line)
	}
	f.Fuzz(func(t *testing.T, line string) {
		if r := parseRegion(line); len(r.nodes) > 0 && (slices.Max(r.nodes) > maxNode || r.misplaced() && r.total == 0) {
			t.Errorf("%+v", r)
		}
	})
}

// With one node no page can move, but the kernel tells whether it was asked to move any.
func TestOnlyMisplacedPagesAreMoved(t *testing.T) {
	const pages = 5000
	area, err := unix.Mmap(-1, 0, pages*os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(area)
	area[len(area)-1] = 1
	start := uint64(uintptr(unsafe.Pointer(&area[0])))
	m := proc.Mapping{Start: start, End: start + uint64(len(area))}
	online, _ := proc.ReadFile("/sys/devices/system/node/online")
	if err := (region{nodes: parseNodes(online), total: 1}).move(os.Getpid(), m); err != nil {
		t.Errorf("to the nodes that there are: %v", err)
	}
	if err := (region{nodes: []int32{maxNode}, total: 1}).move(os.Getpid(), m); err != unix.ENODEV {
		t.Errorf("to a node that is missing: %v", err)
	}
}
