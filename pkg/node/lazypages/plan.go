package lazypages

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/vma"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// plan is what belongs into each process, by its id in the container.
type plan map[uint64]spans

// makePlan makes, in the empty directory to, the images that CRIU restores from of those that came without the content of any page. What it has to
// restore itself gets its content from the sealed store: with whole, that is everything; else the rest comes while the processes run, and is what is returned. A page
// that the store lacks, and that does not come late, is an error. For spare see [Keeper.Prepare]. The images that came stay as they are, for another try.
// For write see [Keeper.Plan]; with whole it has nothing to do.
func makePlan(images string, store *pagestore.Store, late *pagestore.Late, to string, whole *Whole, spare uint64) (_ []byte, write func() error, _ error) {
	files, err := os.ReadDir(images)
	if err != nil {
		return nil, nil, err
	}
	segments, processes := []*planner{}, map[uint64]*planner{}
	for _, f := range files {
		name, ok := strings.CutPrefix(strings.TrimSuffix(f.Name(), ".img"), "pagemap-")
		if !ok {
			if err := take(images, f.Name(), to); err != nil {
				return nil, nil, err
			}
			continue
		}
		id, shared := strings.CutPrefix(name, "shmem-")
		n, err := strconv.ParseUint(id, 10, 64)
		if err != nil {
			return nil, nil, fmt.Errorf("%s: no number", f.Name())
		}
		p := &planner{name: f.Name(), to: to, store: store, late: late, space: memory.Space{Shared: shared, ID: n}, eager: shared || whole != nil}
		if p.pages, err = pagemap.Read(filepath.Join(images, f.Name())); err != nil {
			return nil, nil, err
		}
		if whole != nil {
			if p.begun = whole.begun(p.name, p.space, p.pages); p.begun != nil {
				defer p.begun.f.Close() // if it does not come to its plan
			}
		}
		if p.eager {
			segments = append(segments, p)
			continue
		}
		if err = p.readAreas(filepath.Join(images, fmt.Sprintf("mm-%d.img", n))); err != nil {
			return nil, nil, err
		}
		processes[n] = p
	}
	if len(processes) > 1 {
		parents, err := pagemap.Parents(filepath.Join(images, "pstree.img"))
		if err != nil {
			return nil, nil, err
		}
		shareMemory(processes, parents, spare)
	}
	all := append(segments, slices.Collect(maps.Values(processes))...)
	if store.LowMemory() {
		if err := checkEagerRoom(all); err != nil {
			return nil, nil, err
		}
	}
	var out []byte
	for _, p := range all {
		if err := p.plan(); err != nil {
			return nil, nil, fmt.Errorf("%s: %w", p.name, err)
		}
		if !p.eager {
			out = appendSpans(out, p.space.ID, p.lazy)
		}
	}
	return out, func() error {
		var g errgroup.Group
		g.SetLimit(runtime.GOMAXPROCS(0))
		for _, p := range all {
			g.Go(func() error {
				if err := p.writeRest(); err != nil {
					return fmt.Errorf("%s: %w", p.name, err)
				}
				return nil
			})
		}
		return g.Wait()
	}, nil
}

// takeAll is for images that have the content of every page.
func takeAll(images, to string) error {
	files, err := os.ReadDir(images)
	for _, f := range files {
		err = errors.Join(err, take(images, f.Name(), to))
	}
	if err != nil {
		return fmt.Errorf("take images: %w", err)
	}
	return nil
}

// take has an image among those that CRIU restores from. One that is there already is a FIFO, and stays.
func take(images, name, to string) error {
	from, into := filepath.Join(images, name), filepath.Join(to, name)
	if name == criu.CgroupImage {
		return criu.WriteNoCgroups(into)
	}
	if id, core := strings.CutPrefix(name, "core-"); core {
		if _, err := os.Lstat(filepath.Join(images, "mm-"+id)); errors.Is(err, os.ErrNotExist) {
			return criu.CopyThread(from, into)
		}
	}
	if err := os.Link(from, into); !errors.Is(err, os.ErrExist) {
		return err
	}
	return nil
}

// planner does it for one process or segment.
type planner struct {
	name  string // of its pagemap
	to    string
	store *pagestore.Store
	late  *pagestore.Late // nil: nothing is
	space memory.Space
	eager bool        // CRIU restores all of it
	begun *pagesImage // that is there already; nil: none
	pages pagemap.Map
	areas []pagemap.Area
	wiped map[uint64]bool // the areas with MADV_WIPEONFORK, by their start
	now   spans           // what CRIU restores although it could come later
	lazy  spans

	unwritten []pagemap.Entry // of a process: what its image of pages is to have
}

func (p *planner) readAreas(image string) (err error) {
	if p.areas, err = pagemap.Areas(image); err != nil {
		return err
	}
	p.wiped = map[uint64]bool{}
	return criuimg.Edit(image, criuimg.Mappings, &vma.VmaEntry{}, func(a *vma.VmaEntry) bool {
		if a.GetMadv()&(1<<unix.MADV_WIPEONFORK) != 0 {
			p.wiped[a.GetStart()] = true
		}
		return false
	})
}

func compareAreas(a, b pagemap.Area) int {
	return cmp.Or(cmp.Compare(a.Start, b.Start), cmp.Compare(a.End, b.End))
}

func (p *planner) plan() error {
	if p.space.Shared {
		if done, err := p.link(); done || err != nil {
			return err
		}
	}
	var pages *os.File
	var err error
	if p.begun != nil {
		pages, err = p.begun.f, p.begun.update(p.store)
	} else {
		pages, err = os.OpenFile(p.image(), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	}
	if err != nil {
		return err
	}
	defer pages.Close()
	m := pagemap.Map{PagesID: p.pages.PagesID}
	for _, e := range p.pages.Entries {
		if e.Flags&pagemap.Present == 0 {
			return fmt.Errorf("pages at %x that are not there", e.Address)
		}
		for _, e := range p.split(e) {
			switch {
			case e.Flags == pagemap.Lazy:
				err = p.later(e)
			case p.begun != nil:
				err = p.arrived(e)
			case p.eager:
				err = p.write(e, pages)
			default:
				err, p.unwritten = p.arrived(e), append(p.unwritten, e)
			}
			if err != nil {
				return err
			}
			m.Entries = append(m.Entries, e)
		}
	}
	return errors.Join(m.Write(filepath.Join(p.to, p.name)), pages.Close())
}

// arrived is an error if the store lacks pages of an entry.
func (p *planner) arrived(e pagemap.Entry) error {
	for r := range runs(p.store, p.late, p.space, e.Address/pageSize, e.Pages) {
		if r.Missing {
			return r.NeverArrived()
		}
	}
	return nil
}

// link makes the store's own file of a segment the image, so that nothing is copied. That is possible as long as everything in the file is still in
// the segment, which has holes only where somebody made some.
func (p *planner) link() (done bool, err error) {
	path, pages, ok := p.store.Image(p.space.ID)
	if !ok {
		return false, nil
	}
	var there spans
	for _, e := range p.pages.Entries {
		if err := p.arrived(e); err != nil {
			return false, err
		}
		if n := len(there); n > 0 && there[n-1].end == e.Address {
			there[n-1].end += e.Pages * pageSize
		} else {
			there.add(span{start: e.Address, end: e.Address + e.Pages*pageSize})
		}
	}
	m := pagemap.Map{PagesID: p.pages.PagesID}
	for r := range pages {
		start, end := r.First*pageSize, r.End()*pageSize
		if s := there.within(start, end); len(s) != 1 || s[0].start != start || s[0].end != end {
			return false, nil
		}
		m.Entries = append(m.Entries, pagemap.Entry{Address: start, Pages: r.Pages, Flags: pagemap.Present})
	}
	if err := os.Link(path, p.image()); err != nil {
		return false, err
	}
	return true, m.Write(filepath.Join(p.to, p.name))
}

func (p *planner) image() string { return pagesPath(p.to, p.pages) }

func pagesPath(dir string, m pagemap.Map) string {
	return filepath.Join(dir, fmt.Sprintf("pages-%d.img", m.PagesID))
}

// split cuts an entry into those that come later and those that don't.
func (p *planner) split(e pagemap.Entry) (out []pagemap.Entry) {
	add := func(start, end uint64, flags uint32) {
		if start < end {
			out = append(out, pagemap.Entry{Address: start, Pages: (end - start) / pageSize, Flags: flags})
		}
	}
	at, end := e.Address, e.Address+e.Pages*pageSize
	if e.Flags&pagemap.Lazy == 0 || p.eager {
		add(at, end, pagemap.Present)
		return out
	}
	for i := p.now.find(at); i < len(p.now) && p.now[i].start < end; i++ {
		r := p.now[i].cut(at, end)
		add(at, r.start, pagemap.Lazy)
		add(r.start, r.end, pagemap.Present)
		at = r.end
	}
	add(at, end, pagemap.Lazy)
	return out
}

func (p *planner) writeRest() error {
	if len(p.unwritten) == 0 {
		return nil
	}
	pages, err := os.OpenFile(p.image(), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer pages.Close()
	for _, e := range p.unwritten {
		if err := p.write(e, pages); err != nil {
			return err
		}
	}
	return pages.Close()
}

// write writes pages where CRIU reads them. None of them comes late.
func (p *planner) write(e pagemap.Entry, to *os.File) error {
	for r := range p.store.Runs(p.space, e.Address/pageSize, e.Pages) {
		if err := r.AppendTo(to); err != nil {
			return err
		}
	}
	return nil
}

// runs are pages of a process as they were when it was frozen. What comes late is missing, whatever the store had of it before.
func runs(store *pagestore.Store, late *pagestore.Late, space memory.Space, first, n uint64) iter.Seq[pagestore.Run] {
	if late == nil || space.Shared {
		return store.Runs(space, first, n)
	}
	return func(yield func(pagestore.Run) bool) {
		for n > 0 {
			is, k := late.Run(space.ID, first, n)
			if is {
				if !yield(pagestore.Run{First: first, N: k, Missing: true}) {
					return
				}
			} else {
				for r := range store.Runs(space, first, k) {
					if !yield(r) {
						return
					}
				}
			}
			first, n = first+k, n-k
		}
	}
}

// later plans pages for the time when the process runs. One call can fill no more than one mapping, so a span ends with it.
func (p *planner) later(e pagemap.Entry) error {
	for r := range runs(p.store, p.late, p.space, e.Address/pageSize, e.Pages) {
		if r.Missing && (p.late == nil || p.late.Has(p.space.ID, r.First, r.N) < r.N) {
			return r.NeverArrived()
		}
		r.Changed = r.Changed || r.Missing
		for at, end := r.First*pageSize, (r.First+r.N)*pageSize; at < end; {
			for len(p.areas) > 0 && p.areas[0].End <= at {
				p.areas = p.areas[1:]
			}
			if len(p.areas) == 0 || p.areas[0].Start > at {
				return fmt.Errorf("a page at %x, where nothing is mapped", at)
			}
			if !p.areas[0].Lazy { // nobody would wait for it there
				return fmt.Errorf("a page at %x that can't come later", at)
			}
			next := min(end, p.areas[0].End)
			p.addLazy(at, next, r.Changed)
			at = next
		}
	}
	return nil
}

// chunk is the least that is hot, in bytes: pages that were written to lie scattered.
const chunk = 16 * pageSize

// addLazy adds a part of the first area, behind what it has already.
func (p *planner) addLazy(start, end uint64, hot bool) {
	n := len(p.lazy)
	if n > 0 && p.lazy[n-1].end == start && start != p.areas[0].Start {
		switch last := &p.lazy[n-1]; {
		case last.hot == hot:
			last.end = end
			return
		case last.hot: // up to the end of its chunk
			last.end = min(end, (start+chunk-1)&^(chunk-1))
			start = last.end
		default:
			start = max(last.start, start&^(chunk-1))
			if last.end = start; last.start == start {
				p.lazy = p.lazy[:n-1]
				p.addLazy(start, end, hot) // the one before may be hot, too
				return
			}
		}
	}
	if start < end {
		p.lazy = append(p.lazy, span{start, end, start, hot, p.wiped[p.areas[0].Start]})
	}
}

// The plan's file: for each process its id, the number of spans, and of each span start and end; a start with the lowest bit is that of a hot one,
// and with the next bit that of a wiped one.
func appendSpans(b []byte, id uint64, s spans) []byte {
	le := binary.LittleEndian
	b = le.AppendUint64(le.AppendUint64(b, id), uint64(len(s)))
	for _, r := range s {
		start := r.start
		if r.hot {
			start |= 1
		}
		if r.wiped {
			start |= 2
		}
		b = le.AppendUint64(le.AppendUint64(b, start), r.end)
	}
	return b
}

func readPlan(path string) (plan, error) {
	b, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	le := binary.LittleEndian
	p := plan{}
	for len(b) > 0 {
		if len(b) < 16 || le.Uint64(b[8:]) > uint64(len(b)-16)/16 {
			return nil, fmt.Errorf("%s: half a plan", path)
		}
		id, n := le.Uint64(b), int(le.Uint64(b[8:]))
		b = b[16:]
		s := make(spans, n)
		for i := range s {
			start := le.Uint64(b)
			s[i] = span{start &^ 3, le.Uint64(b[8:]), start &^ 3, start&1 != 0, start&2 != 0}
			b = b[16:]
		}
		p[id] = s
	}
	return p, nil
}
