package tasks

import (
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// What kcmp(2) compares.
const (
	kcmpMemory    = 1
	kcmpFiles     = 2
	kcmpDirectory = 3
	kcmpUndoList  = 6
)

// compare orders two threads by a resource: 0 if they share it. ok is false if one has exited.
func compare(a, b, resource int) (order int, ok bool) {
	n, _, errno := unix.Syscall6(unix.SYS_KCMP, uintptr(a), uintptr(b), uintptr(resource), 0, 0, 0)
	switch {
	case errno != 0:
		return a - b, false
	case n == 1:
		return -1, true
	}
	return int(n), true
}

func shares(a, b, resource int) bool {
	order, ok := compare(a, b, resource)
	return ok && order == 0
}

// ownResource names what a thread does not share with its process, apart from namespaces.
func ownResource(g *carry.Guest, p *carry.Process, tid int) string {
	switch {
	case !shares(p.Host, tid, kcmpDirectory):
		return "a working directory, root and umask"
	case !shares(p.Host, tid, kcmpFiles):
		return "a table of descriptors"
	case !shares(p.Host, tid, kcmpUndoList) && hasSemaphores(g):
		return "an undo list for semaphores"
	}
	return ""
}

func hasSemaphores(g *carry.Guest) bool {
	type key struct{}
	has, _ := carry.Snapshot(g, key{}, func() (has bool, err error) {
		err = g.Inside(func() error {
			table, _ := proc.ReadFile("/proc/sysvipc/sem") // this kernel may have none
			has = strings.Count(table, "\n") > 1
			return nil
		})
		return has, err
	})
	return has
}

// checkSharing finds processes that were cloned to share something. CRIU restores only a table of descriptors that a child shares with its
// parent. Signal handlers cannot be shared without the memory.
func checkSharing(all []*carry.Process) (found []cluster.Blocker) {
	for _, kind := range []struct {
		resource int
		what     string
	}{{kcmpMemory, "its memory"}, {kcmpDirectory, "its working directory"}, {kcmpFiles, "its table of descriptors"}} {
		sorted := slices.Clone(all)
		slices.SortStableFunc(sorted, func(a, b *carry.Process) int { order, _ := compare(a.Host, b.Host, kind.resource); return order })
		for len(sorted) > 0 {
			n := 1
			for n < len(sorted) && shares(sorted[0].Host, sorted[n].Host, kind.resource) {
				n++
			}
			group := slices.Clone(sorted[:n])
			sorted = sorted[n:]
			if kind.resource == kcmpFiles && n > 1 {
				group = slices.DeleteFunc(group, func(p *carry.Process) bool {
					parent, _ := strconv.Atoi(proc.Field(p.Status, "PPid"))
					return shares(p.Host, parent, kcmpFiles)
				})
			}
			if len(group) > 1 { // as between vfork and exec
				found = append(found, passing(group[1].Blocker("process", "shares "+kind.what+" with process "+strconv.Itoa(group[0].PID), endIt)))
			}
		}
	}
	return found
}
