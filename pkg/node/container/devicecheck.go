package container

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
)

// The host binds nullDevice over files of /proc, and would follow a symbolic link in its place.
const (
	nullDevice    = "dev/null"
	consoleDevice = "dev/console"
)

var errNullReplaced = errors.New("its /dev/null was removed or replaced")

// hostMade describes the files that [Runtime.makeDevices] makes, by their paths in the device directory.
var hostMade = func() map[string]*fstree.Entry {
	all := map[string]*fstree.Entry{consoleDevice: {Mode: unix.S_IFIFO | 0o620}}
	for _, n := range deviceNodes {
		all["dev/"+n.name] = &fstree.Entry{Mode: unix.S_IFCHR | 0o666, Major: n.major, Minor: n.minor}
	}
	for _, l := range deviceLinks {
		all["dev/"+l[1]] = &fstree.Entry{Mode: unix.S_IFLNK | 0o777}
	}
	return all
}()

func isNull(e *fstree.Entry) bool {
	null := hostMade[nullDevice]
	return e.Type() == null.Type() && e.Major == null.Major && e.Minor == null.Minor
}

// checkNode refuses a device node that would give access to something of the host's.
func checkNode(e *fstree.Entry) error {
	if e.IsDevice() && fstree.CheckDevice(e.Mode, e.Major, e.Minor) != nil {
		return fmt.Errorf("device node %d:%d cannot be restored", e.Major, e.Minor)
	}
	return nil
}

// deviceBlockers finds what in a container's /dev no agent can restore.
func (r *Runtime) deviceBlockers(g *carry.Guest) (found []cluster.Blocker, err error) {
	dir := r.deviceDir(g.Container.CTID)
	add := func(why error, remedy string) {
		found = append(found, cluster.Blocker{Code: "device", Reason: why.Error(), Remedy: remedy + ", or " + carry.RestartRemedy})
	}
	hasNull := false
	err = fstree.Walk(context.Background(), filepath.Join(dir, "dev"), fstree.WalkOptions{Changing: true}, func(e *fstree.Entry) error {
		if e.Path.Depth() == 1 && e.Path.Name() == "null" {
			hasNull = e.Link == nil && isNull(e)
		}
		if err := checkNode(e); err != nil {
			add(fmt.Errorf("%s: %w", fstree.Quote("/dev/"+e.Path.Text()), err), "remove it")
		}
		return nil
	})
	if err == nil && !hasNull {
		add(errNullReplaced, "restart the container")
	}
	return found, err
}

// checkBasicDevices refuses, before the freeze, what a target without [extendedDevices] cannot take. precopy: large files go ahead.
func (r *Runtime) checkBasicDevices(c cluster.Container, precopy bool) error {
	p := devicePacker{idBase: c.IDBase, basic: true}
	if precopy {
		p.beforehand = func(uint64, uint64) (uint64, *memory.Pages, bool) { return 0, new(memory.Pages), true }
	}
	if old, ok := errors.AsType[tooOldError](p.pack(io.Discard, r.deviceDir(c.CTID), true)); ok { // other errors come from changes meanwhile
		return cluster.Blockers{{Code: "old-agent", Reason: old.Error(), Remedy: "upgrade it, or " + carry.RestartRemedy}}
	}
	return nil
}

// tryDevices unpacks a [devicesImage] into a scratch directory, without the content of its files.
func tryDevices(image, scratch string, idBase uint32) error {
	err := os.MkdirAll(scratch, 0o700)
	if err == nil {
		err = fillDeviceDir(scratch, idBase)
	}
	if err == nil {
		_, err = unpackDevices(image, scratch, nil, nil)
	}
	return err
}
