package lazypages

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sort"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
)

// Whole is for a restore without a keeper: images that have the content of every page. Close it.
type Whole struct {
	dir   string
	store *pagestore.Store // nil: no memory comes beforehand

	mu       sync.Mutex
	expected map[uint64]*pagesImage // by process, before there is a pagemap
	early    map[string]*pagesImage // by the name of the pagemap
}

// NewWhole makes an empty directory for the images, in the work directory of a restore whose memory comes into the store.
func NewWhole(dir string, store *pagestore.Store) (*Whole, error) {
	w := &Whole{dir: filepath.Join(dir, completeDir), store: store, expected: map[uint64]*pagesImage{}, early: map[string]*pagesImage{}}
	if err := makeEmpty(w.dir); err != nil {
		return nil, fmt.Errorf("directory for images: %w", err)
	}
	return w, nil
}

// Images is the directory that [Whole.Complete] fills.
func (w *Whole) Images() string { return w.dir }

// Expect begins images of pages while the container still runs, as if the processes had in the end the pages that have come by now. That is nearly so, and then
// hardly anything is left to write under the freeze.
func (w *Whole) Expect() error {
	if w == nil || w.store == nil {
		return nil
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for id, runs := range w.store.Processes() {
		if w.expected[id] != nil {
			continue
		}
		var m pagemap.Map
		for _, r := range runs {
			m.Entries = append(m.Entries, pagemap.Entry{Address: r.First * pageSize, Pages: r.Pages})
		}
		i, err := newPagesImage(filepath.Join(w.dir, fmt.Sprintf("expected-%d", id)), memory.Space{ID: id}, m)
		if err != nil {
			return err
		}
		w.expected[id] = i
		if err := i.update(w.store); err != nil {
			return err
		}
	}
	return nil
}

// Begin is told of a pagemap that has come, while the others are still on their way: most pages are there, too, and take less time now than under the freeze's end. Whatever
// is wrong with it, Complete finds out.
func (w *Whole) Begin(path string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	name := filepath.Base(path)
	number, ok := strings.CutPrefix(strings.TrimSuffix(name, ".img"), "pagemap-")
	id, err := strconv.ParseUint(number, 10, 64)
	if !ok || err != nil || w.store == nil || w.early[name] != nil { // another image, or that of a segment
		return nil
	}
	m, err := pagemap.Read(path)
	if err != nil {
		return err
	}
	return w.begin(name, id, m)
}

func (w *Whole) begin(name string, id uint64, m pagemap.Map) (err error) {
	i := w.expected[id]
	if i == nil {
		i, err = newPagesImage(pagesPath(w.dir, m), memory.Space{ID: id}, m)
	} else if err = i.become(pagesPath(w.dir, m), m); err == nil {
		delete(w.expected, id)
	}
	if err != nil {
		return err
	}
	w.early[name] = i
	return i.update(w.store)
}

// Complete makes the images from those that have the content of no page, and the sealed store that has it; nil: they have it themselves. An image that is there as
// a FIFO stays.
func (w *Whole) Complete(images string, store *pagestore.Store) error {
	if w.store != store { // the source had to begin anew, or sends all memory with the images
		w.Close()
	}
	if store == nil {
		return takeAll(images, w.dir)
	}
	if _, _, err := makePlan(images, store, nil, w.dir, w, 0); err != nil {
		return fmt.Errorf("complete images: %w", err)
	}
	return nil
}

// begun returns the image that Expect or Begin has made for a pagemap, if it was this one.
func (w *Whole) begun(name string, space memory.Space, m pagemap.Map) *pagesImage {
	if !space.Shared && w.early[name] == nil && w.expected[space.ID] != nil {
		_ = w.begin(name, space.ID, m) // the plan finds the same fault
	}
	i := w.early[name]
	delete(w.early, name)
	if i != nil && (i.pages.PagesID != m.PagesID || !slices.Equal(i.pages.Entries, m.Entries)) {
		i.remove()
		return nil
	}
	return i
}

// Close removes the images that were begun and not completed. nil has none.
func (w *Whole) Close() {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, i := range w.early {
		i.remove()
	}
	for _, i := range w.expected {
		i.remove()
	}
	clear(w.early)
	clear(w.expected)
}

// pagesImage is a pages-ID.img that follows the store.
type pagesImage struct {
	path  string
	space memory.Space
	pages pagemap.Map
	first []uint64 // of each entry: how many pages are before it
	f     *os.File
	has   pagestore.Copy
}

// mostMemory is more than a process can have addresses for, in bytes.
const mostMemory = 1 << 57

func newPagesImage(path string, space memory.Space, m pagemap.Map) (*pagesImage, error) {
	first, n, err := places(m)
	if err != nil {
		return nil, err
	}
	i := &pagesImage{path: path, space: space, pages: m, first: first}
	if i.f, err = os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644); err != nil {
		return nil, err
	}
	if err := i.f.Truncate(int64(n * pageSize)); err != nil {
		i.remove()
		return nil, err
	}
	return i, nil
}

// places are how many pages come before each entry, and all together.
func places(m pagemap.Map) (first []uint64, n uint64, err error) {
	first = make([]uint64, len(m.Entries))
	end := uint64(0)
	for k, e := range m.Entries {
		if e.Address < end || e.Address >= mostMemory || e.Pages > (mostMemory-e.Address)/pageSize {
			return nil, 0, fmt.Errorf("%d pages at %x, behind those up to %x", e.Pages, e.Address, end)
		}
		first[k] = n
		n, end = n+e.Pages, e.Address+e.Pages*pageSize
	}
	return first, n, nil
}

// become makes it that of another pagemap, under another name. From the first page on that only one of them has, all are in other places.
func (i *pagesImage) become(path string, m pagemap.Map) error {
	first, n, err := places(m)
	if err != nil {
		return err
	}
	same, page := parting(i.pages.Entries, m.Entries)
	i.has.Forget(page)
	if page < mostMemory/pageSize {
		err = errors.Join(i.f.Truncate(int64(same*pageSize)), i.f.Truncate(int64(n*pageSize)))
	}
	if err := errors.Join(err, os.NewSyscallError("rename", unix.Rename(i.path, path))); err != nil {
		return err
	}
	i.path, i.pages, i.first = path, m, first
	return nil
}

// parting finds the first page that only one of two pagemaps has, and how many are before it. Where they have the same, it is higher than any.
func parting(a, b []pagemap.Entry) (before, page uint64) {
	const none = mostMemory / pageSize
	next := func(es []pagemap.Entry, done uint64) ([]pagemap.Entry, uint64, uint64) {
		for len(es) > 0 && es[0].Pages == done {
			es, done = es[1:], 0
		}
		if len(es) == 0 {
			return nil, 0, none
		}
		return es, done, es[0].Address/pageSize + done
	}
	for inA, inB := uint64(0), uint64(0); ; {
		var pageA, pageB uint64
		a, inA, pageA = next(a, inA)
		b, inB, pageB = next(b, inB)
		if pageA != pageB || pageA == none {
			return before, min(pageA, pageB)
		}
		n := min(a[0].Pages-inA, b[0].Pages-inB)
		before, inA, inB = before+n, inA+n, inB+n
	}
}

func (i *pagesImage) update(store *pagestore.Store) error {
	return store.Update(i.space, &i.has, func(changes []pagestore.Change) error {
		for _, c := range changes {
			if err := i.write(c); err != nil {
				return err
			}
		}
		return nil
	})
}

// remove is for one that nobody needs. If it stays, it is in the way of the one that is needed, which then says so.
func (i *pagesImage) remove() {
	_ = i.f.Close()
	_ = os.Remove(i.path)
}

// write writes those of the pages that the process still has.
func (i *pagesImage) write(c pagestore.Change) error {
	if c.Content == nil {
		c.Content = make([]byte, c.Pages*pageSize)
	}
	start, end := c.First*pageSize, (c.First+c.Pages)*pageSize
	all := i.pages.Entries
	k := sort.Search(len(all), func(k int) bool { return all[k].Address+all[k].Pages*pageSize > start })
	for ; k < len(all) && all[k].Address < end; k++ {
		e := all[k]
		from, to := max(start, e.Address), min(end, e.Address+e.Pages*pageSize)
		if _, err := i.f.WriteAt(c.Content[from-start:to-start], int64(i.first[k]*pageSize+from-e.Address)); err != nil {
			return err
		}
	}
	return nil
}
