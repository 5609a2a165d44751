// Package descriptors has the list of the kinds of open file that are carried, and the unit for epoll sets.
package descriptors

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Kinds is the unit that refuses every open file which is not known to be carried. Package sockets does that for sockets.
type Kinds struct{}

// Name implements [carry.Unit].
func (*Kinds) Name() string { return "descriptors" }

const (
	endIt      = "end it, or " + carry.RestartRemedy
	closeIt    = "have it close the file, or " + carry.RestartRemedy
	whenClosed = "try again when it has closed the file, or " + carry.RestartRemedy
)

// objection says why something cannot be carried. The zero value is none.
type objection struct{ code, reason, remedy string }

func refuse(format string, args ...any) objection {
	return objection{"descriptor", fmt.Sprintf(format, args...), endIt}
}

func needsCRIU(format string, args ...any) objection {
	return objection{"descriptor", fmt.Sprintf(format, args...), carry.NeedsCRIU}
}

func (o objection) against(p *carry.Process) []cluster.Blocker {
	if o.reason == "" {
		return nil
	}
	return []cluster.Blocker{p.Blocker(o.code, o.reason, o.remedy)}
}

// Detect implements [carry.Detector].
func (*Kinds) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	all, err := g.Descendants()
	if err != nil {
		return nil, err
	}
	v, err := newView(g)
	if err != nil {
		return nil, err
	}
	for p := range g.Unchecked(all) {
		for f := range carry.While(g, p.Files) {
			if g.Checked(f) {
				continue
			}
			if no := v.descriptor(f); no.reason != "" && f.Unchanged() { // else its number was reused
				found = append(found, no.against(p)...)
			}
		}
		found = append(found, slices.Concat(v.otherFiles(p), controllingTerminal(g, p).against(p))...)
	}
	own := map[*carry.Process]bool{}
	for _, p := range all {
		own[p] = true
	}
	err = g.EachSocket(func(s *carry.Socket) bool { return s.Family == unix.AF_UNIX && own[s.Process] && !g.Checked(s.File) }, func(s *carry.Socket, fd int) error {
		found = append(found, v.socketFile(s, fd).against(s.Process)...)
		return nil
	})
	if err != nil {
		return nil, err
	}
	pipes, err := runningPipes(g)
	return append(found, pipes.objections(g)...), err
}

// Busy implements [carry.Waiter].
func (*Kinds) Busy(g *carry.Guest) (found []cluster.Blocker, err error) {
	err = g.EachFile("/", func(f carry.File) error {
		if strings.HasPrefix(f.Link, "/proc/") {
			found = append(found, openInProc(g, f).against(f.Process)...)
		} else if isPty(f.Link) && !g.CRIUHas("terminal-contents") {
			found = append(found, unreadInTerminal(f).against(f.Process)...)
		}
		return nil
	})
	return found, err
}

// open is a descriptor, and what can be known of it without a duplicate.
type open struct {
	carry.File
	kernel.Descriptor
	stat unix.Statx_t
}

// ask lends judge a duplicate, for what only the file itself can tell.
func (o *open) ask(judge func(fd int) objection) (no objection) {
	if err := o.With(func(fd int) error { no = judge(fd); return nil }); err != nil && !carry.Gone(err) {
		return refuse("has a file that cannot be examined: %v", err)
	}
	return no
}

func (o *open) is(fileType uint16) bool { return o.stat.Mode&unix.S_IFMT == fileType }

func statx(dir int, name string) (st unix.Statx_t, err error) {
	err = unix.Statx(dir, name, unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_TYPE|unix.STATX_MODE|unix.STATX_INO|unix.STATX_NLINK|unix.STATX_MNT_ID, &st)
	return st, err
}

func (v *view) descriptor(f carry.File) objection {
	o := &open{File: f}
	var err error
	if o.Descriptor, err = f.State(); err != nil { // it was closed
		return objection{}
	}
	kind, _, _ := strings.Cut(o.Link, ":")
	if kind != "pipe" && kind != "socket" {
		if o.stat, err = f.Stat(); err != nil {
			return objection{} // likewise, or its file system is at fault, as the copy of files will report
		}
	}
	if o.Flags&unix.O_PATH != 0 {
		return v.pathOnly(o)
	}
	if no := signals(o, kind); no.reason != "" {
		return no
	}
	switch {
	case strings.HasPrefix(o.Link, "/"):
		return v.named(o)
	case kind == "pipe", kind == "socket": // package ipc finds pipes in packet mode
		return objection{}
	case kind == "anon_inode":
		return v.anonymous(o)
	}
	return namespace(v.guest, o.Link)
}

// pathOnly judges a descriptor with O_PATH.
func (v *view) pathOnly(o *open) objection {
	m := v.mounts[o.stat.Mnt_id]
	switch {
	case !strings.HasPrefix(o.Link, "/"), o.is(unix.S_IFSOCK), isMemory(o.Link), m != nil && m.FSType == "devpts" && !o.is(unix.S_IFDIR):
		return refuse("has an O_PATH descriptor of %s, which cannot be recreated", fstree.Quote(o.Link))
	case !o.is(unix.S_IFREG) && !o.is(unix.S_IFDIR) && !o.is(unix.S_IFLNK) && !v.guest.CRIUHas("path-descriptors"):
		return needsCRIU("has an O_PATH descriptor of the special file %s", fstree.Quote(o.Link))
	}
	return v.reach("open", o.Link, o.stat)
}

// signals judges what a descriptor was told about signals.
func signals(o *open, kind string) objection {
	if o.Flags&unix.O_ASYNC != 0 && kind != "socket" && kind != "pipe" && !o.is(unix.S_IFREG) {
		return refuse("uses signal-driven I/O (O_ASYNC) on %s", fstree.Quote(o.Link))
	}
	if !o.Signals {
		return objection{}
	}
	return o.ask(func(fd int) objection { return receiver(o, fd) })
}

// receiver judges who gets a descriptor's signals.
func receiver(o *open, fd int) objection {
	const ownerThread = 0
	var owner struct{ kind, pid int32 }
	_, _, _ = unix.Syscall(unix.SYS_FCNTL, uintptr(fd), unix.F_GETOWN_EX, uintptr(unsafe.Pointer(&owner))) // it has none then
	switch {
	case owner.pid == 0:
	case o.is(unix.S_IFDIR):
		return refuse("watches the directory %s with F_NOTIFY", fstree.Quote(o.Link))
	case owner.kind == ownerThread:
		if status, err := proc.Read(int(owner.pid), "status"); err == nil && proc.Field(status, "Tgid") != strconv.Itoa(int(owner.pid)) {
			return refuse("has the signals of descriptor %d sent to one thread (F_OWNER_TID)", o.FD)
		}
	}
	return objection{}
}

// named judges a file whose link is a path.
func (v *view) named(o *open) objection {
	if v.mounts[o.stat.Mnt_id] == nil {
		var fs unix.Statfs_t
		_ = unix.Statfs(o.Path(), &fs) // then it is none of these
		switch {
		case fs.Type == unix.TMPFS_MAGIC && strings.HasPrefix(o.Link, "/memfd:"), fs.Type == mqueueMagic: // the second is for package ipc
			return objection{}
		case fs.Type == unix.HUGETLBFS_MAGIC:
			return refuse("has the file %s in huge pages", fstree.Quote(o.Link))
		case fs.Type == unix.SECRETMEM_MAGIC:
			return refuse("has secret memory (memfd_secret)")
		}
	}
	no := v.reach("open", o.Link, o.stat)
	switch {
	case no.reason != "":
		return no
	case v.mayBeTrigger(o):
		return objection{"descriptor", fmt.Sprintf("has a pressure trigger (PSI) on %s, which cannot be read back", fstree.Quote(o.Link)), closeIt}
	case o.is(unix.S_IFCHR):
		return v.device(o)
	case o.is(unix.S_IFIFO) && o.Flags&unix.O_DIRECT != 0:
		return refuse("has the FIFO %s in packet mode", fstree.Quote(o.Link))
	case o.is(unix.S_IFBLK):
		return refuse("has the block device %s open", fstree.Quote(o.Link))
	case o.Flags&unix.O_TMPFILE == unix.O_TMPFILE && o.stat.Nlink == 0 && !v.guest.CRIUHas("tmpfile"):
		return needsCRIU("has the O_TMPFILE file %s open", fstree.Quote(o.Link))
	}
	return objection{}
}

// mayBeTrigger tells whether a pressure file is open for writing. The kernel shows nowhere what was written, and without its trigger the
// restored file would report an error to every poll.
func (v *view) mayBeTrigger(o *open) bool {
	m := v.mounts[o.stat.Mnt_id]
	if m == nil || o.Flags&unix.O_ACCMODE == unix.O_RDONLY {
		return false
	}
	name := path.Join(m.Root, strings.TrimPrefix(o.Link, m.Mountpoint))
	if m.FSType == "cgroup2" {
		return path.Ext(name) == ".pressure" && path.Base(name) != "cgroup.pressure" // that one is a switch
	}
	return m.FSType == "proc" && strings.HasPrefix(name, "/pressure/")
}

const mqueueMagic = 0x19800202

// Device numbers.
const (
	memMajor, ttyMajor, miscMajor, ptsMajor = 1, 5, 10, 136
	ttyMinor, ptmxMinor                     = 0, 2
)

// stateless are null, zero, full, random and urandom.
func stateless(st unix.Statx_t) bool {
	return st.Rdev_major == memMajor && slices.Contains([]uint32{3, 5, 7, 8, 9}, st.Rdev_minor)
}

func (v *view) device(o *open) objection {
	const tun, fuse = 200, 229
	switch major, minor := o.stat.Rdev_major, o.stat.Rdev_minor; {
	case stateless(o.stat), major == miscMajor && (minor == tun || minor == fuse): // whoever grants these two judges them
		return objection{}
	case major == ptsMajor, major == ttyMajor && (minor == ttyMinor || minor == ptmxMinor):
		return o.ask(func(fd int) objection { return v.terminal(o, fd) })
	}
	return objection{"device", fmt.Sprintf("has the device %s open", fstree.Quote(o.Link)), closeIt}
}

func (v *view) anonymous(o *open) objection {
	switch strings.TrimPrefix(o.Link, "anon_inode:") {
	case "[eventfd]", "[eventpoll]", "[signalfd]", "inotify":
	case "[userfaultfd]": // the memory tracker has a process hold one for a moment; the seccomp filter denies it one of its own
	case "[timerfd]":
		info, _ := o.Info() // it was closed
		if clock := proc.Field(info, "clockid"); !slices.Contains([]string{"", "0", "1", "7"}, clock) {
			return refuse("has a timerfd on clock %s", clock)
		}
	case "[pidfd]":
		const pidfdThread = unix.O_EXCL
		if o.Flags&pidfdThread != 0 {
			return refuse("has a pidfd of a thread")
		}
		info, _ := o.Info()
		if ids := proc.IDs(info); len(ids) > 0 && ids[0] > 0 && len(ids) < v.depth {
			return refuse("has a pidfd of a process outside the container")
		}
	default:
		return refuse("holds %s, which cannot be dumped", o.Link)
	}
	return objection{}
}

var namespaceKinds = []string{"mnt", "net", "pid", "user", "uts", "ipc", "cgroup", "time"}

// namespace judges the remaining links. CRIU finds a namespace again by a process that is in it.
func namespace(g *carry.Guest, link string) objection {
	kind, _, _ := strings.Cut(link, ":")
	if !slices.Contains(namespaceKinds, kind) {
		return refuse("holds %s, which cannot be dumped", fstree.Quote(link))
	}
	all, _ := g.Processes() // the link is from them
	for _, p := range all {
		if own, _ := os.Readlink(p.Proc("ns/" + kind)); own == link {
			return objection{}
		}
	}
	return objection{"namespace", "holds a " + kind + " namespace that no process of the container is in", endIt}
}
