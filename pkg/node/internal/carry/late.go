package carry

import (
	"hash/maphash"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// A blocker may appear between the last check and the freeze. A whole check under each freeze would lengthen all of them, so only the units
// that judge processes and their descriptors look again, and only if the container has others than those that they have found in order.

var outlineSeed = maphash.MakeSeed()

// outline is a digest of the snapshot's processes and descriptors; 0 if they cannot be listed.
func outline(g *Guest) uint64 {
	all, err := g.Processes()
	if err != nil {
		return 0
	}
	var h maphash.Hash
	h.SetSeed(outlineSeed)
	for _, p := range all {
		maphash.WriteComparable(&h, p.Host)
		for _, field := range []string{"Threads", "TracerPid"} {
			maphash.WriteComparable(&h, proc.Field(p.Status, field))
		}
		for _, f := range p.Files {
			maphash.WriteComparable(&h, File{FD: f.FD, Link: f.Link})
		}
	}
	return h.Sum64()
}

// obstacles takes a new snapshot, and lists what is in the way of a dump.
func (s *Source) obstacles() (cluster.Blockers, error) {
	found, err := busy(s.guest, s.units)
	if err != nil || len(found) > 0 || s.guest.cleared != 0 && s.guest.cleared == outline(s.guest) {
		return found, err
	}
	return detect(s.guest, s.again)
}
