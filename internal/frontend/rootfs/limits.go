package rootfs

import (
	"fmt"
	"math"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// The limits of a source. Those of its directories bound what the caller's process keeps during a walk.
const (
	maxEntries  = 4 << 20 // nodes unpack no more
	maxDirs     = 1 << 20 // with those that no entry names
	maxDirNames = 64 << 20
	maxNesting  = 6       // archives and compressions inside each other
	maxNamed    = 1 << 16 // accounts in ACLs without an ID
	maxWarnings = 100
	maxRoom     = 90 // percent of the free room, for one temporary file

	maxDocument  = 4 << 20 // an index, a manifest or a configuration of an image
	maxManifests = 1000    // that the indexes of an image list
	maxLayers    = 1000
)

var (
	errTooManyEntries = fmt.Errorf("it has more than %d entries", maxEntries)
	errTooManyDirs    = fmt.Errorf("it has more than %d directories; import it with less, and copy the rest into the container", maxDirs)
)

// dirCount counts the directories of a source.
type dirCount struct{ dirs, bytes int }

func (c *dirCount) admit(name string) error {
	switch c.dirs, c.bytes = c.dirs+1, c.bytes+len(name); {
	case c.dirs > maxDirs:
		return errTooManyDirs
	case c.bytes > maxDirNames:
		return fmt.Errorf("the names of its directories have more than %d MiB together", maxDirNames>>20)
	}
	return nil
}

// roomIn is how large a temporary file may become, in bytes. Others use that disk too.
func roomIn(dir string) int64 {
	var st unix.Statfs_t
	if unix.Statfs(dir, &st) != nil || st.Blocks == 0 { // it does not count
		return math.MaxInt64
	}
	return int64(st.Bavail) * int64(st.Bsize) / 100 * maxRoom
}

func checkDocument(name string, size int64) error {
	if size > maxDocument {
		return fmt.Errorf("%s has %d bytes, and the limit is %d MiB", fstree.Quote(name), size, maxDocument>>20)
	}
	return nil
}
