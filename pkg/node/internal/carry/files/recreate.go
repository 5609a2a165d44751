package files

import (
	"fmt"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// To restore what was deleted, CRIU makes it again under its former path for a moment, with the directories above it. A dump does not
// notice when that has become impossible.

// ghostSuffix is the most that CRIU appends to the name of a deleted file.
const ghostSuffix = len(".cr.ffffffff.ghost")

// whyNotRecreated says why f's former path cannot be made again; empty if it can.
func whyNotRecreated(g *carry.Guest, f unlinkedFile, all []unlinkedFile) string {
	p := rootFor(g, f.holder)
	if p == nil {
		return ""
	}
	isDir := f.stat.Mode&unix.S_IFMT == unix.S_IFDIR
	if len(f.name) > maxTmpfsPath || len(path.Base(f.name)) > unix.NAME_MAX-ghostSuffix {
		return "whose name is too long to be restored"
	}
	missing, obstacle := parents(p, f.name)
	if obstacle != "" {
		return fmt.Sprintf("and %s is no longer a directory", fstree.Quote(obstacle))
	}
	if isDir && !g.CRIUHas("deleted-directories") {
		if _, err := p.Lstat(f.name); err == nil {
			return "a directory whose name is in use again"
		}
		if missing > 0 || slices.ContainsFunc(all, func(o unlinkedFile) bool {
			return o.stat.Ino != f.stat.Ino && strings.HasPrefix(o.name+"/", f.name+"/")
		}) {
			return "a directory in a deleted tree"
		}
	}
	if f.fs.Files > 0 && f.fs.Ffree <= missing {
		return "on a file system without a free inode"
	}
	return ""
}

// rootFor returns the one of [carry.Guest.Roots] that is in p's mount namespace, or nil.
func rootFor(g *carry.Guest, p *carry.Process) *carry.Process {
	own, _ := os.Readlink(p.Proc("ns/mnt")) // it has exited
	roots, _ := g.Roots()
	for _, root := range roots {
		if ns, err := os.Readlink(root.Proc("ns/mnt")); err == nil && ns == own {
			return root
		}
	}
	return nil
}

// parents counts the directories above name that are gone, or returns what has taken the place of one.
func parents(p *carry.Process, name string) (missing uint64, obstacle string) {
	for i := 1; i < len(name); i++ {
		if name[i] != '/' {
			continue
		}
		st, err := p.Lstat(name[:i])
		if err != nil {
			return uint64(strings.Count(name[i:], "/")), ""
		}
		if st.Mode&unix.S_IFMT != unix.S_IFDIR {
			return 0, name[:i]
		}
	}
	return 0, ""
}

// deletedMounts finds bind mounts of something that was deleted, and whose path cannot be made again.
func deletedMounts(g *carry.Guest) (found []cluster.Blocker, err error) {
	roots, err := g.Roots()
	for _, p := range roots {
		mounts, err := g.Mounts(p)
		if err != nil {
			return nil, err
		}
		for _, m := range mounts {
			source, deleted := strings.CutSuffix(m.Root, "//deleted")
			for _, whole := range mounts {
				if !deleted {
					break
				}
				below, ok := strings.CutPrefix(source, strings.TrimSuffix(whole.Root, "/")+"/")
				if !ok || whole.Major != m.Major || whole.Minor != m.Minor {
					continue
				}
				name := path.Join(whole.Mountpoint, below)
				_, obstacle := parents(p, name)
				if _, err := p.Lstat(name); err == nil || obstacle != "" {
					reason := fmt.Sprintf("has %s mounted at %s, which has been replaced since", fstree.Quote(name), fstree.Quote(m.Mountpoint))
					found = append(found, p.Blocker("mount", reason, "unmount it, or "+carry.RestartRemedy))
				}
				break
			}
		}
	}
	return found, err
}
