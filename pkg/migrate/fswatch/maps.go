package fswatch

import (
	"bufio"
	"errors"
	"io"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// mapping is a range of addresses. Its file has the device number of the whole file system, which on btrfs is no subvolume's.
type mapping struct {
	start, end uint64
	shared     bool
	file       inode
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

// fileMappings calls f for each mapping of a file. maps is an opened /proc/PID/maps.
func fileMappings(maps int, onlyShared bool, f func(mapping) error) error {
	q := procmapQuery{size: uint64(unsafe.Sizeof(procmapQuery{})), flags: queryFileBacked | queryNext}
	if onlyShared {
		q.flags |= queryShared
	}
	for {
		_, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(maps), procmapQueryIoctl, uintptr(unsafe.Pointer(&q)))
		switch errno {
		case 0:
			if err := f(mapping{q.start, q.end, q.perms&queryShared != 0, inode{unix.Mkdev(q.major, q.minor), q.inode}}); err != nil {
				return err
			}
			q.addr = q.end
		case unix.ENOENT:
			return nil
		case unix.EINTR:
		case unix.ENOTTY:
			return printedMappings(maps, onlyShared, f)
		default:
			return errno
		}
	}
}

// printedMappings is for older kernels.
func printedMappings(maps int, onlyShared bool, f func(mapping) error) error {
	lines := bufio.NewReader(reader(maps))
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
		if err := f(mapping{start, end, field[1][3] == 's', inode{unix.Mkdev(uint32(major), uint32(minor)), ino}}); err != nil {
			return err
		}
	}
}

// reader reads a descriptor.
type reader int

func (r reader) Read(b []byte) (int, error) {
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
