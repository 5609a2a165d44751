package checkpoint

import (
	"archive/tar"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guest"
	"github.com/vzcluster/vzcluster/pkg/node/internal/prepared"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// tmpfsImage is, among CRIU's images, a tar that says where the content of the large files is that lie in a tmpfs which the container mounted itself: it was
// copied while the container ran. CRIU packs such a tmpfs with a hole in the place of each.
const tmpfsImage = "vz-tmpfs.tar"

// rootOf opens the root of a process. Nothing outside of it can be reached by that.
func rootOf(pid int) (*os.Root, error) { return os.OpenRoot(fmt.Sprintf("/proc/%d/root", pid)) }

// mountRecord is in the header of such a file: the beginning of its name that is the mount point.
const mountRecord = "VZCLUSTER.mount"

// ownTmpfs finds the tmpfs mounts that a container has made itself.
type ownTmpfs struct {
	devices  string // the agent's directory for it, whose tmpfs is none of them
	readOnly bool   // such ones count: the target fills files before CRIU makes them read-only
}

// list returns them by device.
func (o ownTmpfs) list(pid int) map[uint64]*mountinfo.Info {
	var agents unix.Stat_t
	if err := unix.Stat(o.devices, &agents); err != nil {
		return nil
	}
	mounts := map[uint64]*mountinfo.Info{}
	all, _ := sys.Mounts(pid)
	for _, m := range all {
		dev, fillable := unix.Mkdev(uint32(m.Major), uint32(m.Minor)), o.readOnly || strings.HasPrefix(m.Options, "rw") && strings.HasPrefix(m.VFSOptions, "rw")
		if m.FSType == "tmpfs" && m.Root == "/" && m.Mountpoint != "/" && dev != agents.Dev && fillable {
			mounts[dev] = m
		}
	}
	return mounts
}

// homes is for [memcopy.Copier].
func (o ownTmpfs) homes(pid int) map[uint32]memory.Segment {
	all := map[uint32]memory.Segment{}
	if agents := new(unix.Stat_t); unix.Stat(o.devices, agents) == nil {
		all[unix.Minor(agents.Dev)] = memory.Segment{Kind: memory.DeviceFile}
	}
	for dev, m := range o.list(pid) {
		all[unix.Minor(dev)] = memory.Segment{Kind: memory.OtherSegment}
		if prepared.CanMake(m.Source, m.VFSOptions) {
			all[unix.Minor(dev)] = memory.Segment{Kind: memory.TmpfsFile, Source: m.Source, Options: m.VFSOptions}
		}
	}
	return all
}

// each opens their mount points, which are relative to the container's root.
func (o ownTmpfs) each(pid int, visit func(mount string, top int)) error {
	root, err := rootOf(pid)
	if err != nil {
		return err
	}
	defer root.Close()
	for dev, m := range o.list(pid) {
		tree := strings.TrimPrefix(m.Mountpoint, "/")
		top, err := root.OpenFile(tree, unix.O_PATH|unix.O_DIRECTORY, 0)
		if err != nil {
			continue // it is covered
		}
		var st unix.Stat_t
		if fd := int(top.Fd()); unix.Fstat(fd, &st) == nil && st.Dev == dev {
			visit(tree, fd)
		}
		top.Close()
	}
	return nil
}

// eachLarge visits their large files. path is relative to mount.
func (o ownTmpfs) eachLarge(pid int, visit func(mount, path string, f *os.File, st *unix.Stat_t)) error {
	return o.each(pid, func(mount string, top int) {
		eachLarge(carry.OwnPath(top), func(p string, f *os.File, st *unix.Stat_t) { visit(mount, p, f, st) })
	})
}

// large opens them in copies of the mounts, so that the container can still unmount its own.
func (o ownTmpfs) large(pid int) (files []*os.File) {
	_ = o.each(pid, func(_ string, top int) { // it has ended
		if fs := new(unix.Statfs_t); unix.Fstatfs(top, fs) == nil && fs.Blocks > 0 && (fs.Blocks-fs.Bfree)*uint64(fs.Bsize) < largeFile {
			return // a copy takes milliseconds
		}
		if clone, err := guest.WritableClone(pid, top); err == nil { // there is none of an unbindable one
			defer unix.Close(clone)
			top = clone
		}
		files = openLarge(files, carry.OwnPath(top))
	})
	return files
}

// pack writes the image, if there is anything to say, and returns the files that it is about. The container is frozen.
func (o ownTmpfs) pack(image string, pid int, beforehand copiedFiles) (files []criu.File, err error) {
	var packed strings.Builder
	tw := tar.NewWriter(&packed)
	gone := o.eachLarge(pid, func(mount, p string, f *os.File, st *unix.Stat_t) {
		defer f.Close()
		file := criu.File{Dev: st.Dev, Inode: st.Ino}
		segment, pages, ok := beforehand(st.Dev, st.Ino)
		if !ok || slices.Contains(files, file) || len(files) == criu.MaxHiddenFiles || err != nil || isProgram(f) {
			return
		}
		files = append(files, file)
		h := &tar.Header{Name: mount + "/" + p, Typeflag: tar.TypeReg, Size: st.Size, Format: tar.FormatPAX, PAXRecords: map[string]string{mountRecord: mount}}
		err = packReference(tw, h, segment, pages)
	})
	if gone != nil {
		return nil, gone
	}
	if len(files) == 0 {
		return nil, nil
	}
	if err = errors.Join(err, tw.Close()); err == nil {
		err = os.WriteFile(image, []byte(packed.String()), 0o600)
	}
	if err != nil {
		return nil, fmt.Errorf("pack tmpfs: %w", err)
	}
	return files, nil
}

// isProgram tells whether a file is an ELF: CRIU compares what such a file begins with before it opens it again.
func isProgram(f *os.File) bool {
	var magic [4]byte
	_, err := f.ReadAt(magic[:], 0)
	return err == nil && string(magic[:]) == "\x7fELF"
}
