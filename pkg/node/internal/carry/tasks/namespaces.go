package tasks

import (
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

// namespaces compares those of threads with init's. A kind that a newer kernel adds has to be init's, too. What is in a nested
// IPC namespace is the matter of package ipc.
type namespaces struct {
	g     *carry.Guest
	kinds []string
	init  map[string]string
}

func newNamespaces(g *carry.Guest) *namespaces {
	n := &namespaces{g: g, init: map[string]string{}}
	entries, _ := os.ReadDir(g.Proc("ns")) // none if the container has ended
	for _, e := range entries {
		n.kinds = append(n.kinds, e.Name())
	}
	for i, link := range n.read(g.Init, false) {
		n.init[n.kinds[i]] = link
	}
	return n
}

// ofProcess tells the kinds in which a thread cannot differ from its process; for "mnt", not without a working directory of its own.
func ofProcess(kind string) bool {
	return kind == "pid" || kind == "user" || kind == "time" || kind == "mnt"
}

// read returns a thread's link for each kind. That of a pid namespace without a process is empty, as are those of a thread that exits.
func (n *namespaces) read(tid int, onlyOwn bool) []string {
	links := make([]string, len(n.kinds))
	dir, err := unix.Open("/proc/"+strconv.Itoa(tid)+"/ns", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return links
	}
	defer unix.Close(dir)
	var buf [64]byte
	for i, kind := range n.kinds {
		if onlyOwn && ofProcess(kind) {
			continue
		}
		if size, err := unix.Readlinkat(dir, kind, buf[:]); err == nil {
			links[i] = string(buf[:size])
		}
	}
	return links
}

// checkProcess finds namespaces of a process that cannot be restored, and threads that have anything of their own.
func (n *namespaces) checkProcess(p *carry.Process, threads []int) (found []cluster.Blocker) {
	links := n.read(p.Host, false)
	for i, kind := range n.kinds {
		base, forChildren := strings.CutSuffix(kind, "_for_children")
		if links[i] == n.init[kind] && (!forChildren || p.Host != n.g.Init || links[i] == n.init[base]) {
			continue
		}
		switch {
		case kind == "mnt": // see package mounts
		case forChildren:
			if own, _ := os.Readlink(p.Proc("ns/" + base)); own != links[i] {
				found = append(found, p.Blocker("namespace", "has a "+base+" namespace of its own for its children", endIt))
			}
		case kind != "uts" && kind != "ipc":
			found = append(found, p.Blocker("namespace", "is in a "+kind+" namespace of its own", endIt))
		case !n.g.CRIUHas("nested-namespaces"):
			found = append(found, p.Blocker("namespace", "is in a "+kind+" namespace of its own, which a stock CRIU cannot dump", carry.NeedsCRIU))
		}
	}
	for _, tid := range threads {
		if tid == p.Host {
			continue
		}
		what := ownResource(n.g, p, tid)
		for i, link := range n.read(tid, true) {
			if link != links[i] && !ofProcess(n.kinds[i]) {
				what = "a " + n.kinds[i] + " namespace"
			}
		}
		if what != "" && shares(p.Host, tid, kcmpMemory) { // a thread that exits gives that up first
			found = append(found, p.Blocker("thread", "has a thread with "+what+" of its own", endIt))
			break
		}
	}
	if len(found) > 0 {
		if status, _ := proc.Read(p.Host, "status"); proc.Field(status, "VmSize") == "" { // it is exiting
			return nil
		}
	}
	return found
}
