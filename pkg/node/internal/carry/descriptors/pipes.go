package descriptors

import (
	"cmp"
	"errors"
	"fmt"
	"math/bits"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/procfd"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/sockets"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// pipe is one, or a FIFO. splice can fill it beyond its size, with buffers that are larger than a page.
type pipe struct {
	holder     *carry.Process
	mount      uint64 // of a FIFO that has a name
	kind       census.Kind
	size, held int  // in bytes
	read       bool // a descriptor reads from it; CRIU dumps no other
}

// pipes are by device and inode.
type pipes map[[3]uint64]pipe

// add has measure ask the file behind a descriptor's link in /proc, if that is a further pipe.
func (all pipes) add(holder *carry.Process, path, link string, measure func(inode uint64) (size, held int, err error)) error {
	p := pipe{holder: holder, kind: census.FIFOs}
	if strings.HasPrefix(link, "pipe:") {
		p.kind = census.Pipes
	} else if !strings.HasPrefix(link, "/") {
		return nil
	}
	st, err := statx(unix.AT_FDCWD, path)
	key := [3]uint64{uint64(st.Dev_major), uint64(st.Dev_minor), st.Ino}
	if all[key].read || err != nil || st.Mode&unix.S_IFMT != unix.S_IFIFO {
		return nil // after an error it is closed, or another check has an objection
	}
	access, err := os.Lstat(path)
	if err != nil {
		return nil
	}
	_, known := all[key]
	if p.read = access.Mode()&unix.S_IRUSR != 0; !p.read && (known || p.kind == census.Pipes || access.Mode()&unix.S_IWUSR == 0) {
		return nil // a pipe gets new readers only through /proc
	}
	if p.kind == census.FIFOs && st.Nlink > 0 {
		p.mount = st.Mnt_id
	}
	p.size, p.held, err = measure(st.Ino)
	all[key] = p
	return err
}

// runningPipes takes no pipe's lock. It leaves out those in flight, and without BPF and BTF all are empty.
func runningPipes(g *carry.Guest) (pipes, error) {
	all := pipes{}
	return all, g.EachFile("", func(f carry.File) error {
		return f.Look(func(l procfd.Link) error {
			return all.add(f.Process, l.Name, f.Link, func(inode uint64) (size, held int, _ error) {
				size, held = g.Tasks().Pipe(f.Process.PID, f.FD, inode)
				return size, held, nil
			})
		})
	})
}

// Count implements [carry.Counter].
func (*Kinds) Count(g *carry.Guest, c *census.Counts) error {
	all, err := runningPipes(g)
	return cmp.Or(err, all.count(c))
}

func (all pipes) count(c *census.Counts) error {
	for _, p := range all {
		if !p.read {
			continue
		}
		if err := cmp.Or(c.Add(p.kind, 1), c.Add(census.Piped, p.held)); err != nil {
			return err
		}
	}
	return nil
}

// Seized implements [carry.Examiner]. Only now does no splice hold a pipe's lock, and nothing change what is in it.
func (*Kinds) Seized(g *carry.Guest) error {
	all := pipes{}
	ask := func(fd int) (size, held int, err error) {
		size, err = unix.FcntlInt(uintptr(fd), unix.F_GETPIPE_SZ, 0)
		n, failed := unix.IoctlGetUint32(fd, unix.TIOCINQ)
		return size, int(n), cmp.Or(err, failed)
	}
	var inFlight error
	err := cmp.Or(g.EachFile("", func(f carry.File) error {
		return all.add(f.Process, f.Path(), f.Link, func(uint64) (size, held int, err error) {
			err = f.With(func(fd int) error { size, held, err = ask(fd); return err })
			return size, held, err
		})
	}), sockets.EachInFlight(g, func(s *carry.Socket, fd int) {
		link, err := os.Readlink(carry.OwnPath(fd))
		inFlight = cmp.Or(inFlight, err, all.add(s.Process, carry.OwnPath(fd), link, func(uint64) (int, int, error) { return ask(fd) }))
	}))
	if many, ok := errors.AsType[census.TooMany](all.count(new(census.Counts))); ok {
		return carry.TooMany(many)
	}
	return carry.Refuse(all.objections(g), cmp.Or(err, inFlight))
}

// objections finds what CRIU could not make again. The target is taken to have this host's settings.
func (all pipes) objections(g *carry.Guest) (found []cluster.Blocker) {
	sum, numbers := 0, map[uint32]int{}
	for key, p := range all {
		if p.kind == census.FIFOs {
			numbers[uint32(key[2])]++
		}
	}
	unread := func(p pipe, reason string) {
		b := p.holder.Blocker("descriptor", reason, "try again when that has been read, or "+carry.RestartRemedy)
		b.Transient = true
		found = append(found, b)
	}
	for key, p := range all {
		if !p.read {
			if p.held > 0 {
				unread(p, "has unread data in a FIFO that no process has open for reading")
			}
			continue
		}
		if p.held > 0 && p.mount != 0 && ofHost(g, p) {
			unread(p, "has unread data in a FIFO of a bind mount") // an end on the host would keep it, and the restore add it again
		}
		if p.kind == census.FIFOs && p.held > 0 && numbers[uint32(key[2])] > 1 && !g.CRIUHas("whole-pipes") {
			found = append(found, needsCRIU("has unread data in a FIFO whose inode number another one has too").against(p.holder)...)
		}
		if p.held > p.size {
			p.size = 1 << bits.Len(uint(p.held-1)) // it is restored with a page for each buffer
			const reason = "has a pipe that splice has filled beyond its size"
			if !g.CRIUHas("whole-pipes") {
				found = append(found, needsCRIU(reason).against(p.holder)...)
			} else if p.size > setting("pipe-max-size") {
				unread(p, reason+", and beyond fs.pipe-max-size")
			}
		}
		sum += p.size
	}
	if g.Container.Spec.Privileged {
		return found
	}
	for _, name := range []string{"pipe-user-pages-soft", "pipe-user-pages-hard"} { // all are made by the container's root
		if most := setting(name) * os.Getpagesize(); most > 0 && sum > most {
			return append(found, cluster.Blocker{Code: "descriptor", Remedy: "raise fs." + name + " on both nodes, or " + carry.RestartRemedy,
				Reason: fmt.Sprintf("the sizes of its pipes add up to more than the %d MiB that one user may have", most>>20)})
		}
	}
	return found
}

// ofHost tells whether a FIFO's mount shows the directory of a bind mount, or a part of it.
func ofHost(g *carry.Guest, p pipe) bool {
	init, err := g.Process(1)
	if err != nil || len(g.Container.Spec.Binds) == 0 {
		return false
	}
	first, _ := g.Mounts(init) // the check of mounts reports an error
	own, _ := g.Mounts(p.holder)
	at := slices.IndexFunc(own, func(m *mountinfo.Info) bool { return uint64(m.ID) == p.mount })
	return at >= 0 && slices.ContainsFunc(first, func(m *mountinfo.Info) bool {
		return m.Major == own[at].Major && m.Minor == own[at].Minor && carry.Within(own[at].Root, m.Root) &&
			slices.ContainsFunc(g.Container.Spec.Binds, func(b cluster.Bind) bool { return b.MountPoint == m.Mountpoint })
	})
}

// setting reads a sysctl below fs that every kernel has.
func setting(name string) int {
	text, _ := proc.ReadFile("/proc/sys/fs/" + name)
	n, _ := strconv.Atoi(strings.TrimSpace(text))
	return n
}
