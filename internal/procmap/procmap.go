// Package procmap lists the mappings of files in a process, without having the kernel print all of them where it can.
package procmap

import (
	"bufio"
	"errors"
	"io"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Mapping is a range of addresses. Its file has the device number of the whole file system, which on btrfs is no subvolume's.
type Mapping struct {
	Start, End    uint64
	Shared        bool
	Device, Inode uint64
}

// procmapQuery is struct procmap_query of linux/fs.h (Linux 6.11): it finds one mapping without printing all of them.
type procmapQuery struct {
	size, flags, addr            uint64
	start, end, perms            uint64
	pageSize, offset, inode      uint64
	major, minor, nameLen, idLen uint32
	nameAddr, idAddr             uint64
}

const (
	procmapQueryIoctl = 0xc0686611 // _IOWR('f', 17, struct procmap_query)

	queryShared     = 0x08
	queryNext       = 0x10 // the one that covers the address, or the next
	queryFileBacked = 0x20
)

// Files calls f for each mapping of a file. maps is an opened /proc/PID/maps.
func Files(maps int, onlyShared bool, f func(Mapping) error) error {
	q := procmapQuery{size: uint64(unsafe.Sizeof(procmapQuery{})), flags: queryFileBacked | queryNext}
	if onlyShared {
		q.flags |= queryShared
	}
	for {
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(maps), procmapQueryIoctl, uintptr(unsafe.Pointer(&q)))
		switch errno {
		case 0:
			if err := f(Mapping{q.start, q.end, q.perms&queryShared != 0, unix.Mkdev(q.major, q.minor), q.inode}); err != nil {
				return err
			}
			q.addr = q.end
		case unix.ENOENT:
			return nil
		case unix.EINTR:
		case unix.ENOTTY:
			return Printed(maps, onlyShared, f)
		default:
			return errno
		}
	}
}

// Printed is for older kernels.
func Printed(maps int, onlyShared bool, f func(Mapping) error) error {
	lines := bufio.NewReader(Reader(maps))
	any := false
	for {
		line, err := lines.ReadString('\n')
		if line == "" {
			if !any {
				return unix.ESRCH // no memory: it has ended
			}
			return nil
		}
		if err != nil {
			return err
		}
		any = true
		// START-END PERMS OFFSET MAJOR:MINOR INODE PATH
		field := strings.Fields(line)
		if len(field) < 5 || len(field[1]) != 4 || onlyShared && field[1][3] != 's' || field[4] == "0" {
			continue
		}
		from, to, _ := strings.Cut(field[0], "-")
		start, err1 := strconv.ParseUint(from, 16, 64)
		end, err2 := strconv.ParseUint(to, 16, 64)
		high, low, _ := strings.Cut(field[3], ":")
		major, err3 := strconv.ParseUint(high, 16, 32)
		minor, err4 := strconv.ParseUint(low, 16, 32)
		ino, err5 := strconv.ParseUint(field[4], 10, 64)
		if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
			return err
		}
		if err := f(Mapping{start, end, field[1][3] == 's', unix.Mkdev(uint32(major), uint32(minor)), ino}); err != nil {
			return err
		}
	}
}

// Link is the name of its file in /proc/PID/map_files.
func (m Mapping) Link() string {
	return strconv.FormatUint(m.Start, 16) + "-" + strconv.FormatUint(m.End, 16)
}

// Reader reads a descriptor.
type Reader int

func (r Reader) Read(b []byte) (int, error) {
	for {
		switch n, err := unix.Read(int(r), b); {
		case err == unix.EINTR:
		case err != nil:
			return 0, err
		case n == 0:
			return 0, io.EOF
		default:
			return n, nil
		}
	}
}
