// Package blockwatch tells which parts of a file on an ext4 image have not changed, without reading them.
//
// The kernel reports that a file was written, but not where. Below the file system it does: every request that a loop device completes passes a
// tracepoint. Once a file's dirty pages are written back, a range has its old content if it lies in the same sectors as before and nothing was
// written to those. That holds however a program writes. Whenever a request may have been missed, nothing counts as unchanged.
package blockwatch

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	loopMajor  = 7
	sectorSize = 512
	chunkSize  = 64 << 10 // of the device: writes are noted no more exactly
	groupSize  = 1024     // chunks
)

// Range is the bytes of a file from From up to To.
type Range struct{ From, To int64 }

// Mark is the state of a file when it was asked about.
type Mark struct {
	clock   uint32
	extents []extent
}

// Device follows the writes to one image.
type Device struct {
	dev uint64

	// Guarded by the tracer's mutex.
	clock   uint32 // goes up with each mark
	lost    uint32 // marks before it prove nothing
	groups  map[int64]*group
	sectors uint64 // that the device has written, by the requests that were seen
}

// group has the clock of the last write to each of its chunks.
type group struct {
	latest uint32
	chunks [groupSize]uint32
}

// Watch begins to follow the image that an opened file is on. Close the device.
func Watch(fd int) (*Device, error) {
	var st unix.Stat_t
	var fs unix.Statfs_t
	if err := errors.Join(unix.Fstat(fd, &st), unix.Fstatfs(fd, &fs)); err != nil {
		return nil, err
	}
	d := &Device{dev: st.Dev, clock: 1, groups: map[int64]*group{}}
	if _, err := os.Stat(d.sysfs("loop")); err != nil || fs.Type != unix.EXT4_SUPER_MAGIC {
		return nil, errors.New("it is no ext4 image")
	}
	if err := shared.add(d); err != nil {
		return nil, fmt.Errorf("trace the writes to an image: %w", err)
	}
	return d, nil
}

// Close may be called on nil.
func (d *Device) Close() {
	if d != nil {
		shared.remove(d)
	}
}

func (d *Device) sysfs(name string) string {
	return fmt.Sprintf("/sys/dev/block/%d:%d/%s", unix.Major(d.dev), unix.Minor(d.dev), name)
}

// accounted is the kernel's own count of written sectors: Documentation/block/stat.rst. A request is traced before it is counted.
func (d *Device) accounted() (uint64, error) {
	b, err := os.ReadFile(d.sysfs("stat"))
	if fields := strings.Fields(string(b)); len(fields) > 6 {
		return strconv.ParseUint(fields[6], 10, 64)
	}
	return 0, errors.Join(errors.New("the device has no statistics"), err)
}

func (d *Device) note(r request) {
	if !r.discard {
		d.sectors += r.sectors
	}
	for c := int64(r.sector * sectorSize / chunkSize); c*chunkSize < int64(r.sector+r.sectors)*sectorSize; c++ {
		g := d.groups[c/groupSize]
		if g == nil {
			g = &group{}
			d.groups[c/groupSize] = g
		}
		g.latest, g.chunks[c%groupSize] = d.clock, d.clock
	}
}

// Unchanged writes a file back, and lists in order the ranges of its first size bytes that have data and are as they were at a mark, which may
// be nil. What is written from the start of the call on counts against the new mark, if it is not in this answer.
func (d *Device) Unchanged(fd int, size int64, since *Mark) (same []Range, now *Mark, err error) {
	extents, err := mapFile(fd, size)
	if err != nil {
		return nil, nil, err
	}
	accounted, err := d.accounted()
	if err != nil {
		return nil, nil, err
	}
	shared.mu.Lock()
	defer shared.mu.Unlock()
	if shared.drain(); d.sectors < accounted {
		d.lost, d.sectors = d.clock, accounted
	}
	now = &Mark{d.clock, extents}
	if d.clock++; since == nil || since.clock < d.lost {
		return nil, now, nil
	}
	for before := since.extents; len(before) > 0 && len(extents) > 0; {
		a, b := before[0], extents[0]
		if a.shift == b.shift {
			same = d.unwritten(same, extent{Range{max(a.From, b.From), min(a.To, b.To)}, a.shift}, since.clock)
		}
		if a.To < b.To {
			before = before[1:]
		} else {
			extents = extents[1:]
		}
	}
	return same, now, nil
}

// unwritten appends the parts of an extent that were not written after a clock.
func (d *Device) unwritten(list []Range, x extent, clock uint32) []Range {
	for at := x.From; at < x.To; {
		c := (at + x.shift) / chunkSize
		g, next := d.groups[c/groupSize], c+1
		quiet := g == nil || g.latest <= clock
		if quiet {
			next = (c/groupSize + 1) * groupSize
		}
		end := min(next*chunkSize-x.shift, x.To)
		switch last := len(list) - 1; {
		case !quiet && g.chunks[c%groupSize] > clock:
		case last >= 0 && list[last].To == at:
			list[last].To = end
		default:
			list = append(list, Range{at, end})
		}
		at = end
	}
	return list
}

// Covers tells whether one of the ranges of [Device.Unchanged] has all bytes from from up to to.
func Covers(list []Range, from, to int64) bool {
	i, _ := slices.BinarySearchFunc(list, to, func(r Range, to int64) int { return cmp.Compare(r.To, to) })
	return i < len(list) && list[i].From <= from
}
