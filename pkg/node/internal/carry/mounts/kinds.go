package mounts

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// oddMounts finds mounts of a known file system that cannot be made again. hosts are the devices of the host's mounts.
func oddMounts(g *carry.Guest, all []namespace, hosts map[uint32]bool) (found []cluster.Blocker) {
	groups := map[string][]*mountinfo.Info{}
	var deleted []*mountinfo.Info
	for _, n := range all {
		for _, m := range n.mounts {
			groups[peerGroup(m)] = append(groups[peerGroup(m)], m)
			if n.showsDeleted(m) {
				deleted = append(deleted, m)
			}
		}
	}
	delete(groups, "")
	for _, n := range all {
		for _, m := range n.mounts {
			remedy, why := "unmount it, or "+carry.RestartRemedy, n.whyOdd(m, hosts[device(m)])
			if peers := groups[peerGroup(m)]; why == "" && len(peers) > 0 && peers[0] == m && !haveCommonRoot(peers) {
				why = "that shares propagation only with mounts of other directories"
			}
			if why == "" && n.showsDeleted(m) && slices.ContainsFunc(deleted, func(o *mountinfo.Info) bool { return o != m && overlap(m, o) }) {
				why = "of a deleted path that another mount shows too"
			}
			if why == "" && m.FSType == "tmpfs" && !hosts[device(m)] && slices.Contains(strings.Split(m.VFSOptions, ","), "sync") && !g.CRIUHas("mount-flags") {
				remedy, why = carry.NeedsCRIU, "with the option sync"
			}
			if why != "" {
				found = append(found, n.process.Blocker("mount", fmt.Sprintf("has a mount at %q %s", m.Mountpoint, why), remedy))
			}
		}
	}
	return found
}

func (n namespace) whyOdd(m *mountinfo.Info, ofHost bool) string {
	for flag := range strings.SplitSeq(m.Options, ",") {
		if flag != "rw" && flags[flag] == 0 && (flag != "idmapped" || !ofHost) {
			return "with the flag " + flag
		}
	}
	for _, other := range n.mounts {
		if other.ID == m.Parent && other.FSType == "proc" && ofProcess(other.Root+strings.TrimPrefix(m.Mountpoint, other.Mountpoint)) {
			return "over a file of a process"
		}
		if other != m && other.Parent == m.Parent && other.ID != m.Parent && m.ID != m.Parent && other.Mountpoint == m.Mountpoint {
			return "beside another one at the same place"
		}
	}
	if m.FSType == "proc" && ofProcess(m.Root) {
		return "of a file of a process"
	}
	if n.showsDeleted(m) {
		st, err := n.process.Lstat(m.Mountpoint)
		kind := st.Mode & unix.S_IFMT
		if empty := kind == unix.S_IFREG && st.Nlink == 0 && st.Size == 0; err == nil && kind != unix.S_IFDIR && !empty {
			return "of a deleted file, whose content would be lost"
		}
		if err == nil && st.Nlink == 0 && hasXattrs(n.process, m.Mountpoint) {
			return "of a deleted path, whose extended attributes would be lost"
		}
	}
	return ""
}

const deletedSuffix = "//deleted"

// showsDeleted tells whether m's source has lost its name. CRIU then makes an empty file or directory under that name, and fails if there is one.
func (n namespace) showsDeleted(m *mountinfo.Info) bool {
	return strings.HasSuffix(m.Root, deletedSuffix) && !n.coversProc(m)
}

// overlap tells whether the deleted source of one mount is, or lay in, that of the other.
func overlap(a, b *mountinfo.Info) bool {
	x, y := strings.TrimSuffix(a.Root, deletedSuffix), strings.TrimSuffix(b.Root, deletedSuffix)
	return device(a) == device(b) && (within(x, y) || within(y, x))
}

// ofProcess tells whether a path in a proc file system belongs to a process. Those come after the mounts.
func ofProcess(path string) bool {
	first, _, _ := strings.Cut(strings.TrimLeft(path, "/"), "/")
	_, err := strconv.Atoi(first)
	return err == nil
}

func peerGroup(m *mountinfo.Info) string { return carry.PeerGroup(m, "shared") }

// haveCommonRoot tells whether one mount shows all that the others do. The kernel copies a peer group only from such a one.
func haveCommonRoot(peers []*mountinfo.Info) bool {
	widest := slices.MinFunc(peers, func(a, b *mountinfo.Info) int { return len(a.Root) - len(b.Root) })
	return widest.Root == "/" || !slices.ContainsFunc(peers, func(m *mountinfo.Info) bool { return !within(m.Root, widest.Root) })
}
