package devdir

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// The host binds Null over files of /proc, and would follow a symbolic link in its place.
const (
	Null    = "dev/null"
	Console = "dev/console"
)

// ErrNullReplaced says that [Null] is not the device that the host has made.
var ErrNullReplaced = errors.New("its /dev/null was removed or replaced")

// HostMade describes the files that [Fill] makes, by their paths in the device directory.
var HostMade = func() map[string]*fstree.Entry {
	all := map[string]*fstree.Entry{Console: {Mode: unix.S_IFIFO | 0o620}}
	for _, n := range Standard {
		all["dev/"+n.Name] = &fstree.Entry{Mode: unix.S_IFCHR | 0o666, Major: n.Major, Minor: n.Minor}
	}
	for _, l := range deviceLinks {
		all["dev/"+l[1]] = &fstree.Entry{Mode: unix.S_IFLNK | 0o777}
	}
	return all
}()

// IsNull tells whether an entry is the null device.
func IsNull(e *fstree.Entry) bool {
	null := HostMade[Null]
	return e.Type() == null.Type() && e.Major == null.Major && e.Minor == null.Minor
}

// CheckNode refuses a device node that would give access to something of the host's, unless it is a character device that was granted.
func CheckNode(e *fstree.Entry, granted []Node) error {
	same := func(n Node) bool {
		return e.Type() == unix.S_IFCHR && !n.Block && n.Major == e.Major && n.Minor == e.Minor
	}
	if e.IsDevice() && !slices.ContainsFunc(granted, same) && fstree.CheckDevice(e.Mode, e.Major, e.Minor) != nil {
		return fmt.Errorf("device node %d:%d cannot be restored", e.Major, e.Minor)
	}
	return nil
}

// Blockers finds what in a container's /dev no agent can restore.
func Blockers(dir string, granted []Node) (found []cluster.Blocker, err error) {
	add := func(why error, remedy string) {
		found = append(found, cluster.Blocker{Code: "device", Reason: why.Error(), Remedy: remedy + ", or " + carry.RestartRemedy})
	}
	hasNull := false
	err = fstree.Walk(context.Background(), filepath.Join(dir, "dev"), fstree.WalkOptions{Changing: true}, func(e *fstree.Entry) error {
		if e.Path.Depth() == 1 && e.Path.Name() == "null" {
			hasNull = e.Link == nil && IsNull(e)
		}
		if err := CheckNode(e, granted); err != nil {
			add(fmt.Errorf("%s: %w", fstree.Quote("/dev/"+e.Path.Text()), err), "remove it")
		}
		return nil
	})
	if err == nil && !hasNull {
		add(ErrNullReplaced, "restart the container")
	}
	return found, err
}
