package pagestore

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
)

// BlockPages is how many pages a block has: as many as the kernel can make one huge page of. Blocks begin at multiples of it.
const BlockPages = leafPages

// Copy is what somebody has of a process or a segment outside of the store. The zero value has nothing.
type Copy struct {
	Pages  memory.Pages  // whose content is not, or was not always, zeros
	Only   *memory.Pages // if not nil, an update leaves all other pages for later
	hashes map[uint64]*[leafPages]uint64
}

// Forget is for a copy that has lost its pages from one on: they read as zeros there again.
func (c *Copy) Forget(from uint64) {
	for block, had := range c.hashes {
		switch {
		case block > from/leafPages:
			delete(c.hashes, block)
		case block == from/leafPages:
			clear(had[from%leafPages:])
		}
	}
}

// Change is pages that a copy has otherwise.
type Change struct {
	First, Pages uint64
	Content      []byte // nil: zeros
}

// Segments names those of which something has come.
func (s *Store) Segments() []uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.segments))
}

// SegmentName is under which name a segment can be made anew, as a memfd; empty: it can't. A store that was opened does not know.
func (s *Store) SegmentName(id uint64) string {
	p, err := s.segment(id, false)
	if p == nil || err != nil {
		return ""
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.name
}

// SegmentBytes is what the pages of a segment take.
func (s *Store) SegmentBytes(id uint64) uint64 {
	p, err := s.segment(id, false)
	if p == nil || err != nil {
		return 0
	}
	return p.Bytes()
}

// Block is one of a process.
type Block struct {
	Number uint64 // its first page is this times BlockPages
	Pages  int    // that have come
}

// Blocks are those of each process, in ascending order, of which at least so many pages have come, and not more zeros than others. A sealed store has none.
func (s *Store) Blocks(pages int) map[uint64][]Block {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := map[uint64][]Block{}
	for space, ls := range s.spaces {
		for block, l := range ls {
			n, filled := 0, 0
			for _, e := range l {
				if e&^changed != absent {
					n++
				}
				if e&^changed > zeros {
					filled++
				}
			}
			if n >= pages && filled >= n/2 {
				out[space.ID] = append(out[space.ID], Block{block, n})
			}
		}
		slices.SortFunc(out[space.ID], func(a, b Block) int { return cmp.Compare(a.Number, b.Number) })
	}
	return out
}

// Processes tells of each process which pages have come, as runs in ascending order without content. A sealed store has none.
func (s *Store) Processes() map[uint64][]memory.Run {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := map[uint64][]memory.Run{}
	for space, ls := range s.spaces {
		var runs []memory.Run
		for _, block := range slices.Sorted(maps.Keys(ls)) {
			for page := range s.leaf(space, block) {
				if n := len(runs); n == 0 || runs[n-1].End() != page {
					runs = append(runs, memory.Run{Space: space, First: page})
				}
				runs[len(runs)-1].Pages++
			}
		}
		out[space.ID] = runs
	}
	return out
}

// Private tells how many processes have memory here, and how many pages they have together that are not all zeros.
func (s *Store) Private() (processes int, pages uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ls := range s.spaces {
		for _, l := range ls {
			for _, e := range l {
				if e&^changed > zeros {
					pages++
				}
			}
		}
	}
	for _, runs := range s.index {
		for _, r := range runs {
			if r.at&^changed > zeros {
				pages += uint64(r.n)
			}
		}
	}
	return max(len(s.spaces), len(s.index)), pages
}

// Update brings a copy up to date, also while more comes: write is given what is another one there, block by block. It must not keep the content.
func (s *Store) Update(space memory.Space, c *Copy, write func([]Change) error) error {
	p, err := s.of(space)
	if p == nil {
		return err
	}
	for _, block := range p.blocks(space) {
		if err := p.update(space, block, c, write); err != nil {
			return err
		}
	}
	return nil
}

// UpdateBlock is Update for one block.
func (s *Store) UpdateBlock(space memory.Space, block uint64, c *Copy, write func([]Change) error) error {
	p, err := s.of(space)
	if p == nil {
		return err
	}
	return p.update(space, block, c, write)
}

// of returns the store that has the pages of a space, nil if none has.
func (s *Store) of(space memory.Space) (*Store, error) {
	if space.Shared {
		return s.segment(space.ID, false)
	}
	return s, nil
}

// blocks are the numbers of those of which something has come.
func (s *Store) blocks(space memory.Space) []uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.sealed {
		return slices.Sorted(maps.Keys(s.spaces[space]))
	}
	var all []uint64
	for _, r := range s.index[space] {
		for b := r.page / leafPages; b <= (r.page+uint64(r.n)-1)/leafPages; b++ {
			if n := len(all); n == 0 || all[n-1] != b {
				all = append(all, b)
			}
		}
	}
	return all
}

// hashOfZeros is that of a page that had other content before: in a segment it keeps its slot.
var hashOfZeros = hashOf(zeroPage[:])

var errClosed = errors.New("page store: it is closed")

// update does it for one block. Nothing can come for it meanwhile.
func (s *Store) update(space memory.Space, block uint64, c *Copy, write func([]Change) error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.f == nil {
		return errClosed
	}
	had, known := c.hashes[block]
	if !known {
		had = new([leafPages]uint64)
	}
	var changes []Change
	from := 0 // the slot that would go on with the last change
	for page, e := range s.leaf(space, block) {
		hash, at := uint64(0), 0
		if slot, ok := e.slot(); ok && s.slots[slot].hash != hashOfZeros {
			hash, at = s.slots[slot].hash, int(slot)
		}
		if hash == had[page%leafPages] || c.Only != nil && !c.Only.Has(page) {
			continue
		}
		had[page%leafPages] = hash
		if n := len(changes); n == 0 || changes[n-1].First+changes[n-1].Pages != page || (changes[n-1].Content == nil) != (hash == 0) || hash != 0 && at != from {
			changes = append(changes, Change{First: page})
		}
		last := &changes[len(changes)-1]
		last.Pages++
		if hash != 0 {
			from = at + 1
			last.Content = s.data[(from-int(last.Pages))*pageSize : from*pageSize]
			c.Pages.Add(page, 1)
		}
	}
	if len(changes) == 0 {
		return nil
	}
	if c.hashes == nil {
		c.hashes = map[uint64]*[leafPages]uint64{}
	}
	c.hashes[block] = had
	return write(changes)
}

// leaf yields the pages of a leaf that are known, in ascending order.
func (s *Store) leaf(space memory.Space, base uint64) func(yield func(page uint64, e entry) bool) {
	return func(yield func(uint64, entry) bool) {
		first, end := base*leafPages, (base+1)*leafPages
		if !s.sealed {
			for i, e := range s.spaces[space][base] {
				if e&^changed != absent && !yield(first+uint64(i), e&^changed) {
					return
				}
			}
			return
		}
		rs := s.index[space]
		i, _ := slices.BinarySearchFunc(rs, first, behind)
		for ; i < len(rs) && rs[i].page < end; i++ {
			r := rs[i]
			for page := max(first, r.page); page < min(end, r.page+uint64(r.n)); page++ {
				e := r.at &^ changed
				if e != zeros {
					e += entry(page - r.page)
				}
				if !yield(page, e) {
					return
				}
			}
		}
	}
}
