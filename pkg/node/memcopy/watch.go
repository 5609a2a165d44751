package memcopy

import (
	"sync"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
)

// Each round compares all shared memory. What it sets up before it reads lets the freeze leave out the pages that cannot have changed since.

const (
	leastWatched = 256     // pages of data; fewer are compared at once
	largestView  = 1 << 40 // bytes
)

// watch is what shortens the last comparison of one segment. The zero value knows nothing.
type watch struct {
	// view maps the segment, with its data in the page table. Only the freeze reads through it, which saves copying. Until then a page leaves it
	// when it is punched out or cut off, which no write protection shows.
	view []byte
	of   identity

	file     int                 // for writers.none; 0: it is not watched
	complete func(init int) bool // see Copier.protect; nil: its mappings are not protected
}

// identity tells files apart. A System V segment may have the inode of an earlier one.
type identity struct {
	major, minor uint32
	inode, size  uint64
	born         unix.StatxTimestamp
}

func identify(path string) (identity, error) {
	var st unix.Statx_t
	err := unix.Statx(unix.AT_FDCWD, path, unix.AT_STATX_DONT_SYNC, unix.STATX_INO|unix.STATX_SIZE|unix.STATX_BTIME, &st)
	return identityOf(&st), err
}

func identityOf(st *unix.Statx_t) identity {
	return identity{st.Dev_major, st.Dev_minor, st.Ino, st.Size, st.Btime}
}

func wholePages(bytes uint64) uint64 { return (bytes + memory.PageSize - 1) / memory.PageSize }

func common(a, b *memory.Pages) *memory.Pages {
	return memory.PagesOf(a.Except(memory.PagesOf(a.Except(b))))
}

// beginWatch is called before a round reads a segment. It takes the view from the segment of the previous round, if that still fits, and with it the
// file: a second one would pass for another holder's.
func (c *Copier) beginWatch(g *segment, before *segment) {
	id, err := identify(ownPath(g.file))
	if err != nil || g.pages.Len() < leastWatched || id.size > largestView {
		return
	}
	w := &g.watch
	if w.of = id; before != nil && before.watch.of == id {
		g.file.Close()
		g.file, before.file = before.file, nil
		w.view, before.watch.view = before.watch.view, nil
	}
	if w.view == nil {
		w.view, _ = unix.Mmap(int(g.file.Fd()), 0, int(wholePages(id.size)*memory.PageSize), unix.PROT_READ, unix.MAP_SHARED) // without one it is read
	}
	if g.isFile() {
		w.file = c.writers.watch(g.file)
	} else if g.systemV != nil || g.name != "" {
		w.complete = c.protect(g)
	}
	present := c.present(w)
	pages, err := data(g.file, present) // again: what has come since the first time has left no trace
	if err != nil {
		w.end()
		return
	}
	g.pages = pages
	for first, n := range pages.Except(present) {
		const step = 2048 // the agent cannot map memory meanwhile
		for end := min(first+n, uint64(len(w.view))/memory.PageSize); first < end; first += step {
			// A page that fails is compared.
			_ = unix.Madvise(w.view[first*memory.PageSize:min(first+step, end)*memory.PageSize], unix.MADV_POPULATE_READ)
		}
	}
}

// present returns the pages that are in the view.
func (c *Copier) present(w *watch) *memory.Pages {
	if w.view == nil {
		return &memory.Pages{}
	}
	present, _ := c.track.Present(w.view) // none after an error
	return memory.PagesOf(runs(present))
}

func (w *watch) end() {
	if w.view != nil {
		_ = unix.Munmap(w.view) // cannot fail
	}
	*w = watch{}
}

// changed brings g.pages up to date, and returns those that may differ from what the last round has read. The container is frozen.
func (c *Copier) changed(g *segment, pids []int) (_ *memory.Pages, err error) {
	w := &g.watch
	sure := c.confirmed && !c.spaces[g.id].unread
	if sure && w.file != 0 && c.writers.none(g.file, w.file) {
		return &memory.Pages{}, nil
	}
	read, present := g.pages, c.present(w)
	if g.pages, err = data(g.file, present); err != nil || !sure || w.complete == nil || !w.complete(initOf(pids)) {
		return g.pages, err
	}
	return memory.PagesOf(g.pages.Except(c.unwritten(g, common(read, present)))), nil
}

// forecast notes what the freeze will have to do with shared memory if the container goes on as in this round.
func (c *Copier) forecast(sent *memory.Sent, pids []int) {
	written := sync.OnceValue(func() map[identity]bool { return openForWriting(pids) })
	for _, g := range c.shared {
		w, bytes := g.watch, g.pages.Len()*memory.PageSize
		switch {
		case g.name == "" && (!c.Prefills || g.about.Kind == memory.OtherSegment):
			sent.FileBytes += bytes
		case g.name != "":
			sent.SharedBytes += bytes
		case w.complete == nil && (w.file == 0 || c.writers.seen(w.file) || written()[w.of]):
			sent.ComparedBytes += bytes
		}
	}
}
