package fanotify

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// An event as fanotify(7) defines it: metadata, then information records, each with a header.
const (
	metadataLen   = 24
	infoHeaderLen = 4
	fsidLen       = 8
	handleHeader  = 8 // length and type of a file handle
)

var errEvent = errors.New("the kernel's event is malformed")

// Event is one or more changes of one subject by one process.
type Event struct {
	Mask uint64
	Own  bool   // this process has caused it
	Info []byte // for [Parse]; valid until the next event
}

var self = uint32(os.Getpid())

// events splits what one read returned and calls f with each.
func events(buf []byte, f func(Event)) error {
	for len(buf) > 0 {
		if len(buf) < metadataLen {
			return errEvent
		}
		size := int(binary.NativeEndian.Uint32(buf))
		version := buf[4]
		meta := int(binary.NativeEndian.Uint16(buf[6:]))
		if version != unix.FANOTIFY_METADATA_VERSION {
			return fmt.Errorf("%w: version %d", errEvent, version)
		}
		if size > len(buf) || meta < metadataLen || meta > size {
			return errEvent
		}
		f(Event{binary.NativeEndian.Uint64(buf[8:]), binary.NativeEndian.Uint32(buf[20:]) == self, buf[meta:size]})
		buf = buf[size:]
	}
	return nil
}

// Handle is a struct file_handle without its length: type and bytes. The empty one is none.
type Handle string

// Open opens the file, with the error ESTALE if it does not exist any more.
func (h Handle) Open(mount int) (int, error) {
	kind := int32(binary.NativeEndian.Uint32([]byte(h[:4])))
	for try := 0; ; try++ {
		fd, err := unix.OpenByHandleAt(mount, unix.NewFileHandle(kind, []byte(h[4:])), unix.O_PATH|unix.O_CLOEXEC)
		switch {
		case err == unix.EINTR, err == unix.ENOMEM && try < 3:
		case err == unix.ENOMEM && memory():
			// The kernel says this, too, while it makes a new file with the inode number of this one, which is gone then.
			return -1, unix.ESTALE
		default:
			return fd, err
		}
	}
}

// Inode is the file's number, if the handle is of a type that tells: those of ext4, xfs and btrfs begin with it.
func (h Handle) Inode() (ino uint64, ok bool) {
	const ino32, ino64, btrfs = 0x1, 0x81, 0x4d // enum fid_type of linux/exportfs.h
	b := []byte(h)
	switch kind := binary.NativeEndian.Uint32(b); {
	case kind == ino32 && len(b) == 12: // ZFS gives this type to a longer one of its own
		return uint64(binary.NativeEndian.Uint32(b[4:])), true
	case (kind == ino64 || kind == btrfs) && len(b) >= 12:
		return binary.NativeEndian.Uint64(b[4:]), true
	}
	return 0, false
}

// memory tells whether the kernel has enough to open a file.
func memory() bool {
	fd, err := unix.MemfdCreate("", unix.MFD_CLOEXEC)
	if err == nil {
		unix.Close(fd)
	}
	return err == nil
}

// Subject is what an event is about: Name in the directory Dir, and the file itself. A change of a directory itself has name "." and no
// file; a change of a file's link count has no directory.
type Subject struct {
	Dir  Handle
	Name string
	File Handle
}

// Parse reads an event's information records.
func Parse(info []byte) (Subject, error) {
	var s Subject
	for len(info) > 0 {
		if len(info) < infoHeaderLen {
			return s, errEvent
		}
		kind, size := info[0], int(binary.NativeEndian.Uint16(info[2:]))
		if size < infoHeaderLen || size > len(info) {
			return s, errEvent
		}
		body := info[infoHeaderLen:size]
		info = info[size:]
		if kind != unix.FAN_EVENT_INFO_TYPE_FID && kind != unix.FAN_EVENT_INFO_TYPE_DFID_NAME && kind != unix.FAN_EVENT_INFO_TYPE_DFID {
			continue
		}
		if len(body) < fsidLen+handleHeader {
			return s, errEvent
		}
		body = body[fsidLen:]
		end := handleHeader + int64(binary.NativeEndian.Uint32(body))
		if end > int64(len(body)) {
			return s, errEvent
		}
		h := Handle(body[4:end])
		if kind == unix.FAN_EVENT_INFO_TYPE_FID {
			s.File = h
			continue
		}
		s.Dir, s.Name = h, "."
		if kind == unix.FAN_EVENT_INFO_TYPE_DFID_NAME {
			name, _, ok := bytes.Cut(body[end:], []byte{0})
			if !ok || len(name) == 0 || bytes.IndexByte(name, '/') >= 0 {
				return s, errEvent
			}
			s.Name = string(name)
		}
	}
	if s.Dir == "" && s.File == "" {
		return s, errEvent
	}
	return s, nil
}
