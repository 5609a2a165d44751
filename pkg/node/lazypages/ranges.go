package lazypages

import (
	"slices"
)

// span is a part of a process's memory that still has to be filled. It moves when the process moves it; what belongs there does not change.
type span struct {
	start, end uint64 // addresses now
	image      uint64 // address of start when the process was frozen
	hot        bool   // somebody worked with it shortly before
	wiped      bool   // a child gets zeros (MADV_WIPEONFORK)
}

// spans are sorted and don't overlap.
type spans []span

// find returns the index of the first span that ends behind addr.
func (s spans) find(addr uint64) int {
	i, _ := slices.BinarySearchFunc(s, addr, func(r span, a uint64) int {
		if r.end <= a {
			return -1
		}
		return 1
	})
	return i
}

// within returns what there is from lo to hi, cut to that.
func (s spans) within(lo, hi uint64) (out spans) {
	for i := s.find(lo); i < len(s) && s[i].start < hi; i++ {
		out = append(out, s[i].cut(lo, hi))
	}
	return out
}

func (r span) cut(lo, hi uint64) span {
	lo, hi = max(lo, r.start), min(hi, r.end)
	return span{lo, hi, r.image + lo - r.start, r.hot, r.wiped}
}

// remove takes start to end out of the spans.
func (s *spans) remove(start, end uint64) { s.extract(start, end) }

// extract removes start to end and returns what was there.
func (s *spans) extract(start, end uint64) spans {
	i := s.find(start)
	j := i
	var out, rest spans
	for ; j < len(*s) && (*s)[j].start < end; j++ {
		r := (*s)[j]
		out = append(out, r.cut(start, end))
		if r.start < start {
			rest = append(rest, r.cut(r.start, start))
		}
		if r.end > end {
			rest = append(rest, r.cut(end, r.end))
		}
	}
	*s = slices.Replace(*s, i, j, rest...)
	return out
}

// add puts spans back that are not there.
func (s *spans) add(more ...span) {
	for _, r := range more {
		if r.start < r.end {
			*s = slices.Insert(*s, s.find(r.start), r)
		}
	}
}

// move follows an mremap.
func (s *spans) move(from, to, length uint64) {
	moved := s.extract(from, from+length)
	s.remove(to, to+length) // the kernel has unmapped what was there
	for i := range moved {
		moved[i].start += to - from
		moved[i].end += to - from
	}
	s.add(moved...)
}

// next returns up to limit bytes to fill next, from the end: that is cheap to take away.
func (s spans) next(limit uint64) (span, bool) {
	if len(s) == 0 {
		return span{}, false
	}
	r := s[len(s)-1]
	if r.end-r.start > limit {
		r = r.cut(r.end-limit, r.end)
	}
	return r, true
}
