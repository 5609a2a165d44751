package rootsync

import (
	"math"
	"sync/atomic"

	"github.com/zeebo/xxh3"

	"github.com/vzcluster/vzcluster/pkg/internal/blockwatch"
)

// file is an inode that the target has. If it is a regular file: with this content.
type file struct {
	blockLog uint8     // log2 of the size of a block; 0: whole says all
	whole    blockHash // of the content of a small file
	brought  uint64    // number of the batch that brought that; 0: not yet sent
	xattrs   uint64    // their hash

	// parts has the hashes of a large file's blocks, by the number of their part. Where it has none, the target has a hole: so time and memory
	// follow the data. Behind the file's end the target may still have what was there before; those blocks are unknown.
	parts map[int64][]blockHash
	size  int64

	mark    *blockwatch.Mark // of the last round that has compared all of it
	doubted atomic.Bool      // some hashes may be unknown
}

// blockHash tells whether a block changed since it was sent. XXH3 with a secret seed: nobody can prepare two blocks that look the same.
type blockHash = xxh3.Uint128

var (
	zeros   blockHash                                           // of a block with nothing but zeros, and of a hole
	unknown = blockHash{Hi: math.MaxUint64, Lo: math.MaxUint64} // never equal to that of a block
)

// Blocks are small where many hashes are affordable: a write of a page then costs a page. A file has about a million at most, up to a
// terabyte.
const (
	minBlockLog = 12
	maxBlocks   = 1 << 20
	hashBudget  = 4 << 20 // hashes of all files with small blocks: 64 MiB
	localBudget = 1 << 18 // see Local: 4 MiB
	bigBlockLog = 16
	maxBlockLog = 20
)

// Local says that the receiver is on this host, where a larger block costs little: the index then stays small. Call it before the first round.
func (s *Sender) Local() { s.hashBudget = localBudget }

// blockLogFor chooses the size of a file's blocks.
func (s *Sender) blockLogFor(size int64) uint8 {
	return blockLogWithin(s.hashBudget-s.hashes.Load(), size)
}

func blockLogWithin(budget, size int64) uint8 {
	log := uint8(minBlockLog)
	if size>>minBlockLog > budget {
		log = bigBlockLog
	}
	for size>>log > maxBlocks && log < maxBlockLog {
		log++
	}
	return log
}

func (s *Sender) hash(p []byte) blockHash { return hashBlock(s.seed, p) }

func hashBlock(seed uint64, p []byte) blockHash {
	if allZero(p) {
		return zeros
	}
	h := xxh3.Hash128Seed(p, seed)
	if h == zeros || h == unknown {
		h.Lo = 1
	}
	return h
}

func (f *file) blocksIn(bytes int64) int { return int((bytes + 1<<f.blockLog - 1) >> f.blockLog) }

// blocks returns the hashes from the block that begins at off up to the one that has the byte before end. They are in one part, which
// [Sender.cover] has made.
func (f *file) blocks(off, end int64) []blockHash {
	start := off / partSize * partSize
	return f.parts[off/partSize][(off-start)>>f.blockLog : f.blocksIn(end-start)]
}

// cover makes room for the hashes of the part that has the byte before end, up to there. Nobody may be reading the file's parts.
func (s *Sender) cover(f *file, end int64) { s.hashes.Add(f.cover(end)) }

func (f *file) cover(end int64) (added int64) {
	if f.parts == nil {
		f.parts = map[int64][]blockHash{}
	}
	number := (end - 1) / partSize
	if more := f.blocksIn(end-number*partSize) - len(f.parts[number]); more > 0 {
		f.parts[number] = append(f.parts[number], make([]blockHash, more)...)
		return int64(more)
	}
	return 0
}

// forget makes the next comparison find a difference from off to end, which are as for blocks.
func (f *file) forget(off, end int64) {
	f.doubted.Store(true)
	blocks := f.blocks(off, end)
	for i := range blocks {
		blocks[i] = unknown
	}
}

// forgetLast forgets the block in which the file ends: behind the end the target may have what was there before.
func (s *Sender) forgetLast(f *file) {
	if f.size > 0 {
		s.cover(f, f.size)
		f.forget((f.size-1)>>f.blockLog<<f.blockLog, f.size)
	}
}

// resize notes the size that the file has now.
func (f *file) resize(size int64) {
	if size < f.size {
		f.doubted.Store(true)
		for number, blocks := range f.parts {
			for i := f.blocksIn(min(max(size-number*partSize, 0), partSize)); i < len(blocks); i++ {
				blocks[i] = unknown
			}
		}
	}
	f.size = size
}
