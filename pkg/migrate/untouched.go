package migrate

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// fileClock returns a time that is later than any change time that a file has got so far, and no later than any that one will get.
func fileClock() time.Time {
	for now := time.Now(); ; time.Sleep(time.Millisecond) {
		var coarse unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &coarse); err != nil || time.Unix(coarse.Unix()).After(now) || time.Since(now) > time.Second {
			return now
		}
	}
}

// untouched returns an error if an entry of a tree has changed since a time of fileClock.
func untouched(ctx context.Context, tree string, since time.Time) error {
	root, err := fstree.OpenRoot(tree)
	if err != nil {
		return err
	}
	defer unix.Close(root)
	look := func(dir int, p *fstree.Path) (descend bool, err error) {
		var st unix.Stat_t
		if err := unix.Fstatat(dir, p.Name(), &st, unix.AT_SYMLINK_NOFOLLOW|unix.AT_EMPTY_PATH); err != nil {
			return false, err
		}
		if time.Unix(st.Ctim.Unix()).After(since) {
			return false, fmt.Errorf("%v has changed", p)
		}
		return st.Mode&unix.S_IFMT == unix.S_IFDIR, nil
	}
	if _, err := look(root, nil); err != nil {
		return err
	}
	return fstree.Traverse(ctx, root, look, nil)
}
