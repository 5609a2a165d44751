package fswatch

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
	"github.com/vzcluster/vzcluster/pkg/migrate/treetest"
	"golang.org/x/sys/unix"
)

// mirror knows a tree by what the watcher says alone, as a sender of changes does.
type mirror struct {
	root string
	tree treetest.Tree
	lost []string
}

func newMirror(root string) *mirror {
	m := &mirror{root: root, tree: make(treetest.Tree)}
	m.walk("")
	return m
}

func isDir(e treetest.Entry) bool { return e.Mode&unix.S_IFMT == unix.S_IFDIR }

func parent(name string) string {
	i := strings.LastIndexByte(name, '/')
	return name[:max(i, 0)]
}

// forget drops a name and all below it.
func (m *mirror) forget(name string) {
	maps.DeleteFunc(m.tree, func(n string, _ treetest.Entry) bool {
		return n == name || name == "" || strings.HasPrefix(n, name+"/")
	})
}

// walk reads a name anew with all below it. What vanishes meanwhile is in the next call.
func (m *mirror) walk(name string) {
	m.forget(name)
	m.read(name)
}

func (m *mirror) read(name string) {
	e, err := treetest.Stat(m.root + "/" + name)
	if err != nil {
		return
	}
	m.tree[name] = e
	if !isDir(e) {
		return
	}
	list, _ := os.ReadDir(m.root + "/" + name)
	for _, c := range list {
		m.read(strings.TrimPrefix(name+"/"+c.Name(), "/"))
	}
}

// look reads a name anew, and all below it only on request or if it is a directory that was not known.
func (m *mirror) look(name string, below bool) {
	for up := name; up != ""; {
		up = parent(up)
		if e, ok := m.tree[up]; !ok || !isDir(e) {
			return // it moved: the next call has it
		}
	}
	e, err := treetest.Stat(m.root + "/" + name)
	old, known := m.tree[name]
	if below || err != nil || !known || isDir(old) != isDir(e) || isDir(e) && old.Ino != e.Ino {
		m.walk(name)
		return
	}
	m.tree[name] = e
}

func (m *mirror) apply(d rootsync.Dirty) {
	if d.Lost {
		m.lost = append(m.lost, d.Reason)
		m.walk("")
		return
	}
	for _, name := range d.Trees {
		m.look(name, true)
	}
	for _, name := range d.Names {
		m.look(name, false)
	}
	for name, e := range maps.Clone(m.tree) {
		if isDir(e) {
			continue
		}
		if slices.Contains(d.Inodes, e.Ino) {
			m.look(name, false)
		}
		var st unix.Stat_t
		if slices.Contains(d.Open, e.Ino) && unix.Lstat(m.root+"/"+name, &st) == nil && (st.Ctim.Nano() != e.Ctime || st.Mtim.Nano() != e.Mtime) {
			m.look(name, false)
		}
	}
}

// check tells in what the mirror differs from the tree. Nothing may change it now.
func (m *mirror) check() error {
	real, err := treetest.Read(m.root)
	if err != nil {
		return err
	}
	var all []error
	for name := range merged(real, m.tree) {
		a, inA := real[name]
		b, inB := m.tree[name]
		a.FirstOfIno, b.FirstOfIno, a.Data, b.Data = "", "", nil, nil
		if inA != inB || !reflect.DeepEqual(a, b) {
			all = append(all, fmt.Errorf("%q: is (%t) %+v, seen (%t) %+v", name, inA, a, inB, b))
		}
	}
	return errors.Join(all...)
}

func merged(a, b treetest.Tree) treetest.Tree {
	all := maps.Clone(a)
	maps.Copy(all, b)
	return all
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A directory in an answer's path may be a symbolic link by now. A sender follows none.
func TestMirrorFollowsNoLink(t *testing.T) {
	dir := t.TempDir()
	must(t, errors.Join(os.Mkdir(dir+"/d", 0o755), os.Symlink(".", dir+"/a")))
	m := newMirror(dir)
	m.apply(rootsync.Dirty{Trees: []string{"a/d"}, Names: []string{"a"}})
	must(t, m.check())
}
