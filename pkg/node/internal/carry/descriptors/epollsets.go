package descriptors

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unsafe"

	"golang.org/x/sys/unix"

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
	const kcmpEpollEntry = 7
	of := s.holders[0]
	slot := [3]uint32{uint32(of.FD), uint32(e.Number), uint32(e.offset)}
	order, _, errno := unix.Syscall6(unix.SYS_KCMP, uintptr(p.Host), uintptr(of.Process.Host), kcmpEpollEntry, uintptr(fd), uintptr(unsafe.Pointer(&slot)), 0)
	return errno == 0 && order == 0, errno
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
	same, _ := s.is(e, f.Process, f.FD)
	return same
}

// readSets lists the sets, and finds the file of each entry.
func readSets(g *carry.Guest) (all []*set, err error) {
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
	for _, s := range all {
		for i := range s.Entries {
			s.locate(g, &s.Entries[i])
		}
	}
	return all, nil
}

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
	if e.File.PID != 0 {
		return
	}
	all, _ := g.Processes() // the set is from them
	for p := range carry.While(g, all) {
		for _, f := range p.Files {
			if s.leadsTo(e, f) {
				e.File, e.link = f.Ref(), f.Link
				return
			}
		}
	}
}

// changed tells whether a running container has added or removed an entry since its descriptors were listed.
func (s *set) changed(e *entry) bool {
	for _, h := range s.holders {
		if same, _ := s.is(e, h.Process, e.Number); same {
			return true
		}
	}
	_, errno := s.is(e, s.holders[0].Process, s.holders[0].FD)
	return errno != 0
}
