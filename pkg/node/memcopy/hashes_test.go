package memcopy

import (
	"math/rand/v2"
	"testing"
)

func TestPageHashesAgreeWithAMap(t *testing.T) {
	const pages, hashes = 5 * leafPages, 4
	random := rand.New(rand.NewPCG(1, 2))
	var table pageHashes
	model := map[uint64]uint64{}
	for step := range 2000 {
		page, hash := random.Uint64N(pages), random.Uint64N(hashes)
		switch random.IntN(8) {
		case 0:
			table.remove(page, hash*3)
			for i := range hash * 3 {
				delete(model, page+i)
			}
		case 1:
			var other pageHashes
			other.set(page, hash+1)
			table.merge(other)
			model[page] = hash + 1
		default:
			table.set(page, hash)
			if model[page] = hash; hash == 0 {
				delete(model, page)
			}
		}
		if table.count != uint64(len(model)) {
			t.Fatalf("step %d: %d pages, want %d", step, table.count, len(model))
		}
		for page := range uint64(pages) {
			if want, ok := model[page]; table.has(page, hash) != (ok && want == hash) {
				t.Fatalf("step %d: wrong answer for page %d and hash %d; it has %d", step, page, hash, want)
			}
		}
	}
}
