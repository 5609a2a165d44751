package prepared

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/mounts"
)

// trees are the container's mount namespaces, as far as they were made from a preview.
type trees struct {
	namespaces []*tree
	relied     []*mounts.Mount   // entries of the preview from which something was made
	tmpfs      map[uint32]*tmpfs // that are mounted in them
	dirs       []madeDir         // parents first
}

type tree struct {
	ns    *os.File
	ids   []uint32 // of its mounts at the source, the root first
	info  *os.File // its mountinfo
	built []byte   // which read this in the end
}

// madeDir is a directory that a mount needs in a tmpfs. The archive of that has it too.
type madeDir struct {
	in   *tmpfs
	path string
}

func (t *tree) read() ([]byte, error) {
	return io.ReadAll(io.NewSectionReader(t.info, 0, math.MaxInt64))
}

// Mounts counts those that CRIU will be given. s may be nil.
func (s *Set) Mounts() (n int) {
	if s != nil && s.trees != nil {
		for _, t := range s.trees.namespaces {
			n += len(t.ids)
		}
	}
	return n
}

// CheckMounts compares what [Set.MakeMounts] has made with the frozen container's tables, when the files are final. After any difference it removes all
// of it, and says why. s may be nil.
func (s *Set) CheckMounts(images string) (dropped, err error) {
	if s == nil || s.trees == nil {
		return nil, nil
	}
	final, err := mounts.ReadTables(images)
	if err != nil {
		return nil, err
	}
	if dropped = s.compare(final); dropped != nil {
		err = s.dropTrees()
	}
	return dropped, err
}

func (s *Set) compare(final []mounts.Table) error {
	now, exposed := map[uint32]mounts.Mount{}, map[uint32]bool{}
	for _, t := range final {
		for _, m := range t {
			now[m.ID] = m
		}
		for _, m := range t.Exposed() {
			exposed[m.ID] = true
		}
	}
	for _, m := range s.trees.relied {
		if is := now[m.ID]; is.Placement != m.Placement || m.Directory && !exposed[m.ID] || m.Type != "" && !sameFileSystem(*m, is, s.idBase) {
			return fmt.Errorf("the mount at %q has changed", m.Point)
		}
	}
	for device, m := range s.trees.tmpfs {
		if s.mounts[device] != m {
			return errors.New("a tmpfs has changed")
		}
	}
	// The kernel shows a path that was renamed or deleted as such, and removes the mounts on a deleted one.
	for _, t := range s.trees.namespaces {
		if text, err := t.read(); err != nil || !bytes.Equal(text, t.built) {
			return errors.Join(errors.New("a directory of a mount was replaced"), err)
		}
	}
	return nil
}

func sameFileSystem(preview, image mounts.Mount, idBase uint32) bool {
	a, err1 := parseOptions(preview.Options, 0)
	b, err2 := parseOptions(image.Options, int64(idBase))
	return err1 == nil && err2 == nil && maps.Equal(a, b) && readOnly(preview) == readOnly(image) && preview.Type == image.Type && preview.Source == image.Source
}

// dropTrees leaves each tmpfs as it was without them.
func (s *Set) dropTrees() (err error) {
	dirs := s.trees.dirs
	s.trees.close()
	s.trees = nil
	for _, d := range slices.Backward(dirs) {
		if fd := int(d.in.root.Fd()); fd >= 0 { // else it is dropped too
			err = errors.Join(err, os.NewSyscallError("rmdir", unix.Unlinkat(fd, d.path, unix.AT_REMOVEDIR)))
		}
	}
	return err
}

// close waits until the namespaces that CRIU has not adopted are gone: they keep the container's volumes busy. t may be nil.
func (t *trees) close() {
	if t == nil {
		return
	}
	for _, n := range t.namespaces {
		n.info.Close()
		n.ns.Close()
	}
}

// answer is for criu/vz/prepared-mounts.c. t may be nil.
func (t *trees) answer() (data, rights []byte) {
	ids := []uint32{0}
	if t != nil {
		var fds []int
		for _, n := range t.namespaces {
			ids, fds = append(ids, n.ids...), append(fds, int(n.ns.Fd()))
		}
		ids[0], rights = uint32(len(ids)-1), unix.UnixRights(fds...)
	}
	data, _ = binary.Append(nil, binary.NativeEndian, ids) // their size is fixed
	return data, rights
}
