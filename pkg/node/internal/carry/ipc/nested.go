package ipc

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sysvshm"
)

// Nested is the unit for the objects in nested IPC namespaces: it runs [SemUndo] and [SystemV] in each.
type Nested struct{ Namespaces []nested }

type nested struct {
	PID     int // of a process in it
	Undo    SemUndo
	SystemV SystemV
}

// Name implements [carry.Unit].
func (*Nested) Name() string { return "nested-ipc" }

// maxNestedBytes limits the segments in one namespace. They are copied during the downtime, holes included.
const maxNestedBytes = 64 << 20

// view shows the container from the namespace of a process.
func view(g *carry.Guest, p *carry.Process) *carry.Guest {
	return g.Nested(p)
}

// eachNested visits each nested namespace, with its processes. Without our CRIU none can be dumped.
func eachNested(g *carry.Guest, visit func(inside *carry.Guest, members []*carry.Process) error) error {
	all, err := g.Processes()
	if err != nil || !g.CRIUHas("nested-namespaces") {
		return err
	}
	own, _ := os.Readlink(g.Proc("ns/ipc"))
	var order []string
	members := map[string][]*carry.Process{}
	for _, p := range all {
		if link, err := p.Namespace("ipc"); err == nil && link != own {
			if members[link] == nil {
				order = append(order, link)
			}
			members[link] = append(members[link], p)
		}
	}
	for _, link := range order {
		inside := view(g, members[link][0])
		err := visit(inside, members[link])
		if inside.Close(); err != nil && !carry.Gone(err) && !errors.Is(err, unix.EINVAL) { // or the process is being reaped
			return err
		}
	}
	return nil
}

// Detect implements [carry.Detector].
func (*Nested) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	err = eachNested(g, func(inside *carry.Guest, members []*carry.Process) error {
		for _, u := range []carry.Detector{&SemUndo{}, &SystemV{}} {
			more, err := u.Detect(inside)
			if found = append(found, more...); err != nil {
				return err
			}
		}
		more, err := checkNested(inside, members)
		found = append(found, more...)
		return err
	})
	return found, err
}

func checkNested(inside *carry.Guest, members []*carry.Process) (found []cluster.Blocker, err error) {
	refuse := func(p *carry.Process, what string) {
		found = append(found, p.Blocker("namespace", "is in an ipc namespace of its own"+what, "turn PrivateIPC= off for it, or "+carry.RestartRemedy))
	}
	_, queues, err := listQueues(inside)
	if err != nil {
		return nil, err
	}
	if len(queues) > 0 {
		refuse(members[0], " that has POSIX message queues")
	}
	err = inside.Inside(func() error {
		var size uint64
		for _, s := range objects("shm") {
			size += s.size
		}
		if size > maxNestedBytes || size > 0 && !inside.CRIUHas("nested-segments") {
			refuse(members[0], fmt.Sprintf(" whose System V segments cannot be dumped; the limit is %d MiB", maxNestedBytes>>20))
		}
		for _, p := range members {
			maps, _ := proc.Maps(p.Host)
			for m := range maps {
				if strings.HasPrefix(m.Path, "/SYSV") && strings.HasSuffix(m.Path, " (deleted)") && foreign(p, m) {
					refuse(p, ", and has attached a System V segment of another")
					break
				}
			}
		}
		return nil
	})
	return found, err
}

// foreign tells whether a mapped segment is not of the calling thread's namespace. Its inode number is its id, which another namespace may
// have too. Only a lock tells whether two such files are the same.
func foreign(p *carry.Process, m proc.Mapping) bool {
	mapped, err := os.Open(p.Proc(m.Link()))
	if err != nil {
		return false // it was detached
	}
	defer mapped.Close()
	id, _ := strconv.Atoi(m.Inode)
	lock := unix.Flock_t{Type: unix.F_RDLCK}
	same := errors.New("the same")
	err = errors.Join(unix.FcntlFlock(mapped.Fd(), unix.F_OFD_SETLK, &lock), sysvshm.WithPath(id, func(path string) error {
		own, err := os.Open(path)
		if err != nil {
			return err
		}
		defer own.Close()
		lock = unix.Flock_t{Type: unix.F_WRLCK}
		if err = unix.FcntlFlock(own.Fd(), unix.F_OFD_GETLK, &lock); err == nil && lock.Type != unix.F_UNLCK {
			return same
		}
		return err
	}))
	if errors.Is(err, same) {
		return false
	}
	_, err = os.Lstat(p.Proc(m.Link())) // else it was detached meanwhile
	return err == nil
}

// Save implements [carry.Saver].
func (u *Nested) Save(g *carry.Guest) error {
	return eachNested(g, func(inside *carry.Guest, members []*carry.Process) error {
		n := nested{PID: members[0].PID}
		err := errors.Join(carry.Refuse(checkNested(inside, members)), n.Undo.Save(inside), n.SystemV.Save(inside))
		u.Namespaces = append(u.Namespaces, n)
		return err
	})
}

// Restore implements [carry.Restorer].
func (u *Nested) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored && stage != carry.Held {
		return nil
	}
	for _, n := range u.Namespaces {
		p, err := g.Process(n.PID)
		if err != nil {
			return err
		}
		inside := view(g, p)
		err = errors.Join(n.Undo.restoreWith(g, stage, n.PID), n.SystemV.Restore(inside, stage))
		if inside.Close(); err != nil {
			return fmt.Errorf("namespace of process %d: %w", n.PID, err)
		}
	}
	return nil
}
