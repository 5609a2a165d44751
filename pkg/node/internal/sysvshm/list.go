package sysvshm

import (
	"fmt"
	"os"
	"strings"
)

// Large is the size in bytes from which the agent fills a segment in CRIU's place.
const Large = 16 << 20

// Segment is a line of /proc/sysvipc/shm. Times are in seconds.
type Segment struct {
	Key                         int32
	ID                          int
	Size                        uint64
	CreatorPid, LastPid         int
	Mappings                    int
	CreatorUID, CreatorGID      uint32
	Attached, Detached, Changed int64
}

// List returns the segments by ID. Call it [Inside].
func List() (map[int]Segment, error) {
	table, err := os.ReadFile("/proc/sysvipc/shm")
	return parse(string(table)), err
}

func parse(table string) map[int]Segment {
	all := map[int]Segment{}
	for line := range strings.Lines(table) {
		var s Segment
		var skip string
		_, err := fmt.Sscan(line, &s.Key, &s.ID, &skip, &s.Size, &s.CreatorPid, &s.LastPid, &s.Mappings, &skip, &skip, &s.CreatorUID, &s.CreatorGID,
			&s.Attached, &s.Detached, &s.Changed)
		if err == nil { // else it is the heading
			all[s.ID] = s
		}
	}
	return all
}

// Open opens the file behind a segment for reading and writing. Call it [Inside].
func Open(id int) (f *os.File, err error) {
	err = WithPath(id, func(path string) (err error) {
		f, err = os.OpenFile(path, os.O_RDWR, 0)
		return err
	})
	return f, err
}
