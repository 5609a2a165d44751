package checkpoint

import (
	"errors"
	"log/slog"
	"os"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/files"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
)

// workload is a unit that changes the container before each look.
type workload func() error

func (workload) Name() string { return "workload" }

func (w workload) Busy(*carry.Guest) ([]cluster.Blocker, error) { return nil, w() }

// The test's own process stands for the container. Each condition lasts, but what its blocker names differs at every look.
func TestBlockersOfABusyContainer(t *testing.T) {
	cfg, sessions := hostconfig.Config{DataDir: t.TempDir(), RunDir: t.TempDir(), CgroupParent: "none", Log: slog.Default()}, 0
	store, err := copies.Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	host, err := sandbox.New(cfg, store, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	root := store.RootDir("101")
	if err := errors.Join(os.MkdirAll(root, 0o700), os.MkdirAll(host.DeviceDir("101")+"/dev", 0o700)); err != nil {
		t.Fatal(err)
	}
	var last *os.File
	var size int64 = 130 << 20 // two exceed the least that deleted files may take
	work := workload(func() error {
		sessions++
		f, err := os.CreateTemp(root, "")
		if err != nil {
			return err
		}
		t.Cleanup(func() { f.Close() })
		if last != nil {
			err = unix.Flock(int(last.Fd()), unix.LOCK_UN)
		}
		last, size = f, size+1<<20
		return errors.Join(err, unix.Flock(int(f.Fd()), unix.LOCK_EX), unix.Fallocate(int(f.Fd()), 0, 0, size), os.Remove(f.Name()))
	})
	if err := work(); err != nil {
		t.Fatal(err)
	}
	g := &carry.Guest{
		Container: cluster.Container{CTID: "101", Spec: cluster.Spec{Storage: "shared", Resources: cluster.Resources{MemoryBytes: 64 << 20}}},
		Init:      os.Getpid(), Pids: func() ([]int, error) { return []int{os.Getpid()}, nil },
	}
	defer g.Close()
	b, err := host.Box(g.Container, sandbox.Running)
	if err != nil {
		t.Fatal(err)
	}
	found, err := carry.Check(t.Context(), g, []carry.Unit{work, sharedUnit{b}, &dumpable{func(string) int { return sessions }}, &files.Unlinked{}}, 0)
	for _, code := range []string{cluster.BlockerSession, "shared-storage", "deleted-file"} {
		if !slices.ContainsFunc(found, func(b cluster.Blocker) bool { return b.Code == code }) {
			t.Errorf("%s is not among %+v (%v)", code, []cluster.Blocker(found), err)
		}
	}
}
