package container

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// It is not only an image that may take no writes, but also the node's disk or a shared storage.
func TestReadOnlyDiskIsReported(t *testing.T) {
	h := newHost(t)
	shared := t.TempDir()
	h.cfg.Node, h.cfg.Storage = "n1", map[string]string{"nfs": shared}
	h.restart()
	h.run()
	h.started(h.container("101"))
	reported := func(local, onShared bool) {
		t.Helper()
		eventually(t, "the roots' state is known", func() bool {
			u, err := h.r.Usage(t.Context(), "101")
			h.must(err)
			return u.Counters.RootReadOnly == local && h.r.copies.ReadOnly(h.r.copies.Volumes(cluster.Container{CTID: "102", Spec: cluster.Spec{Storage: "nfs"}})) == onShared
		})
	}
	for _, dir := range []string{h.r.copies.PrivateDir(), shared} {
		func() {
			h.must(unix.Mount(dir, dir, "", unix.MS_BIND, ""))
			defer func() { h.must(unix.Unmount(dir, unix.MNT_DETACH)) }()
			h.must(unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY, ""))
			reported(dir != shared, dir == shared)
		}()
	}
	reported(false, false)
}
