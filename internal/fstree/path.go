package fstree

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// MaxName is the length of the longest name of a file, in bytes.
const MaxName = 255

// maxPart bounds the parts that [Path.Split] returns. It leaves room for a prefix within PATH_MAX.
const maxPart = 4000

// Path is a place in a tree; nil is its root. Paths share their parents, so they cost the same at any depth. Code that is given several is fast
// where one directory is always the same pointer.
type Path struct {
	parent *Path
	base   *Path // see Split
	name   string
	depth  int32
	size   int32 // of the text below base
}

// Child returns the path of a name in the directory p, for a struct that holds it.
func (p *Path) Child(name string) Path {
	if p == nil {
		return Path{name: name, depth: 1, size: int32(len(name))}
	}
	c := Path{parent: p, base: p.base, name: name, depth: p.depth + 1, size: p.size + 1 + int32(len(name))}
	if c.size > maxPart {
		c.base, c.size = p, int32(len(name))
	}
	return c
}

// Join returns the path of a name in the directory p.
func (p *Path) Join(name string) *Path {
	c := p.Child(name)
	return &c
}

// Parent returns the directory that p is in. The root is in itself.
func (p *Path) Parent() *Path {
	if p == nil {
		return nil
	}
	return p.parent
}

// Name returns the last name of p; that of the root is ".".
func (p *Path) Name() string {
	if p == nil {
		return "."
	}
	return p.name
}

// Depth is the number of names in p.
func (p *Path) Depth() int {
	if p == nil {
		return 0
	}
	return int(p.depth)
}

// Ancestor returns the directory of that depth that p is in; p itself if it is no deeper.
func (p *Path) Ancestor(depth int) *Path {
	for p.Depth() > depth {
		if p.base.Depth() >= depth {
			p = p.base
		} else {
			p = p.parent
		}
	}
	return p
}

// Split returns p as text of at most 4000 bytes, and the directory that the text is relative to. That is the root, unless the path is longer.
func (p *Path) Split() (base *Path, text string) {
	if p == nil {
		return nil, ""
	}
	b := make([]byte, p.size)
	for q, end := p, len(b); q != p.base; q = q.parent {
		end -= len(q.name)
		copy(b[end:], q.name)
		if end > 0 {
			end--
			b[end] = '/'
		}
	}
	return p.base, string(b)
}

// Text returns the whole path, relative to the root; that of the root is empty.
func (p *Path) Text() string {
	var parts []string
	for p != nil {
		var part string
		p, part = p.Split()
		parts = append(parts, part)
	}
	slices.Reverse(parts)
	return strings.Join(parts, "/")
}

// String is for messages: the quoted path as the container sees it.
func (p *Path) String() string { return Quote("/" + p.Text()) }

// Quote quotes the text of a path, and leaves out the middle of a long one.
func Quote(text string) string {
	const keep = 150
	if len(text) > 3*keep {
		return fmt.Sprintf("%q...%q (%d bytes)", text[:keep], text[len(text)-keep:], len(text))
	}
	return fmt.Sprintf("%q", text)
}

// Error says at which entry an operation has failed.
type Error struct {
	Path *Path
	Err  error
}

func (e *Error) Error() string { return e.Path.String() + ": " + e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// Sort orders items so that a directory comes before what is in it, and the entries of one directory come together, by name.
func Sort[T any](items []T, path func(*T) *Path) {
	type directory struct {
		items []int
		below []*Path
	}
	root := &directory{}
	dirs, order := map[*Path]*directory{nil: root}, make([]int, 0, len(items))
	for i := range items {
		p := path(&items[i])
		if p == nil {
			order = append(order, i)
			continue
		}
		for q, child := p.parent, (*Path)(nil); ; q, child = q.parent, q {
			d, known := dirs[q]
			if !known {
				d = &directory{}
				dirs[q] = d
			}
			if child == nil {
				d.items = append(d.items, i)
			} else {
				d.below = append(d.below, child)
			}
			if known {
				break
			}
		}
	}
	for stack := []*Path{nil}; len(stack) > 0; {
		d := dirs[stack[len(stack)-1]]
		slices.SortFunc(d.items, func(a, b int) int { return cmp.Or(cmp.Compare(path(&items[a]).name, path(&items[b]).name), a-b) })
		slices.SortFunc(d.below, func(a, b *Path) int { return cmp.Compare(b.name, a.name) })
		order, stack = append(order, d.items...), append(stack[:len(stack)-1], d.below...)
	}
	unsorted := slices.Clone(items)
	for to, from := range order {
		items[to] = unsorted[from]
	}
}

// SortPaths is [Sort] for paths alone.
func SortPaths(paths []*Path) { Sort(paths, func(p **Path) *Path { return *p }) }

// Shortcuts numbers the directories that [Path.Split] returns, from 1, so that a stream can name each entry by a number and a short text.
type Shortcuts map[*Path]uint32

// Add numbers the directories that p needs, and calls define for each new one, from the top down.
func (s Shortcuts) Add(p *Path, define func(dir *Path) error) error {
	var missing []*Path
	for ; p != nil && p.base != nil && s[p.base] == 0; p = p.base {
		missing = append(missing, p.base)
	}
	for _, dir := range slices.Backward(missing) {
		s[dir] = uint32(len(s) + 1)
		if err := define(dir); err != nil {
			return err
		}
	}
	return nil
}

// Below returns a function that makes paths relative to the directory with that text, and tells whether they are in it or are it.
func Below(dir string) func(p *Path, isDir bool) (out *Path, inside bool) {
	depth := strings.Count(dir, "/") + 1
	dirs := map[*Path]*Path{} // those in it that were seen
	return func(p *Path, isDir bool) (out *Path, inside bool) {
		if dir == "" {
			return p, true
		}
		if _, known := dirs[p.Parent()]; !known && p.Ancestor(depth).Text() != dir {
			return nil, false
		}
		var way []*Path
		for out, inside = dirs[p]; !inside && p.Depth() > depth; out, inside = dirs[p] {
			way, p = append(way, p), p.Parent()
		}
		for i, p := range slices.Backward(way) {
			if out = out.Join(p.Name()); i > 0 || isDir {
				dirs[p] = out
			}
		}
		return out, true
	}
}
