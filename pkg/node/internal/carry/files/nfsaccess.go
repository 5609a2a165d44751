package files

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// NFSAccess is the unit that refuses files which an NFS server would not let a restore open. CRIU opens all files as the container's root,
// who is an ordinary user to the server if the container is unprivileged or the export squashes root.
type NFSAccess struct{}

// Name implements [carry.Unit].
func (NFSAccess) Name() string { return "nfs-access" }

// Detect implements [carry.Detector].
func (NFSAccess) Detect(g *carry.Guest) (found []cluster.Blocker, err error) {
	devices, err := nfsDevices(g)
	if err != nil || len(devices) == 0 {
		return nil, err
	}
	processes, err := g.Processes()
	if err != nil {
		return nil, err
	}
	err = asGuestRoot(g, func() error {
		for _, p := range processes {
			root := rootFor(g, p)
			for link, mode := range reopened(p) {
				var st unix.Statx_t
				if root == nil || quickStat(link, &st) != nil || !devices[deviceOf(&st)] {
					continue
				}
				if name, err := os.Readlink(link); err == nil && denied(root, name, mode) {
					reason := fmt.Sprintf("uses %s, which the NFS server does not let the container's root open again", fstree.Quote(name))
					found = append(found, p.Blocker("nfs-access", reason, "change the permissions, or "+carry.RestartRemedy))
				}
			}
		}
		return nil
	})
	slices.SortFunc(found, func(a, b cluster.Blocker) int { return cmp.Or(a.PID-b.PID, strings.Compare(a.Reason, b.Reason)) })
	return slices.Compact(found), err
}

func nfsDevices(g *carry.Guest) (map[uint64]bool, error) {
	devices := map[uint64]bool{}
	roots, err := g.Roots()
	for _, p := range roots {
		mounts, _ := g.Mounts(p) // none if it has exited
		for _, m := range mounts {
			if m.FSType == "nfs" || m.FSType == "nfs4" {
				devices[unix.Mkdev(uint32(m.Major), uint32(m.Minor))] = true
			}
		}
	}
	return devices, err
}

// reopened returns the links in /proc to what a restore opens for a process, with the access that it needs.
func reopened(p *carry.Process) map[string]uint32 {
	all := map[string]uint32{p.Proc("cwd"): unix.R_OK | unix.X_OK, p.Proc("root"): unix.R_OK | unix.X_OK}
	add := func(link string, most uint32) {
		if st := (unix.Stat_t{}); unix.Lstat(link, &st) == nil { // the link's mode says how the file was opened
			all[link] = st.Mode >> 6 & most
		}
	}
	for _, f := range p.Files {
		if strings.HasPrefix(f.Link, "/") {
			add(f.Path(), unix.R_OK|unix.W_OK)
		}
	}
	maps, _ := proc.Maps(p.Host) // none if it has exited
	for m := range maps {
		if m.Shared() {
			add(p.Proc(m.Link()), unix.R_OK|unix.W_OK)
		} else if strings.HasPrefix(m.Path, "/") {
			add(p.Proc(m.Link()), unix.R_OK)
		}
	}
	return all
}

func denied(root *carry.Process, name string, mode uint32) bool {
	fd, err := root.Open(name, unix.O_PATH|unix.O_NOFOLLOW)
	if err == nil {
		defer unix.Close(fd)
		err = unix.Faccessat2(fd, "", mode, unix.AT_EMPTY_PATH|unix.AT_EACCESS)
	}
	return errors.Is(err, unix.EACCES)
}

// asGuestRoot calls f with the file system IDs of the container's root, and the agent's capabilities.
func asGuestRoot(g *carry.Guest, f func() error) error { return thread.AsOwner(int(g.IDBase()), f) }
