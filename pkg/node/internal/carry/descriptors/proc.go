package descriptors

import (
	"fmt"
	"io"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// CRIU opens the files of /proc while the processes exist, but not yet their threads, descriptors and final mappings.

// openInProc judges a descriptor whose link begins with /proc.
func openInProc(g *carry.Guest, f carry.File) objection {
	name := strings.TrimSuffix(f.Link, " (deleted)")
	entry := strings.TrimPrefix(name, "/proc")
	if entry[1:] == "" || entry[1] < '0' || entry[1] > '9' {
		return objection{}
	}
	st, err := statx(unix.AT_FDCWD, f.Path())
	if err != nil { // it was closed, or is a directory of a process that has ended
		st = unix.Statx_t{}
		if link, _ := os.Readlink(f.Path()); link != f.Link {
			return objection{}
		}
	}
	if no := inProc(g, f.Process, name, entry, st); no.reason != "" {
		return no
	}
	if isTable(entry) && halfRead(f) {
		return objection{"descriptor", fmt.Sprintf("has read a part of %s, whose lines change in a move", fstree.Quote(name)), whenClosed}
	}
	return objection{}
}

// inProc judges a file that p should see as name. entry is its path within its proc file system.
func inProc(g *carry.Guest, p *carry.Process, name, entry string, st unix.Statx_t) objection {
	parts := strings.Split(entry, "/")[1:]
	pid, err := strconv.Atoi(parts[0])
	if err != nil {
		return objection{}
	}
	uses := func(what string) objection {
		return objection{"descriptor", fmt.Sprintf("uses %s, %s", fstree.Quote(name), what), whenClosed}
	}
	status, err := readInside(g, pid)
	if !leadsTo(p, name, st) && g.Locate(name, unix.Stat_t{Dev: unix.Mkdev(st.Dev_major, st.Dev_minor), Ino: st.Ino}) == nil {
		if err == nil || len(parts) > 2 || name != "/proc"+entry { // else CRIU has a process of that number live for a moment
			return uses("which is about a process, thread or descriptor that is gone")
		}
		return objection{}
	}
	if len(parts) > 2 && parts[1] == "task" && parts[2] == parts[0] {
		parts = parts[2:]
	}
	switch {
	case err == nil && proc.Field(status, "Tgid") != parts[0], len(parts) > 2 && parts[1] == "task":
		return uses("which belongs to a thread")
	case len(parts) > 2 && !slices.Contains([]string{"net", "attr", "ns"}, parts[1]):
		return uses("which does not exist yet when files are restored")
	}
	return objection{}
}

// readInside reads the status of a process or thread in the container's /proc.
func readInside(g *carry.Guest, pid int) (string, error) {
	init, err := g.Process(1)
	if err != nil {
		return "", err
	}
	fd, err := init.Open(fmt.Sprintf("/proc/%d/status", pid), unix.O_PATH)
	if err != nil {
		return "", err
	}
	defer unix.Close(fd)
	var fs unix.Statfs_t
	if err := unix.Fstatfs(fd, &fs); err != nil || fs.Type != unix.PROC_SUPER_MAGIC {
		return "", unix.ENOENT
	}
	return proc.ReadFile(carry.OwnPath(fd))
}

// tables are read to their end, and have numbers whose width differs between hosts.
var tables = []string{"mountinfo", "mounts", "mountstats", "maps", "smaps", "numa_maps", "tcp", "tcp6", "udp", "udp6", "unix"}

func isTable(entry string) bool { return slices.Contains(tables, path.Base(entry)) }

// halfRead tells whether a table goes on beyond the offset, by more than it is likely to have grown since a reader was at its end.
func halfRead(f carry.File) bool {
	info, _ := f.Info()
	offset, _ := strconv.ParseInt(proc.Field(info, "pos"), 10, 64)
	var fs unix.Statfs_t
	if offset == 0 || unix.Statfs(f.Path(), &fs) != nil || fs.Type != unix.PROC_SUPER_MAGIC {
		return false
	}
	again, err := os.Open(f.Path())
	if err != nil {
		return false
	}
	defer again.Close()
	_, err = io.CopyN(io.Discard, again, offset+offset/4+128)
	return err == nil
}
