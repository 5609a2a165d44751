package copies

import (
	"fmt"
	"os"
	"strings"

	"github.com/moby/sys/mountinfo"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Retire takes the root of a copy out of its place, which is the moment from which on the copy no longer counts. Nothing may run in it.
func (s *Store) Retire(ctid string, epoch cluster.Epoch) (string, error) {
	to := s.RetiredDir(ctid, epoch)
	if err := s.Storage.Remove(to); err != nil {
		return "", err
	}
	if err := sys.RenameDurably(s.RootDir(ctid), to); err != nil {
		return "", fmt.Errorf("retire %s: %w", ctid, err)
	}
	return to, nil
}

// CheckUnmounted keeps a copy whole while the host has something mounted in it, which its removal would stop at.
func (s *Store) CheckUnmounted(c cluster.Container) error {
	for _, v := range s.Volumes(c) {
		if v.Shared() {
			continue // only the link goes
		}
		dir, err := os.Readlink(v.Path)
		if err != nil {
			dir = v.Path
		}
		mounts, err := mountinfo.GetMounts(mountinfo.PrefixFilter(dir))
		for _, m := range mounts {
			if path, below := strings.CutPrefix(m.Mountpoint, dir+"/"); below {
				err = fmt.Errorf("%s: %w", fstree.Quote("/"+path), fstree.ErrMount)
			}
		}
		if err != nil {
			return v.Named(err)
		}
	}
	return nil
}
