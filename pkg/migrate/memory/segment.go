package memory

import (
	"context"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// SegmentKind says what a target has to make for a shared segment.
type SegmentKind uint32

// The values are part of the protocol.
const (
	OtherSegment   SegmentKind = iota // nothing before the freeze
	MemfdSegment                      // a memfd with the name of its [Run]s
	SystemVSegment                    // whose ID is its shmid
	DeviceFile                        // a file in /dev or /dev/shm
	TmpfsFile                         // a file in a tmpfs that the container has mounted
)

// Segment describes shared memory while the container runs. It is a forecast: the images decide what is restored.
type Segment struct {
	ID   uint64
	Kind SegmentKind

	// Of a System V segment. UID and GID are its creator's, on the host.
	Size     uint64
	Key      int32
	UID, GID uint32

	// Of a file's tmpfs, as in the host's view of mountinfo.
	Source, Options string
}

// SegmentLister is a [Store] that wants to know which segments the container has.
type SegmentLister interface {
	// List replaces the earlier list.
	List(all []Segment)
}

// List tells the target which segments the container has now. Call it before the lanes are busy. Older targets ignore it.
func (r *Round) List(ctx context.Context, all []Segment) error {
	list := &vzpb.MemorySegments{}
	for _, g := range all {
		list.All = append(list.All, &vzpb.MemorySegment{
			Id: g.ID, Kind: uint32(g.Kind), Size: g.Size, Key: g.Key, Uid: g.UID, Gid: g.GID, Source: []byte(g.Source), Options: []byte(g.Options),
		})
	}
	batch := &vzpb.MemoryBatch{Round: r.Number, Segments: list}
	r.sum.Add(batch)
	return r.Lanes[0].SendMemory(ctx, batch)
}

func decodeSegments(list *vzpb.MemorySegments) (all []Segment) {
	for _, g := range list.All {
		all = append(all, Segment{
			ID: g.Id, Kind: SegmentKind(g.Kind), Size: g.Size, Key: g.Key, UID: g.Uid, GID: g.Gid, Source: string(g.Source), Options: string(g.Options),
		})
	}
	return all
}
