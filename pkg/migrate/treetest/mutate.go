package treetest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"
)

// Source makes the choices. *rand.Rand of math/rand/v2 is one.
type Source interface {
	// IntN returns a number from 0 to n-1.
	IntN(n int) int
}

// Draw lets rapid choose.
func Draw(t *rapid.T) Source { return drawn{t} }

type drawn struct{ t *rapid.T }

func (d drawn) IntN(n int) int { return rapid.IntRange(0, n-1).Draw(d.t, "choice") }

// Mutator changes trees step by step. It never leaves them, whatever other processes do there meanwhile. Without root's rights
// it leaves out what needs them: other owners, device nodes, privileged attributes.
type Mutator struct {
	r     Source
	roots []int
	user  bool
	steps []step
	held  []int    // files kept open for writing
	maps  [][]byte // and those mapped
}

type step struct {
	weight int
	do     func(m *Mutator, dir int, name string) error
}

// NewMutator opens the trees at roots. With several on one file system it also moves and links files from one to the other. Close it.
func NewMutator(r Source, roots ...string) (*Mutator, error) {
	m := &Mutator{r: r, user: os.Geteuid() != 0, steps: steps}
	for _, root := range roots {
		fd, err := unix.Open(root, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
		if err != nil {
			return nil, errors.Join(&os.PathError{Op: "open", Path: root, Err: err}, m.Close())
		}
		m.roots = append(m.roots, fd)
	}
	return m, nil
}

// HoldFiles lets the mutator keep files open and mapped, too, and write to them later: changes of which there may be no event.
func (m *Mutator) HoldFiles() { m.steps = slices.Concat(steps, holdSteps) }

// Close closes the tree and what is still open in it.
func (m *Mutator) Close() error {
	for len(m.held) > 0 {
		m.release()
	}
	for len(m.maps) > 0 {
		m.unmap()
	}
	var errs []error
	for _, fd := range m.roots {
		errs = append(errs, unix.Close(fd))
	}
	return errors.Join(errs...)
}

// Step does one change, or none if what was chosen is not possible there.
func (m *Mutator) Step() error {
	total := 0
	for _, s := range m.steps {
		total += s.weight
	}
	n := m.r.IntN(total)
	i := 0
	for n >= m.steps[i].weight {
		n -= m.steps[i].weight
		i++
	}
	dir, err := m.directory()
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	name := m.name()
	if have := names(dir); len(have) > 0 && m.r.IntN(4) > 0 {
		name = have[m.r.IntN(len(have))]
	}
	if err := m.steps[i].do(m, dir, name); err != nil && !normal(err) {
		return fmt.Errorf("step %d on %q: %w", i, name, err)
	}
	return nil
}

// normal errors come from what is there already, or from another process that was faster.
func normal(err error) bool {
	return slices.ContainsFunc([]error{
		unix.ENOENT, unix.EEXIST, unix.ENOTDIR, unix.EISDIR, unix.ENOTEMPTY, unix.ELOOP, unix.ESTALE, unix.EINVAL, unix.EBUSY, unix.ENXIO,
		unix.EPERM, unix.EACCES, unix.ENODATA, unix.EOPNOTSUPP, unix.EMLINK, unix.ENOSPC, unix.EDQUOT, unix.EFBIG, unix.EXDEV,
	}, func(e error) bool { return errors.Is(err, e) })
}

// Grow does n steps on the tree at root.
func Grow(r Source, root string, n int) error {
	m, err := NewMutator(r, root)
	if err != nil {
		return err
	}
	defer m.Close()
	for range n {
		if err := m.Step(); err != nil {
			return err
		}
	}
	return nil
}

// Run does steps until ctx ends.
func Run(ctx context.Context, r Source, root string) error {
	m, err := NewMutator(r, root)
	if err != nil {
		return err
	}
	defer m.Close()
	for ctx.Err() == nil {
		if err := m.Step(); err != nil {
			return err
		}
	}
	return nil
}

// oddNames are few, so that names are used again, and such as have broken something somewhere.
var oddNames = []string{
	"a", "b", "c", "d", "etc", "new\nline", "\xff\xfe", " blank ", "-rf", "*", "ü", "x (deleted)", ".hidden", "%s%n", `back\slash`, "tab\t",
	strings.Repeat("n", 255),
}

func (m *Mutator) name() string { return oddNames[m.r.IntN(len(oddNames))] }

const maxDepth = 4

// directory opens one of the tree's.
func (m *Mutator) directory() (int, error) {
	fd, err := unix.Openat(m.roots[m.r.IntN(len(m.roots))], ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	for range maxDepth {
		var subs []int
		for _, name := range names(fd) {
			if sub, err := unix.Openat(fd, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0); err == nil {
				subs = append(subs, sub)
			}
		}
		i := m.r.IntN(len(subs) + 1)
		for j, sub := range subs {
			if j != i {
				unix.Close(sub)
			}
		}
		if i == len(subs) {
			break
		}
		unix.Close(fd)
		fd = subs[i]
	}
	return fd, nil
}

// names lists an opened directory, in order.
func names(dir int) []string {
	fd, err := unix.Openat(dir, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	f := os.NewFile(uintptr(fd), ".")
	defer f.Close()
	all, _ := f.Readdirnames(-1) // a directory that was removed meanwhile has none
	slices.Sort(all)
	return all
}
