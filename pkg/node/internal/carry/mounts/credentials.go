package mounts

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"strings"
	"syscall"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// systemd keeps each service's credentials in a ramfs, whose content CRIU cannot dump. An empty one is mounted anew. One with files
// is described to CRIU as a tmpfs.

const (
	credentialsDir = "/run/credentials/"
	maxCredentials = 1 << 20 // bytes per service, as in systemd
)

// credentials are a directory and the files in it, with host ids.
type credentials []entry

type entry struct {
	header  tar.Header
	content []byte
}

var errNotCredentials = errors.New("not a small directory of regular files")

// readCredentials reads, by device, each such file system that can be carried.
func readCredentials(n namespace) (map[uint32]credentials, error) {
	all := map[uint32]credentials{}
	for _, m := range n.mounts {
		if m.FSType != "ramfs" || m.Root != "/" || !strings.HasPrefix(m.Mountpoint, credentialsDir) {
			continue
		}
		switch c, err := readDirectory(n.process.Proc("root"), m.Mountpoint[1:]); {
		case err == nil:
			all[device(m)] = c
		case !carry.Gone(err) && !errors.Is(err, errNotCredentials):
			return nil, err
		}
	}
	return all, nil
}

func readDirectory(rootPath, dir string) (c credentials, err error) {
	root, err := os.OpenRoot(rootPath)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	left := int64(maxCredentials)
	for names := []string{"."}; len(names) > 0; names = names[1:] {
		e, more, err := readEntry(root, dir, names[0], left)
		if err != nil {
			return nil, err
		}
		c, names, left = append(c, e), append(names, more...), left-max(e.header.Size, 512)
	}
	return c, nil
}

// readEntry reads a file of at most limit bytes, or for the name "." the directory and the names in it.
func readEntry(root *os.Root, dir, name string, limit int64) (e entry, names []string, err error) {
	f, err := root.OpenFile(dir+"/"+name, os.O_RDONLY|syscall.O_NONBLOCK|syscall.O_NOCTTY, 0)
	if err != nil {
		return e, nil, err
	}
	defer f.Close()
	fi, err := root.Lstat(dir + "/" + name)
	if err != nil {
		return e, nil, err
	}
	st := fi.Sys().(*syscall.Stat_t)
	e.header = tar.Header{Name: name, Mode: int64(st.Mode & 0o7777), Uid: int(st.Uid), Gid: int(st.Gid), ModTime: fi.ModTime()}
	switch {
	case name == ".":
		e.header.Typeflag = tar.TypeDir
		names, err = f.Readdirnames(0)
	case fi.Mode().IsRegular() && fi.Size() <= limit:
		e.content, err = io.ReadAll(io.LimitReader(f, limit))
		e.header.Size = int64(len(e.content))
	default:
		err = errNotCredentials
	}
	return e, names, err
}

// archive returns what CRIU would have written for a tmpfs. It is unpacked in the container's user namespace.
func (c credentials) archive(idBase int) ([]byte, error) {
	var buf bytes.Buffer
	zw, _ := gzip.NewWriterLevel(&buf, gzip.NoCompression)
	tw := tar.NewWriter(zw)
	for _, e := range c {
		e.header.Uid -= idBase
		e.header.Gid -= idBase
		if err := tw.WriteHeader(&e.header); err != nil {
			return nil, err
		}
		if _, err := tw.Write(e.content); err != nil {
			return nil, err
		}
	}
	err := errors.Join(tw.Close(), zw.Close())
	return buf.Bytes(), err
}
