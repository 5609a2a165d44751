package lazypages

import (
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
)

func TestOrderOfChanges(t *testing.T) {
	const x, y, z, w = 10, 20, 30, 40 // x and z are missing, and one long
	move := func(from, to uint64) change { return change{event: uffd.EventRemap, args: [3]uint64{from, to, 1}} }
	unmap := func(at uint64) change { return change{event: uffd.EventUnmap, args: [3]uint64{at, at + 1}} }
	for name, c := range map[string]struct {
		reads [][]change
		want  [][2]uint64 // where it is, and where it was
	}{
		"the end of a move comes late":                      {[][]change{{move(x, y)}, {move(z, x)}, {unmap(z)}, {unmap(x)}}, [][2]uint64{{x, z}, {y, x}}},
		"a move comes late":                                 {[][]change{{move(z, x)}, {move(x, y)}, {unmap(z)}, {unmap(x)}}, [][2]uint64{{x, z}, {y, x}}},
		"an unmapping comes late":                           {[][]change{{move(z, x)}, {unmap(x), unmap(z)}}, [][2]uint64{{x, z}}},
		"one thread goes on":                                {[][]change{{move(z, y)}, {unmap(z), move(y, w)}, {unmap(y)}, {unmap(x)}}, [][2]uint64{{w, z}}},
		"the old place stays mapped":                        {[][]change{{move(z, y)}, {move(y, w)}}, [][2]uint64{{x, x}, {w, z}}},
		"the old place stays mapped, and is unmapped later": {[][]change{{move(z, y)}, {move(y, w)}, {unmap(z)}}, [][2]uint64{{x, x}, {w, z}}},
		"two leave the same place": {
			[][]change{{move(x, y)}, {move(z, x)}, {unmap(z)}, {move(x, w)}, {unmap(x)}, {move(w, z)}, {unmap(w), unmap(x)}}, [][2]uint64{{y, x}, {z, z}}},
	} {
		s := &space{cold: spans{{start: x, end: x + 1, image: x}, {start: z, end: z + 1, image: z}}}
		for _, read := range c.reads {
			for _, e := range read {
				if !strings.HasPrefix(name, "the old place stays mapped") {
					s.changes.see([]uint64{x, y, z, w})
				}
				s.changes.add(e.event, e.args, true)
			}
		}
		for _, e := range s.changes.release() {
			s.change(e.event, e.args)
		}
		var got [][2]uint64
		for _, r := range s.cold {
			got = append(got, [2]uint64{r.start, r.image})
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}
