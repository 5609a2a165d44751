package mappings

import (
	"errors"
	"fmt"
	"io/fs"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sysvshm"
)

// sameNumbers finds shared memory whose inode number is the ID of a System V segment. CRIU's images name both by that number, so they would get the same content.
func sameNumbers(g *carry.Guest, all []*carry.Process) (found []cluster.Blocker, err error) {
	var segments map[int]sysvshm.Segment
	err = g.Inside(func() (err error) {
		if segments, err = sysvshm.List(); errors.Is(err, fs.ErrNotExist) { // this kernel has none
			return nil
		}
		return err
	})
	if len(segments) == 0 {
		return nil, err
	}
	for p := range carry.While(g, all) {
		for _, inode := range sharedInodes(p) {
			if _, ok := segments[inode]; ok {
				delete(segments, inode)
				reason := fmt.Sprintf("has shared memory with the same number as System V segment %d, and CRIU cannot tell them apart", inode)
				found = append(found, p.Blocker("sysv", reason, "restart it, or "+carry.RestartRemedy))
			}
		}
	}
	return found, nil
}

// sharedInodes are those of a process's memfds and anonymous shared memory.
func sharedInodes(p *carry.Process) (inodes []int) {
	maps, _ := proc.Maps(p.Host) // none if it has exited
	for m := range maps {
		if m.Path == "/dev/zero (deleted)" || strings.HasPrefix(m.Path, "[anon_shmem:") || strings.HasPrefix(m.Path, "/memfd:") {
			inode, _ := strconv.Atoi(m.Inode)
			inodes = append(inodes, inode)
		}
	}
	for _, f := range p.Files {
		var st unix.Stat_t
		if strings.HasPrefix(f.Link, "/memfd:") && unix.Stat(p.Proc("fd/"+strconv.Itoa(f.FD)), &st) == nil {
			inodes = append(inodes, int(st.Ino))
		}
	}
	return inodes
}
