package rootfs

import (
	"archive/tar"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// WriteDir writes a directory as a tar archive.
func WriteDir(w io.Writer, dir string) error {
	return writeTar(w, dirWalker(dir, ""))
}

// dirWalker reads a directory as tar would. It leaves out sockets, the directory skip, and what is mounted on a root's proc, sys, dev and run.
func dirWalker(dir, skip string) walker {
	return func(visit visitor) error {
		dir, err := filepath.EvalSymlinks(dir)
		if err != nil {
			return err
		}
		skipped, _ := os.Stat(skip)
		linked := map[[2]uint64]string{}
		var device uint64
		return filepath.Walk(dir, func(file string, info fs.FileInfo, err error) error {
			switch {
			case err != nil || info.Mode()&fs.ModeSocket != 0:
				return err
			case os.SameFile(info, skipped):
				return fs.SkipDir
			}
			h, err := fileHeader(dir, file, info)
			if err != nil {
				return err
			}
			st := info.Sys().(*syscall.Stat_t)
			id := [2]uint64{uint64(st.Dev), st.Ino}
			if h.Name == "." {
				device = id[0]
			}
			if first, ok := linked[id]; ok {
				h.Typeflag, h.Linkname, h.Size = tar.TypeLink, first, 0
			} else if h.Typeflag == tar.TypeReg && st.Nlink > 1 {
				linked[id] = h.Name
			}
			if err := visitFile(file, h, visit); err != nil {
				return err
			}
			if info.IsDir() && id[0] != device && (h.Name == "proc" || h.Name == "sys" || h.Name == "dev" || h.Name == "run") {
				return fs.SkipDir
			}
			return nil
		})
	}
}

func fileHeader(dir, file string, info fs.FileInfo) (*tar.Header, error) {
	target, _ := os.Readlink(file) // empty for anything but a link
	h, err := tar.FileInfoHeader(info, target)
	if err != nil {
		return nil, err
	}
	if h.Name, err = filepath.Rel(dir, file); err != nil {
		return nil, err
	}
	h.Uname, h.Gname, h.PAXRecords = "", "", map[string]string{}
	size, _ := unix.Llistxattr(file, nil) // not every file system has attributes
	if size <= 0 {
		return h, nil
	}
	const maxXattr = 64 << 10
	buf := make([]byte, maxXattr)
	if size, err = unix.Llistxattr(file, buf); err != nil {
		return nil, &fs.PathError{Op: "list attributes of", Path: file, Err: err}
	}
	for name := range strings.SplitSeq(strings.TrimSuffix(string(buf[:size]), "\x00"), "\x00") {
		n, err := unix.Lgetxattr(file, name, buf)
		if err != nil {
			return nil, &fs.PathError{Op: "read attribute " + name + " of", Path: file, Err: err}
		}
		h.PAXRecords[paxXattr+name] = string(buf[:n])
	}
	return h, nil
}

func visitFile(file string, h *tar.Header, visit visitor) error {
	if h.Typeflag != tar.TypeReg {
		return visit(h, strings.NewReader(""))
	}
	f, err := os.OpenFile(file, os.O_RDONLY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	return visit(h, f)
}
