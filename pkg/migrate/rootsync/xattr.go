package rootsync

import (
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Privileged says that the tree is a privileged container's, which can have more attributes. Call it before the first round.
func (s *Sender) Privileged() { s.privileged = true }

// elsewhere: with these, what belongs to the file is in a lower layer of an overlay, at a path that a stream must not choose.
func elsewhere(name string) bool {
	return name == "trusted.overlay.metacopy" || name == "trusted.overlay.redirect"
}

// xattrs reads the attributes that are sent.
func (w *worker) xattrs(f fstree.File) ([]*vzpb.TreeXattr, error) {
	all, err := w.attributes.Read(f)
	for _, x := range all {
		if elsewhere(x.Name) {
			return nil, fmt.Errorf("%s: mount the overlay with redirect_dir=off,metacopy=off", x.Name)
		}
	}
	return encodeXattrs(slices.DeleteFunc(all, func(x fstree.Xattr) bool { return !fstree.Carried(x.Name, w.s.privileged) })), err
}

func encodeXattrs(all []fstree.Xattr) (out []*vzpb.TreeXattr) {
	for _, x := range all {
		if utf8.ValidString(x.Name) {
			out = append(out, &vzpb.TreeXattr{Name: x.Name, Value: x.Value})
		} else {
			out = append(out, &vzpb.TreeXattr{RawName: []byte(x.Name), Value: x.Value})
		}
	}
	return out
}

// xattrsOf returns the attributes of an entry that has come.
func xattrsOf(e *vzpb.TreeEntry) []fstree.Xattr {
	out := make([]fstree.Xattr, len(e.Xattrs))
	for i, x := range e.Xattrs {
		out[i] = fstree.Xattr{Name: x.Name + string(x.RawName), Value: x.Value}
	}
	return out
}
