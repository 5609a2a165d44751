package rootsync

import (
	"math"
	"strings"

	"github.com/zeebo/xxh3"
)

// node is one entry of the index: what the target has, and what the last look saw.
type node struct {
	name     string
	parent   *node
	meta     meta
	children map[string]*node
	seq      uint64 // number of the batch that completed it as meta says; 0: the target must be told
	round    uint32 // of the last look
	racy     bool   // its times prove nothing until it was looked at again
	same     bool   // the last look proved that nothing but its content may have changed
	file     *file  // what the target has of this inode, shared by its names; nil: nothing
	born     uint64 // number of the batch that gave file this name; 0: not yet sent
	next     *node  // another name of the same inode: see Sender.names
}

// file is an inode that the target has. If it is a regular file: with this content.
type file struct {
	blockLog uint8 // log2 of the size of a block; 0: one hash of the whole content
	blocks   []blockHash
	longer   bool   // it may be longer than that at the target: see unfinished
	brought  uint64 // with blockLog 0: number of the batch that brought the content; 0: not yet sent
}

// forget makes the next comparison find a difference everywhere.
func (f *file) forget(from, to int) {
	for i := max(from, 0); i < min(to, len(f.blocks)); i++ {
		f.blocks[i] = unknown
	}
}

// unfinished notes that the target was not told the size: behind the end, also in the last block, it may have what was there before.
func (f *file) unfinished() {
	f.longer = true
	f.forget(len(f.blocks)-1, len(f.blocks))
}

// has notes that the next batch makes f what has this name.
func (n *node) has(f *file) { n.file, n.born = f, 0 }

// path is the node's path below the root.
func (n *node) path() string {
	if n.parent == nil {
		return ""
	}
	size := -1
	for p := n; p.parent != nil; p = p.parent {
		size += len(p.name) + 1
	}
	b := make([]byte, size)
	for p := n; p.parent != nil; p = p.parent {
		size -= len(p.name)
		copy(b[size:], p.name)
		if size > 0 {
			size--
			b[size] = '/'
		}
	}
	return string(b)
}

// addName notes a name of something that is no directory.
func (s *Sender) addName(n *node) {
	i := n.meta.inode()
	n.next = s.names[i]
	s.names[i] = n
}

func (s *Sender) dropName(n *node) {
	i := n.meta.inode()
	first := s.names[i]
	if first == n {
		if n.next == nil {
			delete(s.names, i)
		} else {
			s.names[i] = n.next
		}
	}
	for o := first; o != nil; o = o.next {
		if o.next == n {
			o.next = n.next
			break
		}
	}
	n.next = nil
}

// find returns the node of a path. If it is not known: the last known one on the way, and the path of the first unknown.
func (n *node) find(path string) (found, last *node, unknown string) {
	if path == "" {
		return n, n, ""
	}
	for at := 0; ; {
		end := strings.IndexByte(path[at:], '/')
		name := path[at:]
		if end >= 0 {
			name = path[at : at+end]
		}
		c := n.children[name]
		if c == nil {
			return nil, n, path[:at+len(name)]
		}
		if end < 0 {
			return c, c, ""
		}
		n, at = c, at+end+1
	}
}

// walk calls f for n and everything below it.
func (n *node) walk(f func(*node)) {
	f(n)
	for _, c := range n.children {
		c.walk(f)
	}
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
	log := uint8(minBlockLog)
	if s.hashes.Load()+size>>minBlockLog > s.hashBudget {
		log = bigBlockLog
	}
	for size>>log > maxBlocks && log < maxBlockLog {
		log++
	}
	return log
}

func (s *Sender) hash(p []byte) blockHash {
	if allZero(p) {
		return zeros
	}
	h := xxh3.Hash128Seed(p, s.seed)
	if h == zeros || h == unknown {
		h.Lo = 1
	}
	return h
}
