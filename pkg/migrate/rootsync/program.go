package rootsync

import (
	"bytes"
	"errors"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// patchProgram is patch for a file that a twin runs, and that cannot be opened for writing. The sender repeats what it is in doubt about, so
// most such entries change no content. Any other is an error, after which Resume goes on.
func (a *applier) patchProgram(parent int, path *fstree.Path, e *vzpb.TreeEntry) error {
	fd, err := fstree.OpenBeneath(parent, path.Name(), unix.O_RDONLY)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	last := e.Action == vzpb.TreeAction_TREE_ACTION_FINISH
	if err := unix.Fstat(fd, &st); err != nil || a.r.hashes != nil || a.r.lent != nil || last && (e.Size != uint64(st.Size) || e.Mode&unix.S_IFMT != unix.S_IFREG) {
		return errors.Join(err, unix.ETXTBSY)
	}
	buf := make([]byte, 64<<10)
	err = a.eachExtent(e, func(off, size uint64, content []byte) error {
		for done := uint64(0); done < size; done += uint64(len(buf)) {
			here := buf[:min(uint64(len(buf)), size-done)]
			n, err := preadFull(fd, here, int64(off+done))
			switch {
			case err != nil:
				return err
			case content == nil && n == 0:
				return nil
			case content == nil && len(bytes.TrimLeft(here[:n], "\x00")) > 0, content != nil && !bytes.Equal(here[:n], content[done:][:len(here)]):
				return unix.ETXTBSY
			}
		}
		return nil
	})
	if err != nil || !last {
		return err
	}
	f := fstree.File{FD: fd}
	return errors.Join(a.setMeta(f, false, e), f.SetMtime(mtimeOf(e)))
}
