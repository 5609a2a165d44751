package fstree

import (
	"errors"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// ErrMount says that something is mounted on an entry. Its files would be in no copy, and must not be removed with the tree.
var ErrMount = errors.New("something is mounted here on the host; unmount it")

// Gone tells whether err means that a name is not there any more, or is something else by now.
func Gone(err error) bool {
	return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) || errors.Is(err, unix.ESTALE)
}

const dirFlags = unix.O_RDONLY | unix.O_DIRECTORY

// Cursor opens the directories of a tree, at a cost that follows the distance from the last one. It never opens "..", so no rename leads it out
// of the tree. Instead it keeps ancestors open, the fewer the farther up they are.
type Cursor struct {
	held   []heldDir // from the top down
	forked bool      // the first one is its own, too
	mounts bool      // it enters other mounts
}

type heldDir struct {
	path *Path
	fd   int
}

// NewCursor starts at an opened root, which stays the caller's. Close the cursor.
func NewCursor(root int) *Cursor { return &Cursor{held: []heldDir{{nil, root}}} }

// Fork returns a cursor of its own for dir and what is below it.
func (c *Cursor) Fork(dir *Path) (*Cursor, error) {
	fd, err := c.To(dir)
	if err == nil {
		fd, err = OpenBeneath(fd, ".", dirFlags)
	}
	if err != nil {
		return nil, err
	}
	return &Cursor{held: []heldDir{{dir, fd}}, forked: true}, nil
}

// Close closes what the cursor has opened. One from [NewCursor] can be used again.
func (c *Cursor) Close() {
	for len(c.held) > 1 || c.forked && len(c.held) > 0 {
		c.pop()
	}
}

func (c *Cursor) top() heldDir { return c.held[len(c.held)-1] }

func (c *Cursor) pop() {
	unix.Close(c.top().fd)
	c.held = c.held[:len(c.held)-1]
}

// keeps tells whether the ancestor at a level stays open while the cursor is at depth: about two for each power of two.
func keeps(level, depth int) bool { return depth-level <= max(8, 4*(level&-level)) }

// To returns the opened directory dir. The descriptor is the cursor's, and valid until its next move.
func (c *Cursor) To(dir *Path) (int, error) {
	var way []*Path // from dir up to the nearest ancestor that is open
	for p := dir; p != c.top().path; {
		switch {
		case p.Depth() > c.top().path.Depth():
			way, p = append(way, p), p.parent
		case len(c.held) == 1:
			return -1, unix.ESTALE // it is not below the fork
		default:
			c.pop()
		}
	}
	if len(way) == 0 {
		return c.top().fd, nil
	}
	var hop strings.Builder
	for _, p := range slices.Backward(way) {
		hop.WriteString(p.name)
		if !keeps(p.Depth(), dir.Depth()) && hop.Len() < maxPart-MaxName {
			hop.WriteByte('/')
			continue
		}
		fd, err := open(c.top().fd, hop.String(), dirFlags, c.mounts)
		if err != nil {
			return -1, err
		}
		hop.Reset()
		c.thin(dir.Depth())
		c.held = append(c.held, heldDir{p, fd})
	}
	return c.top().fd, nil
}

// thin closes the ancestors that are not kept at depth.
func (c *Cursor) thin(depth int) {
	kept := c.held[:1]
	for _, h := range c.held[1:] {
		if keeps(h.path.Depth(), depth) {
			kept = append(kept, h)
		} else {
			unix.Close(h.fd)
		}
	}
	c.held = kept
}

// Open opens an entry as [OpenBeneath] does. The descriptor is the caller's.
func (c *Cursor) Open(p *Path, flags int) (int, error) {
	dir, err := c.To(p.Parent())
	if err != nil {
		return -1, err
	}
	return open(dir, p.Name(), flags, c.mounts)
}

// OpenBeneath opens a path below a directory. It follows no symbolic link, leaves the access time alone where it may, and does not wait for a FIFO, nor
// longer than 4 s for a lease. At a mount it fails with [ErrMount].
func OpenBeneath(dir int, path string, flags int) (int, error) { return open(dir, path, flags, false) }
