package rootsync

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// parking keeps files that lost their name until they get another one, in a directory of the root that is gone at the end of the round.
type parking struct {
	root int
	name string
	fd   int
}

// parking calls f with the round's parking, one caller at a time.
func (r *Receiver) parking(f func(*parking) error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.park == nil {
		var id [16]byte // no name that a stream could know, or that is taken
		if _, err := rand.Read(id[:]); err != nil {
			return err
		}
		p := &parking{root: r.root, name: ".parked-" + hex.EncodeToString(id[:])}
		if err := r.undo.making(p.root, (*fstree.Path)(nil).Join(p.name)); err != nil {
			return err
		}
		if err := r.aside(creation{p.root, p.name, func() error { return unix.Mkdirat(p.root, p.name, 0o700) }, nil}); err != nil {
			return err
		}
		var err error
		if p.fd, err = fstree.OpenBeneath(p.root, p.name, unix.O_RDONLY|unix.O_DIRECTORY); err != nil {
			return err
		}
		r.park = p
		r.touched[nil] = struct{}{}
	}
	return f(r.park)
}

func (p *parking) take(parent int, name string, number uint32) error {
	var st unix.Stat_t
	if err := unix.Fstatat(parent, name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return err
	}
	if st.Mode&unix.S_IFMT != unix.S_IFREG {
		return errors.New("only regular files are kept for another name")
	}
	return renameToNew(parent, name, p.fd, strconv.FormatUint(uint64(number), 10))
}

func (p *parking) give(parent int, name string, number uint32) error {
	err := renameToNew(p.fd, strconv.FormatUint(uint64(number), 10), parent, name)
	if err != nil {
		return fmt.Errorf("file that was kept as %d: %w", number, err)
	}
	return nil
}

// renameToNew does without RENAME_NOREPLACE, which NFS and CephFS refuse.
func renameToNew(fromDir int, from string, toDir int, to string) error {
	if statAt(toDir, to)(new(unix.Stat_t)) == nil {
		return unix.EEXIST
	}
	return fstree.IntoDir(toDir, func() error { return unix.Renameat(fromDir, from, toDir, to) })
}

// close removes what nobody asked for. nil has nothing.
func (p *parking) close() error {
	if p == nil {
		return nil
	}
	unix.Close(p.fd)
	if err := fstree.RemoveAt(p.root, p.name); err != nil {
		return fmt.Errorf("remove parked files: %w", err)
	}
	return nil
}
