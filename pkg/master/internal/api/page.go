package api

import (
	"cmp"
	"math"

	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const (
	maxPage      = 1000
	maxPageBytes = 4 << 20 // and one more record
)

// pager selects one page from records that are offered in the order of their IDs. The token is the last ID of the page before, so
// records that come or go between two calls do not shift the others.
type pager struct {
	last  string
	left  int
	bytes int
	whole bool   // no page was asked for
	next  string // token of the next page; empty: there is none
}

func newPager(p *vzpb.Page) *pager {
	if p == nil {
		return &pager{left: math.MaxInt, whole: true}
	}
	return &pager{last: p.Token, left: int(min(cmp.Or(p.Size, maxPage), maxPage))}
}

// weigh counts the answer for a record that was taken, and ends the page before it outgrows a message.
func (p *pager) weigh(answer proto.Message) {
	if p.bytes += proto.Size(answer); p.bytes > maxPageBytes && !p.whole {
		p.left = 0
	}
}

// take reports whether the record is on the page.
func (p *pager) take(id string) bool {
	if id <= p.last {
		return false
	}
	if p.left == 0 {
		p.next = p.last
		return false
	}
	p.last = id
	p.left--
	return true
}
