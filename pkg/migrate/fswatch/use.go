package fswatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"
)

// use is what processes can change without an event, by inode.
type use struct {
	mapped   map[inode]struct{}            // and without a time stamp: mostly shared mappings of files that are open for writing
	open     map[inode]struct{}            // perhaps for writing
	quiet    map[inode]unix.StatxTimestamp // while a file has this ctime, no direct write to it is under way
	lost     string                        // why there may be more
	overlaid string                        // the same, from now on
}

func newUse() use {
	return use{mapped: map[inode]struct{}{}, open: map[inode]struct{}{}, quiet: map[inode]unix.StatxTimestamp{}}
}

func (u *use) add(o use) {
	maps.Copy(u.mapped, o.mapped)
	maps.Copy(u.open, o.open)
	maps.Copy(u.quiet, o.quiet)
	u.lost, u.overlaid = cmp.Or(u.lost, o.lost), cmp.Or(u.overlaid, o.overlaid)
}

// users follows who can write to a tree.
type users struct {
	tree    tree
	pids    func() ([]int, error)
	barrier barrier

	known      map[int]bool    // the container's processes at the last look
	last       use             // and what they used
	overlay    string          // see use.overlaid
	namespaces map[string]bool // of mounts, in which there was no overlay
	devices    sync.Map        // see onOverlay

	loops     loops
	hostFiles map[inode]struct{}
	hostAgain bool // the next look includes the host
}

func newUsers(t tree, pids func() ([]int, error)) *users {
	if pids == nil {
		pids = func() ([]int, error) { return nil, nil }
	}
	return &users{tree: t, pids: pids, barrier: barrier{tree: t}, namespaces: map[string]bool{}, hostAgain: true}
}

func (s *users) close() { s.barrier.close() }

// mostLists bounds how often the processes are listed for one look.
const mostLists = 16

// look returns what the container's processes use now, or used at the last look: no event tells of the end of a mapping. Processes that end
// meanwhile have closed their files. opened, if not nil, are all files that were opened since the last look.
func (s *users) look(ctx context.Context, opened map[inode]struct{}) (use, error) {
	now, how := newUse(), process{users: s, brief: opened != nil && s.last.lost == ""}
	// A process can leave a mapping to a child that was not listed yet, and end before it is looked at: list until there are no new ones.
	before := s.known
	s.known = map[int]bool{}
	if len(s.namespaces) == 0 {
		before = nil
	}
	for lists := 0; ; lists++ {
		all, err := s.pids()
		if err != nil {
			return now, err
		}
		if all = slices.DeleteFunc(slices.Clone(all), func(pid int) bool { return s.known[pid] }); len(all) == 0 {
			break
		}
		if lists == mostLists {
			now.lost = "processes are started faster than they can be inspected"
			break
		}
		if err := errors.Join(s.findOverlay(all, before), s.inspectAll(ctx, all, how, &now)); err != nil {
			return now, err
		}
		for _, pid := range all {
			s.known[pid] = true
		}
	}
	for i := range now.mapped {
		delete(now.quiet, i)
	}
	both := use{mapped: maps.Clone(now.mapped), open: maps.Clone(now.open), lost: now.lost}
	maps.Copy(both.mapped, s.last.mapped)
	maps.Copy(both.open, s.last.open) // a descriptor that moves during a look can be missed
	maps.Copy(both.open, opened)
	s.last, s.overlay = now, cmp.Or(s.overlay, now.overlaid)
	return both, nil
}

// findOverlay reads each list of mounts once. An event tells of a later overlay.
func (s *users) findOverlay(pids []int, done map[int]bool) error {
	for _, pid := range pids {
		if done[pid] {
			continue
		}
		ns, err := os.Readlink(procDir(pid) + "/ns/mnt")
		if err != nil || s.namespaces[ns] || s.overlay != "" {
			continue
		}
		if s.overlay, err = s.tree.mounts(procDir(pid)); err != nil && !ended(err) {
			return err
		}
		s.namespaces[ns] = err == nil
	}
	return nil
}

// inspectAll adds what the processes use to u.
func (s *users) inspectAll(ctx context.Context, pids []int, how process, u *use) error {
	found := make([]use, min(len(pids), runtime.GOMAXPROCS(0)))
	var g errgroup.Group
	for i := range found {
		found[i] = newUse()
		g.Go(func() error {
			p := how
			p.use, p.buf = &found[i], make([]byte, 4096)
			for k := i; k < len(pids); k += len(found) {
				if err := ctx.Err(); err != nil {
					return err
				}
				p.pid = pids[k]
				if err := p.inspect(); errors.Is(err, os.ErrPermission) {
					p.lost = fmt.Sprintf("no permission to inspect process %d", p.pid)
				} else if err != nil {
					return err
				}
			}
			return nil
		})
	}
	err := g.Wait()
	for _, f := range found {
		u.add(f)
	}
	return err
}
