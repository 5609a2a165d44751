package memcopy

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/vzcluster/vzcluster/internal/procfd"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// A segment that the agent has open keeps its room in a tmpfs, and counts as the container's memory. So the agent lets go of one as soon as the
// container has. The kernel tells of neither; and a segment that is released by mistake only comes with the dump.

// How often the releaser looks for deleted files and for unused memory, unless that would take more than a twentieth of its time.
const (
	deletedEvery = 2 * time.Millisecond
	unusedEvery  = 50 * time.Millisecond
	releaseRest  = 20
)

// releaser closes segments beside a round, and until the next one.
type releaser struct {
	cancel context.CancelFunc

	mu   sync.Mutex
	held []segment
}

// beginReleasing is given the mounted file systems that the round has found.
func (c *Copier) beginReleasing(homes map[uint32]memory.Segment) {
	if len(c.shared) == 0 {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	r := &releaser{cancel: cancel, held: slices.Clone(c.shared)}
	c.releaser = r
	files := slices.ContainsFunc(r.held, func(g segment) bool { return g.isFile() })
	large := func(g segment) bool { return g.watch.view != nil }
	if slices.ContainsFunc(r.held, large) {
		withSystemV := slices.ContainsFunc(r.held, func(g segment) bool { return g.systemV != nil })
		go r.repeat(ctx, unusedEvery, func() func(segment) bool {
			unused := c.unused(ctx, homes, withSystemV)
			return func(g segment) bool { return large(g) && unused(g) }
		})
	}
	if files {
		go r.repeat(ctx, deletedEvery, func() func(segment) bool { return deleted })
	}
}

// repeat releases the segments that the result of look selects.
func (r *releaser) repeat(ctx context.Context, every time.Duration, look func() func(segment) bool) {
	for rest := every; wait.Sleep(ctx, rest) == nil; {
		begin := time.Now()
		gone := look()
		r.mu.Lock()
		if ctx.Err() == nil {
			r.held = slices.DeleteFunc(r.held, func(g segment) bool {
				if !gone(g) {
					return false
				}
				closeAll([]segment{g}) // a round that still reads it takes its pages for gone
				return true
			})
		}
		r.mu.Unlock()
		rest = max(every, releaseRest*time.Since(begin))
	}
}

// endReleasing leaves in c.shared those that are still open.
func (c *Copier) endReleasing() {
	if r := c.releaser; r != nil {
		r.cancel()
		r.mu.Lock()
		defer r.mu.Unlock()
		c.shared, c.releaser = r.held, nil
	}
}

func deleted(g segment) bool {
	if !g.isFile() {
		return false
	}
	info, err := g.file.Stat()
	return err == nil && info.Sys().(*syscall.Stat_t).Nlink == 0
}

// unused selects files whose tmpfs was unmounted, and other segments that no process has mapped or open.
func (c *Copier) unused(ctx context.Context, homes map[uint32]memory.Segment, withSystemV bool) func(segment) bool {
	var mounted map[uint32]memory.Segment
	if c.Homes != nil {
		mounted = c.Homes()
	}
	pids, _ := c.pids() // none if it has ended
	inodes := map[uint64]bool{}
	for _, pid := range sharing(pids) {
		if ctx.Err() != nil {
			break
		}
		maps, _ := proc.Maps(pid)
		for m := range maps {
			if inode, err := strconv.ParseUint(m.Inode, 10, 64); err == nil && m.Shared() {
				inodes[inode] = true
			}
		}
		eachMemfd(pid, func(path string) {
			if id, err := identify(path); err == nil {
				inodes[id.inode] = true
			}
		})
	}
	var table map[int]*systemV
	if withSystemV {
		table, _ = listSystemV(initOf(pids)) // likewise
	}
	return func(g segment) bool {
		if g.isFile() {
			_, was := homes[memory.FileDevice(g.id.ID)]
			_, is := mounted[memory.FileDevice(g.id.ID)]
			return was && !is
		}
		return !inodes[g.id.ID] && (g.systemV == nil || table[g.systemV.state.ID] == nil)
	}
}

// eachMemfd visits the links in /proc of those that a process has open.
func eachMemfd(pid int, visit func(path string)) {
	for l := range procfd.All(pid) {
		var link [len(memfd)]byte
		if n, err := l.Target(link[:]); err == nil && strings.HasPrefix(string(link[:n]), memfd) {
			visit(procfd.Direct(pid, l.FD).Name)
		}
	}
}
