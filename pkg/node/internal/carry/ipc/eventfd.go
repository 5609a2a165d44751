package ipc

import (
	"errors"
	"fmt"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// Modes is the unit for eventfds in semaphore mode, which CRIU restores as plain counters, and for pipes in packet mode,
// which it cannot dump.
type Modes struct {
	Eventfds map[string]eventfd // by the kernel's id
}

type eventfd struct {
	Count   uint64
	Holders []carry.Ref
}

// Name implements [carry.Unit].
func (*Modes) Name() string { return "descriptor-modes" }

// Detect implements [carry.Detector].
func (*Modes) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	err = g.EachFile("pipe:", func(f carry.File) error {
		info, err := f.Info()
		if flags, _ := strconv.ParseInt(proc.Field(info, "flags"), 8, 32); flags&unix.O_DIRECT != 0 {
			found = append(found, f.Process.Blocker("descriptor", "has a pipe in packet mode, which cannot be dumped", "end it, or "+carry.RestartRemedy))
		}
		return err
	})
	return found, err
}

// Save implements [carry.Saver].
func (u *Modes) Save(g *carry.Guest) error {
	u.Eventfds = map[string]eventfd{}
	return g.EachFile("anon_inode:[eventfd]", func(f carry.File) error {
		info, err := f.Info()
		if proc.Field(info, "eventfd-semaphore") != "1" {
			return err
		}
		g.Require(u, "eventfds in semaphore mode")
		id := proc.Field(info, "eventfd-id")
		count, err := strconv.ParseUint(proc.Field(info, "eventfd-count"), 16, 64)
		u.Eventfds[id] = eventfd{count, append(u.Eventfds[id].Holders, f.Ref())}
		return err
	})
}

// Restore implements [carry.Restorer].
func (u *Modes) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Restored || len(u.Eventfds) == 0 {
		return nil
	}
	return inject.Run(g, func(s *inject.Session) (err error) {
		for _, e := range u.Eventfds {
			err = errors.Join(err, e.restore(g, s))
		}
		return err
	})
}

func (e eventfd) restore(g *carry.Guest, s *inject.Session) error {
	var holders []carry.File
	for _, ref := range e.Holders {
		f, err := g.File(ref)
		if err != nil {
			return err
		}
		holders = append(holders, f)
	}
	fd, err := unix.Eventfd(0, unix.EFD_SEMAPHORE|unix.EFD_CLOEXEC)
	if err != nil {
		return fmt.Errorf("eventfd: %w", err)
	}
	defer unix.Close(fd)
	if _, err := unix.Write(fd, inject.Bytes(&e.Count)); err != nil {
		return err
	}
	return s.Replace(holders, fd)
}
