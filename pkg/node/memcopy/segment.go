package memcopy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sysvshm"
	"github.com/vzcluster/vzcluster/pkg/node/memtrack"
)

// segment is shared memory that is no file of the container's: anonymous, of System V, or a memfd.
type segment struct {
	id       memory.Space // CRIU's images call it by its inode
	name     string       // see memory.Run
	file     *os.File     // the whole of it
	pages    *memory.Pages
	about    memory.Segment
	systemV  *systemV                 // nil: it is another kind
	mappings []memtrack.SharedMapping // those that were found, and begin at its start
	before   uint64                   // how many other mappings precede each of them in its process, together
	watch    watch
}

func (g *segment) isFile() bool { return g.id.ID&memory.FileSegment != 0 }

func ownPath(f *os.File) string { return fmt.Sprintf("/proc/self/fd/%d", f.Fd()) }

// findSegments replaces the previous round's segments, and tells the target of the new ones.
func (c *Copier) findSegments(ctx context.Context, r *memory.Round, pids []int) error {
	c.endReleasing()
	before := c.shared
	defer closeAll(before)
	c.shared = segments(pids, before, c.log)
	if c.files != nil {
		c.shared = appendFiles(c.shared, c.files())
	}
	if len(before)+len(c.shared) == 0 {
		return nil
	}
	earlier := map[memory.Space]*segment{}
	for i, g := range before {
		earlier[g.id] = &before[i]
	}
	var homes map[uint32]memory.Segment
	if c.Homes != nil {
		homes = c.Homes()
	}
	var list []memory.Segment
	for i := range c.shared {
		g := &c.shared[i]
		switch v := g.systemV; {
		case g.isFile():
			g.about = homes[memory.FileDevice(g.id.ID)]
		case g.name != "":
			g.about.Kind = memory.MemfdSegment
		case v != nil && v.state.Size >= sysvshm.Large:
			g.about = memory.Segment{Kind: memory.SystemVSegment, Size: v.state.Size, Key: v.state.Key, UID: v.state.CreatorUID, GID: v.state.CreatorGID}
		}
		if g.about.ID = g.id.ID; g.about.Kind != memory.OtherSegment && len(list) < mostListed {
			list = append(list, g.about)
		}
		c.beginWatch(g, earlier[g.id])
	}
	c.beginReleasing(homes)
	return r.List(ctx, list)
}

// mostListed is as many segments as a page store takes.
const mostListed = 1 << 12

// sharedMemory is the device of the kernel's own tmpfs, where all of these are; but for those of huge pages, which come with the dump.
var sharedMemory = sync.OnceValues(func() (uint64, error) {
	fd, err := unix.MemfdCreate("vz", unix.MFD_CLOEXEC)
	if err != nil {
		return 0, fmt.Errorf("memfd: %w", err)
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	err = unix.Fstat(fd, &st)
	return st.Dev, err
})

// segments opens those that the processes have mapped or open. What can't be looked at comes with the dump. Close them with closeAll.
func segments(pids []int, before []segment, log *slog.Logger) (all []segment) {
	dev, err := sharedMemory()
	if err != nil {
		return nil
	}
	type inodeOf struct {
		number  uint64
		systemV bool // which counts for itself
	}
	seen, mappings := map[string]bool{}, map[inodeOf][]memtrack.SharedMapping{}
	preceding := map[inodeOf]uint64{}
	open := func(path string) {
		if len(all) == mostListed { // each takes a descriptor of the agent's
			return
		}
		// By now it may be another file, and one that would wait for somebody.
		f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOCTTY, 0)
		if err != nil {
			return
		}
		var st unix.Stat_t
		if err := unix.Fstat(int(f.Fd()), &st); err != nil || st.Dev != dev || slices.ContainsFunc(all, func(g segment) bool { return g.id.ID == st.Ino }) {
			f.Close()
			return
		}
		all = appendSegment(all, st.Ino, nameOf(f), f)
	}
	init := initOf(pids)
	own := ipcNamespace(init)
	table, err := listSystemV(init)
	for _, pid := range sharing(pids) {
		maps, _ := proc.Maps(pid) // none if it has ended
		var count uint64
		for m := range maps {
			count++
			if name, _, _ := strings.Cut(m.Path, " "); !m.Shared() || name != anonymous && !strings.HasPrefix(name, "/SYSV") && !strings.HasPrefix(name, memfd) {
				continue
			}
			if strings.HasPrefix(m.Path, "/SYSV") && ipcNamespace(pid) != own { // its number may mean another one here
				continue
			}
			if m.Offset == 0 {
				id, _ := strconv.ParseUint(m.Inode, 10, 64) // the kernel prints a number
				key := inodeOf{id, strings.HasPrefix(m.Path, "/SYSV")}
				mappings[key] = append(mappings[key], memtrack.SharedMapping{Pid: pid, Start: m.Start, End: m.End})
				preceding[key] += count
			}
			if inode := m.Device + " " + m.Inode; !seen[inode] {
				seen[inode] = true
				open(fmt.Sprintf("/proc/%d/%s", pid, m.Link()))
			}
		}
		eachMemfd(pid, open)
	}
	for _, v := range table {
		if v.state.Mappings == 0 {
			err = errors.Join(err, detached(init, v.state, before, open))
		}
	}
	for i, g := range all {
		if link, _ := os.Readlink(ownPath(g.file)); strings.HasPrefix(link, "/SYSV") {
			all[i].systemV = table[int(g.id.ID)]
		}
		key := inodeOf{g.id.ID, all[i].systemV != nil}
		all[i].mappings, all[i].before = mappings[key], preceding[key]
	}
	if err != nil {
		log.Debug("shared memory that nobody uses is left to the dump", "err", err)
	}
	return all
}

// nameOf is the name of a memfd. Memory that is shared without any CRIU makes anew as one with the name that the kernel shows for it.
func nameOf(f *os.File) string {
	to, err := os.Readlink(ownPath(f))
	to = strings.TrimSuffix(to, " (deleted)")
	if name, ok := strings.CutPrefix(to, memfd); ok && err == nil {
		return name
	}
	if to == anonymous {
		return to
	}
	return "" // of System V
}

// appendSegment adds the one that f is the whole of, and closes f if that can't be read.
func appendSegment(all []segment, id uint64, name string, f *os.File) []segment {
	pages, err := data(f, &memory.Pages{})
	if err != nil {
		f.Close()
		return all
	}
	return append(all, segment{id: memory.Space{Shared: true, ID: id}, name: name, file: f, pages: pages})
}

// appendFiles adds files as segments.
func appendFiles(all []segment, files []*os.File) []segment {
	for _, f := range files {
		var st unix.Stat_t
		if err := unix.Fstat(int(f.Fd()), &st); err != nil {
			f.Close()
			continue
		}
		id, ok := memory.FileID(st.Dev, st.Ino)
		if !ok || len(all) == mostListed || slices.ContainsFunc(all, func(g segment) bool { return g.id.ID == id }) { // it has several names
			f.Close()
			continue
		}
		all = appendSegment(all, id, "", f)
	}
	return all
}

// File tells where the content of one of the files is that [New] was told of, by its device and inode: it comes with the pages of this segment, and what is
// not among them is a hole. To be called under the freeze, after [Copier.Looked]. ok is false if it has to be copied otherwise.
func (c *Copier) File(dev, inode uint64) (segment uint64, pages *memory.Pages, ok bool) {
	if segment, ok = memory.FileID(dev, inode); ok {
		pages, ok = c.last.hidden[memory.Space{Shared: true, ID: segment}]
	}
	return segment, pages, ok
}

const (
	memfd     = "/memfd:" // begins the name of one
	anonymous = "/dev/zero"
)

func closeAll(all []segment) {
	for _, g := range all {
		g.watch.end()
		g.file.Close()
	}
}

// data returns the pages that a segment has. Others must not be read: that would give it some. The kernel visits each page to find a hole, so it is
// not asked about those that are known to be there.
func data(f *os.File, known *memory.Pages) (*memory.Pages, error) {
	fi, err := f.Stat()
	if err != nil {
		return nil, err
	}
	pages, last := &memory.Pages{}, wholePages(uint64(fi.Size()))
	for end := uint64(0); end < last; {
		at, err := f.Seek(int64(end*memory.PageSize), unix.SEEK_DATA)
		first := uint64(at) / memory.PageSize
		if err == nil && first < last && known.Has(first) {
			_, n := known.Run(first, last-first)
			end = first + n
		} else if err == nil {
			at, err = f.Seek(at, unix.SEEK_HOLE)
			end = wholePages(uint64(at))
		}
		if errors.Is(err, unix.ENXIO) {
			break
		}
		if err != nil {
			return nil, err
		}
		pages.Add(first, end-first)
	}
	return pages, nil
}

// compare adds pages of a segment to the work. If the container is frozen, one that can't be read is an error.
func (c *Copier) compare(work []piece, g segment, pages *memory.Pages, frozen bool) []piece {
	s := c.spaces[g.id]
	if s == nil {
		s = &space{}
		c.spaces[g.id] = s
	}
	s.sentHashes, s.unread = pageHashes{}, false
	like := piece{id: g.id, s: s, file: g.file, compare: true, must: frozen}
	if frozen {
		like.view = g.watch.view
	}
	return appendPieces(work, like, pages.Runs())
}

// readFile reads runs of a segment's pages into buf, and tells which it got. What is behind the end of its last page is zeros.
func readFile(f *os.File, runs [][2]uint64, buf []byte) []bool {
	got := make([]bool, len(buf)/memory.PageSize)
	for at := 0; len(runs) > 0; runs = runs[1:] {
		pages := int(runs[0][1])
		b := buf[at*memory.PageSize : (at+pages)*memory.PageSize]
		n, err := f.ReadAt(b, int64(runs[0][0]*memory.PageSize))
		if errors.Is(err, io.EOF) {
			clear(b[n:])
			n += memory.PageSize - 1
		}
		for i := range n / memory.PageSize {
			got[at+i] = true
		}
		at += pages
	}
	return got
}
