package rootsync

import (
	"log/slog"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/internal/blockwatch"
)

// watchedSize is from where on asking costs less than reading: it writes the file back.
const watchedSize = 32 << 20

// WatchBlocks has rounds read only the written parts of large files, if the tree is on an image. Call it before the first round.
func (s *Sender) WatchBlocks() { s.watchFrom = watchedSize }

func (s *Sender) watches(m meta) bool { return s.watchFrom > 0 && m.size >= s.watchFrom }

// findUnchanged comes before anything else is learnt about a large file's content. If it fails, all of that is read.
func (s *Sender) findUnchanged(it *item, fd int) {
	n := it.n
	if !s.watches(n.meta) {
		return
	}
	if s.device == nil {
		var err error
		if s.device, err = blockwatch.Watch(s.root); err != nil {
			slog.Warn("each round has to read all of a changed file", "reason", err)
			s.watchFrom = 0
			return
		}
	}
	it.unchanged, it.mark, _ = s.device.Unchanged(fd, n.meta.size, n.file.mark)
	if now, err := metaAt(fd); n.cachedIn == s.round && err == nil && now == n.meta {
		it.unchanged = []blockwatch.Range{{To: n.meta.size}}
	}
}

// has tells whether the target is known to have the blocks from off up to end, which are as for [file.blocks].
func (it *item) has(off, end int64) bool {
	f := it.n.file
	return end&(1<<f.blockLog-1) == 0 && blockwatch.Covers(it.unchanged, off, end) && (!f.doubted.Load() || !slices.Contains(f.blocks(off, end), unknown))
}
