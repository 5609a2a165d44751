package files

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// watchID identifies a watch within an inotify instance, in fdinfo and in CRIU's image.
type watchID struct {
	wd, dev uint32
	ino     uint64
}

type watch struct {
	watchID
	mask   uint32
	handle unix.FileHandle // empty if the file system has none
}

// readWatches reads an fdinfo until every watch has its handle. The kernel omits that while the file system is being mounted anywhere, as
// cgroup2 is by every container that starts.
func readWatches(info func() (string, error)) ([]watch, error) {
	const patience = 500 * time.Millisecond
	for deadline := time.Now().Add(patience); ; time.Sleep(time.Millisecond) {
		text, err := info()
		all := parseWatches(text)
		if err != nil || time.Now().After(deadline) || !slices.ContainsFunc(all, func(w watch) bool { return w.handle.Size() == 0 }) {
			return all, err
		}
	}
}

// parseWatches reads the fdinfo of an inotify instance.
func parseWatches(info string) (all []watch) {
	for line := range strings.Lines(info) {
		var w watch
		var skip uint32
		var kind int32
		var text string
		n, _ := fmt.Sscanf(line, "inotify wd:%x ino:%x sdev:%x mask:%x ignored_mask:%x fhandle-bytes:%x fhandle-type:%x f_handle:%s",
			&w.wd, &w.ino, &w.dev, &w.mask, &skip, &skip, &kind, &text)
		if n >= 4 {
			handle, _ := hex.DecodeString(text)
			w.handle = unix.NewFileHandle(kind, handle)
			all = append(all, w)
		}
	}
	return all
}
