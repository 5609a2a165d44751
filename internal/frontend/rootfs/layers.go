package rootfs

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// The names by which a layer deletes what lower ones have: OCI image specification, "Whiteouts".
const (
	whiteoutPrefix = ".wh."
	opaqueWhiteout = ".wh..wh..opq"
)

// layerFile is one entry of a layer that brings a file. Hard links give it further names, and higher layers take names away.
type layerFile struct {
	names  []*fstree.Path // that it has in the end
	target string         // of a symbolic link
}

// layerNode is a name in the tree that the layers so far give.
type layerNode struct {
	parent   *layerNode
	path     *fstree.Path
	children map[string]*layerNode // nil: it is no directory
	file     *layerFile            // nil: a directory that no entry names
	layer    int                   // the last one with an entry here or below
}

// merge applies layers in order, as a container runtime does. A first pass finds the names that each entry ends up with, and a second one yields
// the entries under those. ids are the layers' digests in the image's configuration, by which its ID stands for its files; nil: it lists none.
func merge(layers []v1.Layer, ids []v1.Hash) walker {
	names := newNames()
	each := func(visit func(layer int, e *fstree.Entry) error) error {
		for i, l := range layers {
			in, err := l.Uncompressed()
			if err != nil {
				return damaged(err)
			}
			sum := sha256.New()
			err = names.walkTar(io.TeeReader(in, sum), func(e *fstree.Entry) error { return visit(i, e) })
			if in.Close(); err != nil && !errors.Is(err, errNoEnd) { // some builders write none; the digest tells that it is whole
				return err
			}
			if ids != nil && ids[i].Hex != hex.EncodeToString(sum.Sum(nil)) {
				return damaged(fmt.Errorf("layer %d is not the one that its configuration lists", i+1))
			}
		}
		return nil
	}
	return func(visit visitor) error {
		t := &layerTree{root: &layerNode{children: map[string]*layerNode{}}}
		var files []*layerFile // by the number of the entry
		err := each(func(layer int, e *fstree.Entry) error {
			if len(files) == maxEntries {
				return errTooManyEntries
			}
			files = append(files, &layerFile{target: e.Target})
			if err := t.apply(layer, e, files[len(files)-1]); err != nil {
				return fmt.Errorf("layer %d: %v: %w", layer+1, e.Path, err)
			}
			return nil
		})
		if err != nil {
			return err
		}
		t.name()
		names.accounts.Guess = nil
		return each(func(_ int, e *fstree.Entry) (err error) {
			if len(files) == 0 {
				return errors.New("the image has changed while it was read")
			}
			paths := files[0].names
			files = files[1:]
			for i := 0; i < len(paths) && err == nil; i++ {
				if e.Path = paths[i]; i > 0 {
					e.Link = paths[0]
				}
				err = visit(e)
			}
			return err
		})
	}
}

type layerTree struct {
	root *layerNode
	dirs map[*fstree.Path]*layerNode // what paths have led to, since a directory or symbolic link was last replaced
}

func (t *layerTree) apply(layer int, e *fstree.Entry, file *layerFile) error {
	if e.Path == nil {
		if e.IsDir() {
			t.root.file = file
		}
		return nil
	}
	if e.Link != nil {
		dir, err := t.dir(e.Link.Parent())
		if err != nil {
			return err
		}
		first := dir.children[e.Link.Name()]
		if first == nil || first.children != nil {
			return fmt.Errorf("it is a hard link to %v, which is no file at that point", e.Link)
		}
		file = first.file
	}
	dir, err := t.dir(e.Path.Parent())
	if err != nil {
		return err
	}
	for up := dir; up != nil && up.layer != layer; up = up.parent {
		up.layer = layer
	}
	name, isWhiteout := strings.CutPrefix(e.Path.Name(), whiteoutPrefix)
	old := dir.children[name]
	switch {
	case e.Path.Name() == opaqueWhiteout:
		t.hide(layer, slices.Collect(maps.Values(dir.children)))
	case isWhiteout && old != nil:
		t.hide(layer, []*layerNode{old})
	case isWhiteout:
	case e.IsDir() && old != nil && old.children != nil:
		old.file, old.layer = file, layer
	default:
		t.remove(old)
		n := dir.add(name, e.IsDir())
		n.file, n.layer = file, layer
	}
	return nil
}

func (n *layerNode) add(name string, isDir bool) *layerNode {
	c := &layerNode{parent: n, path: n.path.Join(name), layer: -1}
	if n.children[name] = c; isDir {
		c.children = map[string]*layerNode{}
	}
	return c
}

func (t *layerTree) remove(n *layerNode) {
	if n == nil {
		return
	}
	if delete(n.parent.children, n.path.Name()); n.children != nil || n.file.target != "" {
		t.dirs = nil
	}
}

// hide removes what lower layers have at and below some names.
func (t *layerTree) hide(layer int, todo []*layerNode) {
	for len(todo) > 0 {
		n := todo[len(todo)-1]
		if todo = todo[:len(todo)-1]; n.layer < layer {
			t.remove(n)
		} else {
			todo = slices.AppendSeq(todo, maps.Values(n.children))
		}
	}
}

// dir returns the directory that a path leads to, and makes those that are missing.
func (t *layerTree) dir(p *fstree.Path) (at *layerNode, err error) {
	if t.dirs == nil {
		t.dirs = map[*fstree.Path]*layerNode{nil: t.root}
	}
	var way []*fstree.Path
	for ; t.dirs[p] == nil; p = p.Parent() {
		way = append(way, p)
	}
	at = t.dirs[p]
	for _, p := range slices.Backward(way) {
		if at, err = t.enter(at, p.Name()); err != nil {
			return nil, err
		}
		t.dirs[p] = at
	}
	return at, nil
}

// enter follows a name in a directory, and symbolic links as the container would.
func (t *layerTree) enter(at *layerNode, name string) (*layerNode, error) {
	const maxLinks = 40 // as in the kernel
	for todo, links := []string{name}, 0; len(todo) > 0; {
		name, todo = todo[0], todo[1:]
		switch next := at.children[name]; {
		case name == "" || name == "." || name == ".." && at == t.root:
		case name == "..":
			at = at.parent
		case next == nil:
			at = at.add(name, true)
		case next.children != nil:
			at = next
		case next.file.target == "":
			return nil, unix.ENOTDIR
		case links == maxLinks:
			return nil, unix.ELOOP
		default:
			if links, todo = links+1, append(strings.Split(next.file.target, "/"), todo...); next.file.target[0] == '/' {
				at = t.root
			}
		}
	}
	return at, nil
}

// name tells each file the names that it has.
func (t *layerTree) name() {
	for todo := []*layerNode{t.root}; len(todo) > 0; todo = todo[1:] {
		n := todo[0]
		if n.file != nil {
			n.file.names = append(n.file.names, n.path)
		}
		for _, name := range slices.Sorted(maps.Keys(n.children)) {
			todo = append(todo, n.children[name])
		}
	}
}
