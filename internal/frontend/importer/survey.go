package importer

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	blockSize = 4 << 10
	// Links and programs are remembered down to maxLookupDepth, and until their names take maxLookupBytes.
	maxLookupDepth = 16
	maxLookupBytes = 16 << 20
	nodeBytes      = 64 // that each takes beside its name
	imageInodes    = 11 // that ext4 takes for itself
)

// kernelDirs are the mount points of the kernel's file systems.
var kernelDirs = []string{"/proc", "/sys"}

// cloudSwitch turns cloud-init off.
const cloudSwitch = "/etc/cloud/cloud-init.disabled"

// nameFiles are written by the node; the last only if the container has name servers or search domains.
var nameFiles = []string{"/etc/hostname", "/etc/hosts", "/etc/resolv.conf"}

// survey is what a node would find out about a container's files while it unpacks and starts them.
type survey struct {
	usage   foreign.Usage // has a key for each mount point
	entries map[string]uint64
	guest   foreign.Guest
	beyond  error // the first owner that only a privileged container can have

	crossing map[[2]string]*fstree.Path // a hard link, by its mount point and the other one of its first name
	nameDirs map[string]bool            // those of nameFiles that are directories

	points   map[*fstree.Path]string // of directories: the mount point above
	deepest  int                     // of the mount points
	watched  map[string]bool         // the ways to mount points
	nodes    map[string]node         // links, programs, and watched files
	bytes    int                     // of nodes
	overflow bool                    // nodes is not complete
}

// node is a file that is no directory.
type node struct {
	target  string // of a symbolic link
	program bool
}

// newSurvey counts the files below each of volumes apart. mounts are further mount points.
func newSurvey(volumes, mounts []string) *survey {
	s := &survey{usage: foreign.Usage{"/": 0}, entries: map[string]uint64{}, points: map[*fstree.Path]string{nil: "/"}, watched: map[string]bool{}, nodes: map[string]node{}}
	s.crossing, s.nameDirs = map[[2]string]*fstree.Path{}, map[string]bool{}
	for _, dir := range volumes {
		s.usage[dir], s.deepest = 0, max(s.deepest, strings.Count(dir, "/"))
	}
	for _, dir := range slices.Concat(volumes, mounts, kernelDirs) {
		for ; len(dir) > 1 && !s.watched[dir]; dir = path.Dir(dir) {
			s.watched[dir] = true
		}
	}
	return s
}

// read walks files that do not change.
func (s *survey) read(ctx context.Context, files Files) error {
	err := files(ctx, func(e *fstree.Entry) error {
		s.add(e)
		return s.guest.Add(e)
	}, nil)
	switch {
	case ctx.Err() != nil:
		return cli.Errorf(cli.Interrupted, "interrupted; nothing was changed")
	case err != nil:
		return cli.Errorf(cli.Usage, "%v; nothing was changed", err)
	}
	return nil
}

// add takes an entry, and leaves its content unread.
func (s *survey) add(e *fstree.Entry) {
	if !e.Removed && e.Link == nil {
		point, size := s.pointOf(e.Path.Parent()), uint64(e.DataSize()+blockSize-1)/blockSize*blockSize
		if e.IsDir() {
			size = blockSize
		}
		s.usage[point] += size
		s.entries[point]++
		if id := max(e.UID, e.GID); id >= cluster.IDRange && s.beyond == nil {
			s.beyond = fmt.Errorf("%v: owner %d is outside of the container's ids, which end at %d; change it in the original, or give --privileged", e.Path, id, cluster.IDRange-1)
		}
	}
	if e.Link != nil {
		if points := [2]string{s.pointOf(e.Path.Parent()), s.pointOf(e.Link.Parent())}; points[0] != points[1] {
			s.crossing[points] = e.Path
		}
	}
	if e.Path.Depth() > maxLookupDepth {
		return
	}
	name, n := "/"+e.Path.Text(), node{target: e.Target, program: e.Type() == unix.S_IFREG && e.Mode&0o111 != 0}
	if slices.Contains(nameFiles, name) {
		s.nameDirs[name] = e.IsDir()
	}
	if e.Link != nil && e.Link.Depth() <= maxLookupDepth {
		n = s.nodes["/"+e.Link.Text()]
	}
	if e.Removed || e.IsDir() || n == (node{}) && !s.watched[name] && name != cloudSwitch {
		delete(s.nodes, name)
	} else if s.bytes += len(name) + len(n.target) + nodeBytes; s.bytes <= maxLookupBytes {
		s.nodes[name] = n
	} else {
		s.overflow = true
	}
}

// pointOf returns the mount point of the file system that a directory is in.
func (s *survey) pointOf(dir *fstree.Path) string {
	if s.deepest == 0 {
		return "/"
	}
	var way []*fstree.Path
	for ; s.points[dir] == ""; dir = dir.Parent() {
		way = append(way, dir)
	}
	point := s.points[dir]
	for _, dir := range slices.Backward(way) {
		if dir.Depth() <= s.deepest {
			if _, ok := s.usage["/"+dir.Text()]; ok {
				point = "/" + dir.Text()
			}
		}
		s.points[dir] = point
	}
	return point
}

// lacks tells whether the files certainly have no program of that name.
func (s *survey) lacks(name string, binds []cluster.Bind) bool {
	at, rest := "/", strings.Split(name, "/")
	for links := 0; len(rest) > 0; {
		next := path.Join(at, rest[0])
		if strings.Count(next, "/") > maxLookupDepth || slices.ContainsFunc(binds, func(b cluster.Bind) bool { return b.MountPoint == next }) {
			return false
		}
		switch target := s.nodes[next].target; {
		case target == "":
			at, rest = next, rest[1:]
		case links == 40: // the kernel's limit
			return true
		default:
			if links, rest = links+1, append(strings.Split(target, "/"), rest[1:]...); path.IsAbs(target) {
				at = "/"
			}
		}
	}
	return !s.nodes[at].program && !s.overflow
}

// volumeOf returns the index of the volume that gets the files of a mount point; -1: the root does.
func volumeOf(spec cluster.Spec, point string) int {
	return slices.IndexFunc(spec.Volumes, func(v cluster.Volume) bool { return v.MountPoint != "" && foreign.Within(point, v.MountPoint) })
}

// localBytes is what the files take of the node's own disk.
func localBytes(used foreign.Usage, spec cluster.Spec) (sum uint64) {
	for point, bytes := range used {
		if i := volumeOf(spec, point); i < 0 && spec.Storage == "" || i >= 0 && spec.Volumes[i].Storage == "" {
			sum += bytes
		}
	}
	return sum
}

// checkRoom finds what keeps the files from being unpacked.
func (s *survey) checkRoom(spec cluster.Spec) error {
	if s.beyond != nil && !spec.Privileged {
		return s.beyond
	}
	for points, link := range s.crossing {
		if volumeOf(spec, points[0]) != volumeOf(spec, points[1]) {
			return fmt.Errorf("%v is a hard link from the file system at %s into that at %s; make it a copy", link, points[0], points[1])
		}
	}
	inVolume, inRoot, entries := make([]uint64, len(spec.Volumes)), uint64(0), uint64(0)
	for _, point := range slices.Sorted(maps.Keys(s.usage)) {
		if i := volumeOf(spec, point); i >= 0 {
			inVolume[i] += s.usage[point]
		} else {
			inRoot, entries = inRoot+s.usage[point], entries+s.entries[point]
		}
	}
	enough := func(used uint64) string { return cluster.FormatSize(foreign.Holding(used, 0)) }
	for i, v := range spec.Volumes {
		if inVolume[i] > v.Bytes {
			return fmt.Errorf("volume %s: its files do not fit into its size of %d MiB; give --volume %[1]s,size=%[3]s", v.Name, v.Bytes>>20, enough(inVolume[i]))
		}
	}
	if limit := spec.WithDefaults().Limits().DiskBytes; limit > 0 && inRoot > limit {
		return fmt.Errorf("its files do not fit into its --diskspace of %d MiB; give --diskspace %s", limit>>20, enough(inRoot))
	}
	if spec.DiskInodes > 0 && entries > spec.DiskInodes {
		return fmt.Errorf("its %d files do not fit into its --diskinodes of %d; give it more", entries, spec.DiskInodes)
	}
	if inodes := spec.WithDefaults().Disk().Geometry().Inodes(); spec.Layout == cluster.LayoutImage && entries+imageInodes > inodes {
		return fmt.Errorf("its %d files do not fit into an image with %d inodes; give --diskinodes, or more --diskspace", entries, inodes)
	}
	return nil
}

// checkNames finds what keeps the node from writing the names of a container that comes from another program.
func (s *survey) checkNames(spec cluster.Spec) error {
	for i, name := range nameFiles {
		if s.nameDirs[name] && (i < len(nameFiles)-1 || len(spec.Net.Nameserver)+len(spec.Net.Search) > 0) {
			return cli.Errorf(cli.Conflict, "%s is a directory in the container, and its node writes that file; remove it%s", name, unchanged)
		}
	}
	return nil
}

// checkStart finds what in the files keeps the container from starting.
func (s *survey) checkStart(spec cluster.Spec) error {
	if init := append(slices.Clone(spec.Init), "/sbin/init")[0]; s.lacks(init, spec.Binds) {
		return fmt.Errorf("its init, %s, is missing or not executable; correct that or --init", init)
	}
	for _, dir := range kernelDirs {
		if _, found := s.nodes[dir]; found {
			return fmt.Errorf("%s is not a directory in the container; make it one", dir)
		}
	}
	for _, point := range mountPoints(spec) {
		for dir := point; len(dir) > 1; dir = path.Dir(dir) {
			if n, found := s.nodes[dir]; found && n.target != "" {
				return fmt.Errorf("mount point %s: %s is a symbolic link in the container; name the directory that it leads to", point, dir)
			} else if found {
				return fmt.Errorf("mount point %s: %s is not a directory in the container; remove it, or choose another path", point, dir)
			}
		}
	}
	has := func(dir string) bool { return !s.lacks(dir+"/cloud-init", spec.Binds) }
	if spec.UserData != "" && !slices.ContainsFunc([]string{"/sbin", "/usr/sbin", "/bin", "/usr/bin", "/usr/local/bin"}, has) {
		return errors.New("--user-data: the guest has no cloud-init; leave it out")
	}
	if _, off := s.nodes[cloudSwitch]; off && spec.UserData != "" {
		return errors.New("--user-data: the guest's cloud-init is turned off; remove its " + cloudSwitch + ", or leave the flag out")
	}
	return nil
}

func mountPoints(spec cluster.Spec) (all []string) {
	for _, v := range spec.Volumes {
		all = append(all, v.MountPoint)
	}
	for _, b := range spec.Binds {
		all = append(all, b.MountPoint)
	}
	return all
}

// checkFiles refuses a container whose node would, once it had the files.
func (m *Importer) checkFiles(s *survey, spec cluster.Spec, starts bool) error {
	err := s.checkRoom(spec)
	if err == nil && starts {
		if err = s.checkStart(spec); s.overflow && m.DryRun {
			m.Warn("it has too many programs and links to check its init before the import")
		}
	}
	if err != nil {
		return cli.Errorf(cli.Conflict, "%v; nothing was changed", err)
	}
	return nil
}
