package memory

import (
	"iter"
	"maps"
	"math/bits"
	"slices"
)

// Pages is a set of pages, by number. The zero value is empty.
type Pages struct {
	blocks map[uint64]*[blockWords]uint64
	n      uint64
}

const (
	blockWords = 64 // 4096 pages, 16 MiB
	blockPages = blockWords * 64
)

// Len is how many pages there are.
func (p *Pages) Len() uint64 { return p.n }

// Has tells whether a page is in the set.
func (p *Pages) Has(page uint64) bool {
	b := p.blocks[page/blockPages]
	return b != nil && b[page%blockPages/64]&(1<<(page%64)) != 0
}

// Add adds n pages from first on.
func (p *Pages) Add(first, n uint64) {
	p.each(first, n, true, func(w *uint64, mask uint64) {
		p.n += uint64(bits.OnesCount64(mask &^ *w))
		*w |= mask
	})
}

// Remove removes n pages from first on.
func (p *Pages) Remove(first, n uint64) {
	p.each(first, n, false, func(w *uint64, mask uint64) {
		p.n -= uint64(bits.OnesCount64(mask & *w))
		*w &^= mask
	})
}

func (p *Pages) each(first, n uint64, make bool, f func(w *uint64, mask uint64)) {
	for end := first + n; first < end; {
		b := p.blocks[first/blockPages]
		if b == nil {
			if !make {
				first = (first/blockPages + 1) * blockPages
				continue
			}
			if p.blocks == nil {
				p.blocks = map[uint64]*[blockWords]uint64{}
			}
			b = &[blockWords]uint64{}
			p.blocks[first/blockPages] = b
		}
		in := min(end-first, 64-first%64)
		f(&b[first%blockPages/64], ^uint64(0)>>(64-in)<<(first%64))
		first += in
	}
}

// Run returns how many pages from first on, at most n, are all in the set or all not in it.
func (p *Pages) Run(first, n uint64) (in bool, length uint64) {
	in = p.Has(first)
	for length < n {
		at := first + length
		b := p.blocks[at/blockPages]
		if b == nil {
			if in {
				break
			}
			length += blockPages - at%blockPages
			continue
		}
		word := b[at%blockPages/64]
		if in {
			word = ^word
		}
		left := 64 - at%64
		other := uint64(bits.TrailingZeros64(word >> (at % 64)))
		length += min(other, left)
		if other < left {
			break
		}
	}
	return in, min(length, n)
}

// Except goes through the pages that other does not have, in ascending order.
func (p *Pages) Except(other *Pages) iter.Seq2[uint64, uint64] {
	return func(yield func(first, n uint64) bool) {
		for first, n := range p.Runs() {
			for n > 0 {
				in, k := other.Run(first, n)
				if !in && !yield(first, k) {
					return
				}
				first, n = first+k, n-k
			}
		}
	}
}

// Runs goes through the set, in ascending order.
func (p *Pages) Runs() iter.Seq2[uint64, uint64] {
	return func(yield func(first, n uint64) bool) {
		first, n := uint64(0), uint64(0)
		for _, i := range slices.Sorted(maps.Keys(p.blocks)) {
			for w, word := range p.blocks[i] {
				for word != 0 {
					bit := uint64(bits.TrailingZeros64(word))
					length := uint64(bits.TrailingZeros64(^(word >> bit)))
					at := i*blockPages + uint64(w)*64 + bit
					if n > 0 && at == first+n {
						n += length
					} else {
						if n > 0 && !yield(first, n) {
							return
						}
						first, n = at, length
					}
					if bit+length >= 64 {
						break
					}
					word &^= (1<<length - 1) << bit
				}
			}
		}
		if n > 0 {
			yield(first, n)
		}
	}
}

// PagesOf collects runs, each a first page and a number.
func PagesOf(runs iter.Seq2[uint64, uint64]) *Pages {
	p := &Pages{}
	for first, n := range runs {
		p.Add(first, n)
	}
	return p
}
