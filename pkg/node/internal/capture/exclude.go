package capture

import (
	"path"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// omitted returns what tells the excluded entries of a tree, or nil. A detached volume has no paths in the container, and stays whole.
func (f Files) omitted(t Tree) func(*fstree.Path) bool {
	v, _ := f.Manifest.Spec.Volume(t.Name)
	if f.Exclude == nil || t.Name != "" && v.MountPoint == "" {
		return nil
	}
	var patterns [][]string
	for _, p := range f.Exclude.List() {
		patterns = append(patterns, strings.Split(p, "/"))
	}
	var mount *fstree.Path
	excluded := func(p *fstree.Path) bool {
		return slices.ContainsFunc(patterns, func(names []string) bool { return matches(names, mount, p) })
	}
	for name := range strings.FieldsFuncSeq(v.MountPoint, func(r rune) bool { return r == '/' }) {
		if mount = mount.Join(name); excluded(nil) {
			return func(*fstree.Path) bool { return true }
		}
	}
	return excluded
}

// matches compares a pattern's names, from the last, with those of p below mount. An empty name stands for the container's root.
func matches(names []string, mount, p *fstree.Path) bool {
	for _, name := range slices.Backward(names) {
		if p == nil {
			p, mount = mount, nil
		}
		if p == nil {
			return name == ""
		}
		if ok, _ := path.Match(name, p.Name()); !ok {
			return false
		}
		p = p.Parent()
	}
	return true
}
