package descriptors

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// set is an epoll instance.
type set struct {
	Entries []entry

	holders []carry.File
}

// entry is a file in a set. The kernel knows it by the file and by the number that this had when it was added.
type entry struct {
	Number int
	Events uint32
	Data   uint64
	Set    carry.Ref // a descriptor of the set: if possible, in a process that has the file under Number
	File   carry.Ref // zero if no descriptor leads to the file
	// Foreign: not every holder of the set has the file under Number.
	Foreign bool
	// Reported: it is edge-triggered, and the program has been told of Ready.
	Reported bool
	Ready    int16

	device, inode uint64
	offset        int // among the entries with the same number
	link          string
}

// parseEntries reads the fdinfo of a set.
func parseEntries(info string) (all []entry) {
	seen := map[int]int{}
	for line := range strings.Lines(info) {
		f := strings.Fields(strings.ReplaceAll(line, ":", " "))
		if len(f) < 12 || f[0] != "tfd" {
			continue
		}
		hex := func(i int) uint64 { n, _ := strconv.ParseUint(f[i], 16, 64); return n }
		e := entry{Events: uint32(hex(3)), Data: hex(5), inode: hex(9), device: hex(11)}
		e.Number, _ = strconv.Atoi(f[1])
		e.offset = seen[e.Number]
		seen[e.Number]++
		all = append(all, e)
	}
	return all
}

// is tells whether a descriptor of p is the file of an entry.
func (s *set) is(e *entry, p *carry.Process, fd int) (bool, unix.Errno) {
	order, errno := s.compare(e, p, fd)
	return order == 0, errno
}

// compare orders a descriptor of p and the file of an entry as [carry.File.Compare] would. The kernel walks the set up to the entry.
func (s *set) compare(e *entry, p *carry.Process, fd int) (int, unix.Errno) {
	const kcmpEpollEntry = 7
	of := s.holders[0]
	slot := [3]uint32{uint32(of.FD), uint32(e.Number), uint32(e.offset)}
	order, _, errno := unix.Syscall6(unix.SYS_KCMP, uintptr(p.Host), uintptr(of.Process.Host), kcmpEpollEntry, uintptr(fd), uintptr(unsafe.Pointer(&slot)), 0)
	if errno != 0 || order == 1 {
		return -1, errno
	}
	return int(order), 0
}

// socketDevice is the device of all sockets, as fdinfo shows it.
var socketDevice = sync.OnceValue(func() uint64 {
	var st unix.Stat_t
	if fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0); err == nil { // else kcmp finds them
		_ = unix.Fstat(fd, &st)
		unix.Close(fd)
	}
	return uint64(unix.Minor(st.Dev))
})

// leadsTo avoids kcmp for sockets, since each call walks the whole set.
func (s *set) leadsTo(e *entry, f carry.File) bool {
	if e.device == socketDevice() {
		return f.Link == e.link
	}
	if f.Lockable() { // kcmp would hold it
		if st, err := f.Stat(); err != nil || st.Ino != e.inode {
			return false
		}
	}
	same, _ := s.is(e, f.Process, f.FD)
	return same
}

// listSets lists the sets with their holders and entries.
func listSets(g *carry.Guest) (all []*set, err error) {
	var holders []carry.File
	if err := g.EachFile("anon_inode:[eventpoll]", func(f carry.File) error { holders = append(holders, f); return nil }); err != nil {
		return nil, err
	}
	slices.SortStableFunc(holders, carry.File.Compare)
	for i, f := range holders {
		if i == 0 || holders[i-1].Compare(f) != 0 {
			info, err := f.Info()
			if err != nil && !carry.Gone(err) {
				return nil, err
			}
			all = append(all, &set{Entries: parseEntries(info)})
		}
		all[len(all)-1].holders = append(all[len(all)-1].holders, f)
	}
	return all, nil
}

// readSets also finds the file of each entry.
func readSets(g *carry.Guest) ([]*set, error) {
	all, err := listSets(g)
	search := searcher{guest: g}
	for _, s := range all {
		for i := 0; i < len(s.Entries) && g.Err() == nil; i++ {
			e := &s.Entries[i]
			if s.locate(g, e); e.File.PID != 0 {
				continue
			}
			if f, ok := search.find(s, e); ok {
				e.File, e.link = f.Ref(), f.Link
			}
		}
	}
	return all, cmp.Or(err, g.Err())
}

// searchSteps is how many comparisons find a file among as many descriptors as a guest may have.
const searchSteps = 17

// Count implements [carry.Counter]. CRIU and the agent each compare every entry with what each holder has under its number.
func (*Epoll) Count(g *carry.Guest, c *census.Counts) error {
	all, err := listSets(g)
	for _, s := range all {
		err = cmp.Or(err, c.Add(census.EpollSteps, len(s.holders)*len(s.Entries)*len(s.Entries)/2))
	}
	for _, s := range all {
		for i := 0; i < len(s.Entries) && err == nil; i++ {
			e := &s.Entries[i]
			if s.locate(g, e); e.Foreign {
				err = c.Add(census.ForeignEntries, 1)
			}
			if e.File.PID == 0 && e.device != socketDevice() {
				err = cmp.Or(err, c.Add(census.EpollSteps, searchSteps*len(s.Entries)/2))
			}
			err = cmp.Or(err, g.Err())
		}
	}
	return err
}

// locate looks for the file of an entry in the holders of its set.
func (s *set) locate(g *carry.Guest, e *entry) {
	if e.Set = s.holders[0].Ref(); e.device == socketDevice() {
		e.link = fmt.Sprintf("socket:[%d]", e.inode)
	}
	for _, h := range s.holders {
		f, err := g.File(carry.Ref{PID: h.Process.PID, FD: e.Number})
		if err != nil || !s.leadsTo(e, f) {
			e.Foreign = true
		} else if e.File.PID == 0 {
			e.Set, e.File, e.link = h.Ref(), f.Ref(), f.Link
		}
	}
}

// searcher finds the files of entries among all descriptors.
type searcher struct {
	guest    *carry.Guest
	sockets  map[string]carry.File // nil: nothing is listed yet
	lockable []carry.File          // those are not sorted, since kcmp would hold them
	others   []carry.File
	sorted   bool
	lost     bool // an entry has no descriptor, which is a blocker
}

func (r *searcher) find(s *set, e *entry) (f carry.File, ok bool) {
	if r.sockets == nil {
		r.sockets = map[string]carry.File{}
		_ = r.guest.EachFile("", func(f carry.File) error { // the set is from them
			if f.Lockable() {
				r.lockable = append(r.lockable, f)
			} else if !strings.HasPrefix(f.Link, "socket:") {
				r.others = append(r.others, f)
			} else if _, ok := r.sockets[f.Link]; !ok {
				r.sockets[f.Link] = f
			}
			return nil
		})
	}
	if e.device == socketDevice() {
		f, ok = r.sockets[e.link]
		return f, ok
	}
	if !r.sorted {
		slices.SortStableFunc(r.others, carry.File.Compare)
		r.sorted = true
	}
	i, ok := slices.BinarySearchFunc(r.others, e, func(f carry.File, e *entry) int {
		order, _ := s.compare(e, f.Process, f.FD)
		return order
	})
	if ok {
		return r.others[i], true
	}
	if r.lost || s.changed(e) {
		return f, false
	}
	for f := range carry.While(r.guest, slices.Concat(r.lockable, r.others)) { // a running container upsets the order when it closes descriptors
		if s.leadsTo(e, f) {
			return f, true
		}
	}
	r.lost = true
	return f, false
}

// changed tells whether a running container has added or removed an entry since its descriptors were listed.
func (s *set) changed(e *entry) bool {
	for _, h := range s.holders {
		if f, ok := h.Process.File(e.Number); ok && f.Lockable() && f.Unchanged() {
			continue // locate has compared it
		}
		if same, _ := s.is(e, h.Process, e.Number); same {
			return true
		}
	}
	_, errno := s.is(e, s.holders[0].Process, s.holders[0].FD)
	return errno != 0
}
