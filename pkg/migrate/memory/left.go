package memory

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// LeftFile is beside the images after a post-copy: which pages come when the container runs. See [DecodeLeft].
const LeftFile = "vz-left.pages"

// Left are private pages that are not sent under the freeze: after a post-copy they come when the container runs. The zero value is empty.
type Left struct {
	spaces map[uint64]*Pages // by process
	n      uint64
}

// Add adds n pages of a process, none of which it has.
func (l *Left) Add(id, first, n uint64) {
	if l.spaces == nil {
		l.spaces = map[uint64]*Pages{}
	}
	if l.spaces[id] == nil {
		l.spaces[id] = &Pages{}
	}
	l.spaces[id].Add(first, n)
	l.n += n
}

// Len is how many pages there are.
func (l *Left) Len() uint64 { return l.n }

// Encode returns what DecodeLeft reads: for each run the process, the first page, and the number of pages.
func (l *Left) Encode() []byte {
	var b []byte
	for _, id := range slices.Sorted(maps.Keys(l.spaces)) {
		for first, n := range l.spaces[id].Runs() {
			b = binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(b, id), first), n)
		}
	}
	return b
}

var errLeft = errors.New("the list of pages that come later is damaged")

// DecodeLeft returns the runs, without content. They may have so many pages at most.
func DecodeLeft(b []byte, limit uint64) (runs []Run, err error) {
	for len(b) > 0 {
		var v [3]uint64
		for i := range v {
			n := 0
			if v[i], n = binary.Uvarint(b); n <= 0 {
				return nil, errLeft
			}
			b = b[n:]
		}
		const most = 1 << 52 // pages of an address space
		if v[1] >= most || v[2] == 0 || v[2] > most {
			return nil, errLeft
		}
		if v[2] > limit {
			return nil, fmt.Errorf("%w: more pages than the container may have", errLeft)
		}
		limit -= v[2]
		runs = append(runs, Run{Space: Space{ID: v[0]}, First: v[1], Pages: v[2]})
	}
	return runs, nil
}
