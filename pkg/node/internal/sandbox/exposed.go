package sandbox

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/internal/hostpath"
)

// A guest sees the host's mount points in its bind mount as plain directories, and the kernel lets it rename them. The host's mount goes
// along, perhaps to where another container's bind mount leads. So until the next boot the host remembers where each such mount was.

func (h *Host) exposedFile(m *mountinfo.Info) string {
	name := sha256.Sum256(fmt.Appendln(nil, m.ID, m.Major, m.Minor, m.Root, m.Source))
	return filepath.Join(h.cfg.RunDir, "exposed-mounts", fmt.Sprintf("%.8x", name))
}

// admitSource refuses a directory on a mount that was moved. If a guest is to write there, it notes the mounts below it.
func (h *Host) admitSource(source hostpath.Dir, writable bool) error {
	var st unix.Statx_t
	if err := unix.Statx(int(source.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_MNT_ID, &st); err != nil {
		return os.NewSyscallError("statx", err)
	}
	path, err := os.Readlink(filepath.Clean(source.Path()))
	if err != nil {
		return err
	}
	mounts, err := mountinfo.GetMounts(nil)
	for _, m := range mounts {
		own := uint64(m.ID) == st.Mnt_id
		if outside, _ := mountinfo.PrefixFilter(path)(m); !own && (outside || !writable || m.Mountpoint == path) {
			continue
		}
		file := h.exposedFile(m)
		switch was, missing := os.ReadFile(file); {
		case own && missing == nil && string(was) != m.Mountpoint:
			return fmt.Errorf("its file system was mounted on %q, and a container may have moved it; move it back, or if that is right, remove %s on the node", was, file)
		case !own && missing != nil:
			err = errors.Join(err, os.MkdirAll(filepath.Dir(file), 0o700), os.WriteFile(file, []byte(m.Mountpoint), 0o600))
		}
	}
	return err
}
