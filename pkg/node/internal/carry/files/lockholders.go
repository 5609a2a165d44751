package files

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/internal/procmap"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// heldLock is a lock whose open file has mappings in the container, and no descriptor.
type heldLock struct {
	kernel.Lock
	holders []mapping
}

func mappingOf(p *carry.Process, m proc.Mapping) mapping {
	return mapping{p.PID, int(m.Start), int(m.End), int(m.Offset), m.Permissions, p, m.Path}
}

// findHolders reads the kernel's memory, for the files of which looks selects a mapping.
func findHolders(g *carry.Guest, processes []*carry.Process, looks func(proc.Mapping) bool) ([]heldLock, error) {
	type file struct{ device, inode, path string } // on btrfs the numbers do not suffice
	known := map[file]lockedFile{}
	var all []heldLock
	index := map[kernel.ID][]int{} // in all, by open file
	for p := range carry.While(g, processes) {
		if !g.Running() && !p.MayShareFiles() { // see [MappedLocks.Save]
			continue
		}
		var space kernel.ID
		maps, _ := proc.Maps(p.Host) // none if it has exited
		for m := range maps {
			if m.Inode == "0" || !looks(m) || g.Err() != nil {
				continue
			}
			key := file{m.Device, m.Inode, m.Path}
			f, seen := known[key]
			if !seen {
				f = readLockedFile(p.Proc(m.Link()))
				known[key] = f
				for _, l := range f.locks {
					if !slices.ContainsFunc(index[l.File], func(i int) bool { return all[i].Lock == l }) { // an OFD lock may have many ranges
						index[l.File], all = append(index[l.File], len(all)), append(all, heldLock{Lock: l})
					}
				}
			}
			if len(f.locks) > 0 && space == 0 {
				space = kernel.SpaceOf(p.Host)
			}
			for _, i := range index[f.mappings[kernel.Mapped{Space: space, Start: m.Start}]] {
				all[i].holders = append(all[i].holders, mappingOf(p, m))
			}
		}
	}
	if all = slices.DeleteFunc(all, func(l heldLock) bool { return len(l.holders) == 0 }); len(all) == 0 {
		return nil, g.Err()
	}
	open := map[kernel.ID]bool{}
	err := g.EachFile("/", func(f carry.File) error {
		state, err := f.State()
		open[state.File] = true
		return err
	})
	return slices.DeleteFunc(all, func(l heldLock) bool { return open[l.File] }), err
}

// sharesLockedFile is true unless [findHolders] would find nothing among shared mappings. It is faster.
func sharesLockedFile(g *carry.Guest, processes []*carry.Process) bool {
	locked, seen := errors.New("locked"), map[[2]uint64]bool{}
	for p := range carry.While(g, processes) {
		if !p.MayShareFiles() {
			continue
		}
		maps, err := unix.Open(p.Proc("maps"), unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err == nil {
			err = procmap.Files(maps, true, func(m procmap.Mapping) error {
				file := [2]uint64{m.Device, m.Inode}
				again := seen[file]
				if seen[file] = true; !again && len(readLockedFile(p.Proc("map_files/"+m.Link())).locks) > 0 {
					return locked
				}
				return nil
			})
			unix.Close(maps)
		}
		if err != nil {
			return true
		}
	}
	return false
}

type lockedFile struct {
	locks    []kernel.Lock
	mappings map[kernel.Mapped]kernel.ID
}

// readLockedFile takes a link of map_files.
func readLockedFile(link string) (f lockedFile) {
	fd, err := unix.Open(link, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return f // it was unmapped
	}
	defer unix.Close(fd)
	if inode, ok := kernel.InodeOf(fd); ok {
		if f.locks = inode.Locks(); len(f.locks) > 0 {
			f.mappings = inode.Mappings()
		}
	}
	return f
}

// guessHolders serves a kernel without BPF and BTF. /proc/locks does not tell the open file of a lock, so a descriptor's can hide a mapping's.
func guessHolders(g *carry.Guest, processes []*carry.Process) (found []heldLock, _ error) {
	all, err := hostLocks("FLOCK", "OFDLCK")
	if err != nil || len(all) == 0 {
		return nil, err
	}
	byFile := mappingsOf(processes, all)
	if all = slices.DeleteFunc(all, func(l lock) bool { return len(byFile[l.file]) == 0 }); len(all) == 0 {
		return nil, nil
	}
	known, err := readLocks(g, lockable)
	explained := map[string]bool{}
	for _, l := range known {
		explained[l.Kind+l.file], explained[l.Kind+l.file+" "+l.owner] = true, true
	}
	for _, l := range all {
		// The mappings of the process that took it, or else of its heirs.
		holders, key := slices.DeleteFunc(slices.Clone(byFile[l.file]), func(m mapping) bool { return !l.takenBy(m) }), l.Kind+l.file
		if len(holders) == 0 {
			holders = byFile[l.file]
		} else if l.Kind == "FLOCK" && l.Mode == "READ" { // another's descriptor may have its own
			key += " " + l.owner
		}
		if !explained[key] {
			found = append(found, heldLock{kernel.Lock{Flock: l.Kind == "FLOCK", Excludes: l.Mode == "WRITE"}, holders})
		}
	}
	return found, err
}

// hostLocks lists those of some kinds, each once. The kernel prints a page at a time, and repeats or skips a line if a lock changes
// in between, so a longer table is read several times.
func hostLocks(kinds ...string) (all []lock, _ error) {
	seen := map[lock]bool{}
	for range 3 {
		table, err := proc.ReadFile("/proc/locks")
		for _, l := range parseLocks(carry.Ref{}, "lock: "+strings.ReplaceAll(table, "\n", "\nlock: ")) {
			if !seen[l] && slices.Contains(kinds, l.Kind) {
				seen[l], all = true, append(all, l)
			}
		}
		if err != nil || len(table) < os.Getpagesize()-256 {
			return all, err
		}
	}
	return all, nil
}

// takenBy tells whether the process of a mapping has taken the lock.
func (l lock) takenBy(m mapping) bool { return strconv.Itoa(m.process.Host) == l.owner }

// mappingsOf returns the mappings of locked files, by device and inode.
func mappingsOf(processes []*carry.Process, locks []lock) map[string][]mapping {
	all := map[string][]mapping{}
	for _, l := range locks {
		all[l.file] = nil
	}
	for _, p := range processes {
		maps, _ := proc.Maps(p.Host) // none if it has exited
		for m := range maps {
			file := m.Device + ":" + m.Inode
			if others, locked := all[file]; locked {
				all[file] = append(others, mappingOf(p, m))
			}
		}
	}
	return all
}
