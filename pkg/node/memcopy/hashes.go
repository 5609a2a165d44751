package memcopy

import "github.com/vzcluster/vzcluster/pkg/migrate/memory"

// leafPages is how many neighbouring pages share an entry of the map. With an entry for each page, every lookup would miss the processor's cache.
const leafPages = 64

// pageHashes has a hash for some pages. It cannot hold the hash 0, so a page with that counts as changed in every round. The zero value is empty.
type pageHashes struct {
	leaves map[uint64]*[leafPages]uint64
	count  uint64
}

func (t *pageHashes) has(page, hash uint64) bool {
	leaf := t.leaves[page/leafPages]
	return leaf != nil && leaf[page%leafPages] == hash && hash != 0
}

// set with the hash 0 removes a page.
func (t *pageHashes) set(page, hash uint64) {
	leaf := t.leaves[page/leafPages]
	if leaf == nil {
		if hash == 0 {
			return
		}
		if t.leaves == nil {
			t.leaves = map[uint64]*[leafPages]uint64{}
		}
		leaf = new([leafPages]uint64)
		t.leaves[page/leafPages] = leaf
	}
	if leaf[page%leafPages] != 0 {
		t.count--
	}
	if leaf[page%leafPages] = hash; hash != 0 {
		t.count++
	}
}

func (t *pageHashes) remove(first, n uint64) {
	for page := first; page < first+n && t.count > 0; page++ {
		t.set(page, 0)
	}
}

// merge sets all that another table has.
func (t *pageHashes) merge(from pageHashes) {
	for number, leaf := range from.leaves {
		for i, hash := range leaf {
			if hash != 0 {
				t.set(number*leafPages+uint64(i), hash)
			}
		}
	}
}

// pages are those that have one.
func (t *pageHashes) pages() *memory.Pages {
	all := &memory.Pages{}
	for number, leaf := range t.leaves {
		for i, hash := range leaf {
			if hash != 0 {
				all.Add(number*leafPages+uint64(i), 1)
			}
		}
	}
	return all
}
