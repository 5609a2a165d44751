package blockwatch

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"regexp"
	"strconv"

	"golang.org/x/sys/unix"
)

// minorBits is of the kernel's own dev_t.
const minorBits = 20

// request is one that a device has completed.
type request struct {
	dev             uint64
	sector, sectors uint64
	discard         bool
}

// format says where a sample of the tracepoint has its fields.
type format struct {
	id                        int
	dev, sector, sectors, ops int
}

// readFormat looks into tracefs through a mount that is attached nowhere.
func readFormat() (format, error) {
	fs, err := unix.Fsopen("tracefs", unix.FSOPEN_CLOEXEC)
	if err != nil {
		return format{}, fmt.Errorf("tracefs: %w", err)
	}
	defer unix.Close(fs)
	if err := unix.FsconfigCreate(fs); err != nil {
		return format{}, fmt.Errorf("tracefs: %w", err)
	}
	mount, err := unix.Fsmount(fs, unix.FSMOUNT_CLOEXEC, unix.MOUNT_ATTR_RDONLY)
	if err != nil {
		return format{}, fmt.Errorf("tracefs: %w", err)
	}
	defer unix.Close(mount)
	text, err := os.ReadFile(fmt.Sprintf("/proc/self/fd/%d/events/block/block_rq_complete/format", mount))
	if err != nil {
		return format{}, err
	}
	return parseFormat(string(text))
}

func parseFormat(text string) (f format, err error) {
	number := func(pattern string) int {
		m := regexp.MustCompile(pattern).FindStringSubmatch(text)
		if m == nil {
			err = fmt.Errorf("this kernel's block_rq_complete lacks %q", pattern)
			return 0
		}
		n, _ := strconv.Atoi(m[1]) // a few digits
		return n
	}
	field := func(name, size string) int { return number(" " + name + `;\s+offset:(\d{1,4});\s+size:` + size + ";") }
	f = format{number(`ID: (\d{1,9})\n`), field("dev", "4"), field("sector", "8"), field("nr_sector", "4"), field(`rwbs\[\w+\]`, `\d+`)}
	return f, err
}

func (f format) decode(raw []byte) (r request, ok bool) {
	if len(raw) < max(f.dev+4, f.sector+8, f.sectors+4, f.ops) {
		return r, false
	}
	dev := binary.NativeEndian.Uint32(raw[f.dev:])
	ops, _, _ := bytes.Cut(raw[f.ops:], []byte{0})
	return request{
		dev:    unix.Mkdev(dev>>minorBits, dev&(1<<minorBits-1)),
		sector: binary.NativeEndian.Uint64(raw[f.sector:]), sectors: uint64(binary.NativeEndian.Uint32(raw[f.sectors:])),
		discard: bytes.ContainsRune(ops, 'D'),
	}, true
}
