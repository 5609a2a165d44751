package rootsync

import (
	"maps"
	"slices"
	"strings"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// node is one entry of the index: what the target has, and what the last look saw.
type node struct {
	at         fstree.Path
	parent     *node
	meta       meta
	children   map[string]*node
	seq        uint64 // number of the batch that completed it as meta says; 0: the target must be told
	round      uint32 // of the last look
	cachedIn   uint32 // the round in which the caches have shown its content to be the target's
	racy       bool   // its times prove nothing until it was looked at again
	exposed    bool   // its content may have changed since it was read, without its times
	same       bool   // the last look proved that nothing but its content may have changed
	listed     bool   // meta is the target's, from its listing: no look has seen the name yet
	dropped    bool   // it is not in the index any more
	file       *file  // what the target has of this inode, shared by its names; nil: nothing
	born       uint64 // number of the batch that gave file this name; 0: not yet sent
	next, prev *node  // other names of the same inode: see Sender.names
}

func (n *node) name() string { return n.at.Name() }

func (n *node) path() *fstree.Path {
	if n.parent == nil {
		return nil
	}
	return &n.at
}

// add makes the node of a name in the directory n.
func (n *node) add(name string) *node {
	if n.children == nil {
		n.children = make(map[string]*node)
	}
	c := &node{at: n.path().Child(name), parent: n}
	n.children[name] = c
	return c
}

// has notes that the next batch makes f what has this name.
func (n *node) has(f *file) { n.file, n.born = f, 0 }

// addName notes a name of something that is no directory.
func (s *Sender) addName(n *node) {
	i := n.meta.inode()
	if n.next = s.names[i]; n.next != nil {
		n.next.prev = n
	}
	s.names[i] = n
}

func (s *Sender) dropName(n *node) {
	switch i := n.meta.inode(); {
	case n.prev != nil:
		n.prev.next = n.next
	case s.names[i] != n:
	case n.next == nil:
		delete(s.names, i)
	default:
		s.names[i] = n.next
	}
	if n.next != nil {
		n.next.prev = n.prev
	}
	n.next, n.prev = nil, nil
}

// find returns the place of a path, or of the first name on the way that is not known: with that, everything below it is new.
func (n *node) find(path string) place {
	if path == "" {
		return place{}
	}
	for {
		name, rest, more := strings.Cut(path, "/")
		c := n.children[name]
		if c == nil || !more {
			return place{n, name}
		}
		n, path = c, rest
	}
}

// walk calls f for n and everything below it.
func (n *node) walk(f func(*node)) {
	for stack := []*node{n}; len(stack) > 0; {
		n := stack[len(stack)-1]
		f(n)
		stack = slices.AppendSeq(stack[:len(stack)-1], maps.Values(n.children))
	}
}
