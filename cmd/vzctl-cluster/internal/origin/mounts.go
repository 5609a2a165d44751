package origin

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/frontend/foreign"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// mount is a line of mountinfo.
type mount struct{ id, device, root, point, kind string }

func (o *Original) mounts() (all []mount, _ error) {
	reply, err := o.session.call(1, "mounts")
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(reply[0]) {
		before, after, _ := strings.Cut(line, " - ")
		kind, _, _ := strings.Cut(after, " ")
		if f := strings.Split(before, " "); len(f) > 4 {
			all = append(all, mount{f[0], f[2], foreign.UnescapeMount(f[3]), foreign.UnescapeMount(f[4]), kind})
		}
	}
	o.mounted = all
	return all, nil
}

// virtual are the directories whose content the node provides.
var virtual = []string{"/proc", "/sys", "/dev"}

// Open takes hold of the container's root and volumes, and returns what their files take. It notes the mounts that are not copied.
func (o *Original) Open(ctx context.Context) (foreign.Usage, error) {
	defer o.session.interruptBy(ctx)()
	mounts, err := o.mounts()
	if err != nil {
		return nil, err
	}
	c, points := o.Container, []string{"/"}
	for _, d := range c.Disks {
		points = append(points, d.MountPoint)
	}
	slices.Sort(points)
	for i, point := range slices.Compact(points) {
		at := slices.IndexFunc(mounts, func(m mount) bool { return m.point == point })
		if at >= 0 {
			reply, err := o.session.call(1, "hold", point)
			if err != nil {
				return nil, err
			}
			at = slices.IndexFunc(mounts, func(m mount) bool { return m.point == point && m.id == strings.TrimSpace(reply[0]) })
		}
		if at < 0 {
			return nil, fmt.Errorf("its configuration has a volume at %s, but nothing is mounted there; restart it, or correct the configuration", point)
		}
		o.trees = append(o.trees, &tree{number: i, mount: mounts[at], have: map[string]file{}})
	}
	for _, m := range mounts {
		within := func(dir string) bool { return foreign.Within(m.point, dir) }
		copied := slices.ContainsFunc(o.trees, func(t *tree) bool { return t.device == m.device && foreign.Within(m.root, t.root) })
		if !copied && !slices.ContainsFunc(slices.Concat(virtual, c.Foreign, []string{"/run"}), within) && !slices.Contains([]string{"tmpfs", "ramfs", "overlay", "nsfs"}, m.kind) {
			c.Note(foreign.Setting{Parameter: "mount", Value: m.point}, "the configuration does not have this %s mount; its files are not copied", m.kind)
		}
	}
	usage := foreign.Usage{}
	for _, t := range o.trees {
		files, err := o.list(t, mounts)
		if err == nil && t.point == "/" {
			err = o.readGuest(t, files)
		}
		if err != nil {
			return nil, err
		}
		for _, f := range files {
			usage[t.point] = min(usage[t.point]+t.room(f), cluster.MaxBytes)
		}
	}
	return usage, nil
}

// room estimates what a file takes on a disk that does not compress it. A listing does not tell holes from compressed data.
func (t *tree) room(f file) uint64 {
	const block, bestRatio = 4 << 10, 64
	bytes := f.stored
	if slices.Contains([]string{"zfs", "btrfs", "bcachefs", "f2fs"}, t.kind) {
		bytes = min(f.size, bestRatio*max(f.stored, block))
	}
	if f.kind == 'd' {
		bytes = max(bytes, block)
	}
	return (bytes + block - 1) / block * block
}

// readGuest fetches the files of the root in which the guest configures its network.
func (o *Original) readGuest(root *tree, files []file) error {
	wanted := map[string]bool{"": true}
	for _, f := range files {
		for name := f.name; f.kind != 'd' && !wanted[name] && foreign.GuestReads(f.name); name = parentOf(name) {
			wanted[name] = true
		}
	}
	var guest foreign.Guest
	apart := &tree{mount: root.mount, number: root.number, have: map[string]file{}}
	err := o.fetch(apart, slices.DeleteFunc(slices.Clone(files), func(f file) bool { return !wanted[f.name] }), guest.Add)
	o.Container.ObserveGuest(&guest)
	return err
}

var escapePattern = strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace

// excluded returns the tests of find for what is in a tree's place without being a part of it. Of a container that has stopped there are no
// mounts, and the files that they hid are copied.
func (o *Original) excluded(t *tree, mounts []mount) (tests []string) {
	exclude := func(dir, suffix string) {
		if dir != t.point && foreign.Within(dir, t.point) {
			tests = append(tests, "-o", "-path", "./"+escapePattern(strings.TrimPrefix(dir[len(t.point):], "/"))+suffix)
		}
	}
	for _, dir := range virtual {
		exclude(dir, "/*")
	}
	if t.kind == "zfs" && t.root == "/" { // the dataset's snapshots, with snapdir=visible
		exclude(path.Join(t.point, ".zfs"), "")
	}
	for _, dir := range o.Container.Foreign {
		if slices.ContainsFunc(o.mounted, func(m mount) bool { return m.point == dir }) { // else the files there are the guest's
			exclude(dir, "")
		}
	}
	for _, other := range o.trees {
		exclude(other.point, "")
	}
	for _, m := range mounts {
		onItself := m.device == t.device && m.root == path.Join(t.root, strings.TrimPrefix(m.point, t.point))
		if !onItself && !slices.ContainsFunc(virtual, func(dir string) bool { return strings.HasPrefix(m.point, dir+"/") }) {
			exclude(m.point, "")
		}
	}
	return tests
}
