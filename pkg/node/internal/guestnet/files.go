package guestnet

import (
	"path"

	"github.com/vzcluster/vzcluster/pkg/node/internal/guestfs"
)

// files are those of a guest.
type files struct{ *guestfs.Root }

func within(dir string, owner uint32, do func(*files) error) error {
	return guestfs.Within(dir, owner, func(root *guestfs.Root) error { return do(&files{root}) })
}

// edit changes a file of the guest's, if it is there. change gets the text without earlier edits.
func (f *files) edit(name string, change func(original string) string) error {
	for range 8 { // a symbolic link stays
		if target := f.Link(name); path.IsAbs(target) {
			name = target
		} else if target != "" {
			name = path.Join(path.Dir(name), target)
		}
	}
	old, ok := f.Load(name)
	if !ok {
		return nil
	}
	if text := change(original(old)); text != old {
		return f.Rewrite(name, text)
	}
	return nil
}
