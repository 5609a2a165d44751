package sockets

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
)

// A new bind mount has the propagation of its source. So each is made private, and then given the propagation that it had.

// place names a mount on both hosts.
type place struct {
	PID  int // of a process in its namespace
	Path string
}

// propagation says how a private mount gets its peer group and its master.
type propagation struct {
	Of    place
	Join  *place    // a mount whose peer it becomes first
	Types []uintptr // MS_SLAVE and so on, which are then set in this order
}

// mount is an entry of a process's mountinfo.
type mount struct {
	*mountinfo.Info
	process *carry.Process
}

func (m mount) place() place { return place{m.process.PID, m.Mountpoint} }

// reachable tells whether no other mount covers m.
func (m mount) reachable() bool {
	var st unix.Statx_t
	err := m.process.At(m.Mountpoint, func(dir int, base string) error {
		return unix.Statx(dir, base, unix.AT_SYMLINK_NOFOLLOW|unix.AT_STATX_DONT_SYNC, unix.STATX_MNT_ID, &st)
	})
	return err == nil && int(st.Mnt_id) == m.ID
}

// member finds a mount from which m can copy a peer group. The kernel requires that it shows all that m does.
func (m mount) member(group string, among []mount) *place {
	for _, o := range among {
		if group != "" && carry.PeerGroup(o.Info, "shared") == group && carry.Within(m.Root, o.Root) && o.reachable() {
			return new(o.place())
		}
	}
	return nil
}

// from returns the steps for m, if the mounts that have their propagation by then suffice.
func (m mount) from(ready []mount) (p propagation, ok bool) {
	shared, master := carry.PeerGroup(m.Info, "shared"), carry.PeerGroup(m.Info, "master")
	p.Of = m.place()
	if p.Join = m.member(shared, ready); p.Join != nil {
		return p, true
	}
	if shared != "" && slices.ContainsFunc(ready, func(o mount) bool { return carry.PeerGroup(o.Info, "shared") == shared }) {
		return p, false
	}
	if master != "" {
		p.Join, p.Types = m.member(master, ready), []uintptr{unix.MS_SLAVE}
	}
	if shared != "" {
		p.Types = append(p.Types, unix.MS_SHARED)
	}
	if strings.Contains(m.Optional, "unbindable") {
		p.Types = append(p.Types, unix.MS_UNBINDABLE)
	}
	return p, master == "" || p.Join != nil
}

// planPropagation orders the steps for the mounts of sockets. ready are those that CRIU restores.
func planPropagation(sockets, ready []mount) (steps []propagation, found []cluster.Blocker) {
	sockets = slices.DeleteFunc(sockets, func(m mount) bool { return !m.reachable() }) // nor can the container reach those
	for before := -1; before < len(steps); {
		before = len(steps)
		var later []mount
		for _, m := range sockets {
			if p, ok := m.from(ready); ok {
				steps, ready = append(steps, p), append(ready, m)
			} else {
				later = append(later, m)
			}
		}
		sockets = later
	}
	for _, m := range sockets {
		reason := fmt.Sprintf("has a unix socket mounted at %q whose peer group or master has no mount that can be reached", m.Mountpoint)
		found = append(found, m.process.Blocker("mount", reason, "make it private, or "+carry.RestartRemedy))
	}
	return steps, found
}

func restorePropagation(g *carry.Guest, steps []propagation) error {
	for _, s := range steps {
		if err := s.restore(g); err != nil {
			return fmt.Errorf("the propagation of the mount at %q: %w", s.Of.Path, err)
		}
	}
	return nil
}

func (s propagation) restore(g *carry.Guest) error {
	p, err := g.Process(s.Of.PID)
	if err != nil {
		return err
	}
	err = guest.SetPropagation(p.Host, s.Of.Path, unix.MS_PRIVATE)
	if err == nil && s.Join != nil {
		err = s.Of.join(g, *s.Join)
	}
	for _, flag := range s.Types {
		err = errors.Join(err, guest.SetPropagation(p.Host, s.Of.Path, flag))
	}
	return err
}

func (p place) open(g *carry.Guest) (int, error) {
	process, err := g.Process(p.PID)
	if err != nil {
		return -1, err
	}
	return process.Open(p.Path, unix.O_PATH|unix.O_NOFOLLOW)
}

func (p place) join(g *carry.Guest, peer place) error {
	from, err := peer.open(g)
	if err != nil {
		return err
	}
	defer unix.Close(from)
	to, err := p.open(g)
	if err != nil {
		return err
	}
	defer unix.Close(to)
	const flags = unix.MOVE_MOUNT_SET_GROUP | unix.MOVE_MOUNT_F_EMPTY_PATH | unix.MOVE_MOUNT_T_EMPTY_PATH
	return os.NewSyscallError("move_mount", unix.MoveMount(from, "", to, "", flags))
}
