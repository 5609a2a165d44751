package rootfs

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Layout says what a source has besides its root. Only what lies outside of the root decides that, since a guest writes all that is inside.
type Layout int

const (
	// Tree is a directory or a container image that has nothing but the root.
	Tree Layout = iota
	// Archive has nothing but the root either. A dump of OpenVZ looks like this.
	Archive
	// Vzdump begins with the configuration that Proxmox has written, and goes on with the root.
	Vzdump
	// Beside has a directory rootfs, and beside it the configuration of LXC or Incus.
	Beside
)

const (
	// maxDepth is how many directories may lie above the root.
	maxDepth = 8

	// VzdumpConfig is the first entry of a [Vzdump].
	VzdumpConfig = "etc/vzdump/pct.conf"
	// vzdumpFirewall is the second one, if the host has written it. Later it is the guest's.
	vzdumpFirewall = "etc/vzdump/pct.fw"
	rootDir        = "rootfs"
)

var (
	// markerRE matches the programs by which a root is known to be a distribution's.
	markerRE = regexp.MustCompile(`^(?:usr/)?(sbin/init|bin/sh|bin/bash|bin/busybox|lib/systemd/systemd)$`)
	// guestDirs are in each root that has run. All that is beside and below them is the guest's.
	guestDirs = []string{"proc", "sys", "dev", "etc"}
	// besideConfigs are the names of a configuration beside rootDir.
	besideConfigs = []string{"backup.yaml", "config"}

	errNoRoot = errors.New("no root file system in it: its root has neither sbin/init nor bin/sh; " +
		"give a tar, directory, squashfs or container image of a whole distribution")
)

// place is the topmost directory, among the entries so far, that is a root by its name or by its content. Nothing below it is looked at.
type place struct {
	found  bool
	dir    string // empty, or with a slash at its end
	rank   int    // the lowest wins: a directory with a root's content, then its rootDir, then those one level down
	rival  string // another one of that rank
	filled bool   // it is not empty
	marked bool   // it has a marker
	owner  uint32 // of its first marker, or else of its first entry
	etc    uint32 // the owner of that directory
	init   bool
}

// top is the place of a source that is known to be the root itself.
var top = place{found: true}

func (p *place) add(e *fstree.Entry) {
	names := leading(e.Path, 2*maxDepth)
	whole := len(names) == e.Path.Depth()
	isMarker := func(names []string) bool {
		return whole && !e.IsDir() && !e.IsDevice() && len(names) >= 2 && len(names) <= 4 && markerRE.MatchString(strings.Join(names, "/"))
	}
	for i := 0; i < len(names) && i <= maxDepth && (!p.found || 2*i <= p.rank); i++ {
		isDir, rank, depth := i < len(names)-1 || e.IsDir(), 2*i, i
		switch {
		case isDir && slices.Contains(guestDirs, names[i]), isMarker(names[i:]):
		case isDir && names[i] == rootDir:
			rank, depth = rank+1, depth+1
		default:
			continue
		}
		switch dir := strings.Join(append(names[:depth:depth], ""), "/"); {
		case !p.found || rank < p.rank:
			*p = place{found: true, dir: dir, rank: rank}
		case rank > p.rank:
			return
		case dir != p.dir:
			p.rival = dir
			return
		}
		inside := names[depth:]
		marker := isMarker(inside)
		if len(inside) > 0 && !p.filled || marker && !p.marked {
			p.filled, p.marked, p.owner = true, marker, e.UID
		}
		if whole && len(inside) == 1 && inside[0] == "etc" {
			p.etc = e.UID
		}
		p.init = p.init || marker && inside[len(inside)-1] == "init"
		return
	}
}

// rootUser is the likely ID of the guest's root, who may have given the marker to another user of the same shifted range.
func (p *place) rootUser() uint32 {
	if p.etc >= cluster.IDRange && p.etc < p.owner && p.owner-p.etc < cluster.IDRange {
		return p.etc
	}
	return p.owner
}

// leading returns the first n names of a path.
func leading(p *fstree.Path, n int) []string {
	p = p.Ancestor(n)
	names := make([]string, p.Depth())
	for i := len(names) - 1; i >= 0; i, p = i-1, p.Parent() {
		names[i] = p.Name()
	}
	return names
}

// check refuses what is not one root. An empty one was not mounted when it was packed.
func (p *place) check(described, program bool) error {
	switch {
	case p.rival != "":
		return fmt.Errorf("it has several roots, such as %.200s and %.200s; unpack it and give one of them", p.dir, p.rival)
	case p.marked, p.filled && described, p.dir == "" && program:
		return nil
	}
	return errNoRoot
}
