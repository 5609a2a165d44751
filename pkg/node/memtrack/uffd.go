package memtrack

import (
	"errors"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
)

// errAnew: the userfaultfd is of no use any more. Its address space is gone, since the process has executed another program; or a mapping has changed while it was
// registered, and may have old marks, which count for nothing without the userfaultfd.
var errAnew = errors.New("the process has to open another userfaultfd")

// register puts a mapping under the userfaultfd, with none of its pages protected. Again is harmless.
//
// The kernel takes a mapping from its userfaultfd when memory that was moved becomes one with it, and leaves the marks of protected pages: as long as they are
// there, nobody protects these pages again, and nobody would hear of what is written to them.
func register(fd int, m mapping) error {
	err := uffd.FD(fd).Register(m.start, m.end, uffd.WriteProtected)
	if errors.Is(err, unix.ESRCH) || errors.Is(err, unix.ENOMEM) {
		return errAnew
	}
	if err != nil {
		return err
	}
	if uffd.FD(fd).Unprotect(m.start, m.end) != nil {
		return errAnew
	}
	return nil
}
