package container

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/internal/inventory"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

func (h *host) runTask(ctx context.Context, c cluster.Container) cluster.TaskResult {
	return h.r.RunTask(ctx, c, node.TaskEnv{Progress: func(string, uint64, uint64) {}, Unlock: func() {}})
}

// diedIn gives c a task that a former agent has begun, and of which it has noted entry.
func (h *host) diedIn(c *cluster.Container, t cluster.Task, entry map[string]any) {
	h.must(h.r.Sweep(h.t.Context(), nil))
	c.Task, c.Task.ID, c.Task.Open = t, c.Task.ID+1, true
	entry["id"] = c.Task.ID
	h.must(sys.WriteJSON(filepath.Join(h.cfg.DataDir, "lib", "tasks", c.CTID+".json"), entry))
}

func TestLateDiskDoesNotFailATask(t *testing.T) {
	h := newHost(t)
	c, restore := h.container("101"), cluster.Task{Kind: cluster.TaskRestoreSnapshot}
	h.marked(c, "old")
	expect := func(when string, doubt bool) {
		t.Helper()
		if got := h.runTask(t.Context(), c); (got.Error != "") != doubt || (got.Diagnostic.Code == "task-in-doubt") != doubt {
			t.Errorf("%s: %+v", when, got)
		}
	}
	h.diedIn(&c, restore, map[string]any{"swap": &c})
	staged := copies.StageRoot(filepath.Join(h.r.copies.PrivateDir(), ".tasks", fmt.Sprint("101.", c.Task.ID)))
	h.must(os.MkdirAll(staged, 0o700))
	h.must(os.WriteFile(staged+"/new", nil, 0o600))
	back := h.withoutDisk()
	expect("a swap without its disk", true)
	back()
	if expect("with it", false); !sys.Exists(h.r.copies.RootDir("101") + "/new") {
		t.Error("it has its old root")
	}
	h.must(os.RemoveAll(h.r.copies.PrivateDir() + ".hidden"))
	back = h.withoutDisk()
	expect("a finished swap without its disk", false)
	back()

	h.diedIn(&c, cluster.Task{Kind: cluster.TaskSuspend}, map[string]any{"result": cluster.TaskResult{Bytes: 1}})
	h.must(os.RemoveAll(h.r.tasks.LocalSnapshots("101")))
	expect("a suspension without the snapshots' disk", true)
}

// withVolume is a container that has the volume data.
func (h *host) withVolume(ctid string) (cluster.Container, *cluster.Volume) {
	c := h.container(ctid)
	c.Spec.Volumes = []cluster.Volume{{Name: "data", MountPoint: "/data", Bytes: 64 << 20, Layout: cluster.LayoutDir}}
	return c, &c.Spec.Volumes[0]
}

func TestVolumeOfARunningContainerStays(t *testing.T) {
	h := newHost(t)
	h.must(h.r.Sweep(t.Context(), nil))
	giver, v := h.withVolume("101")
	receiver := h.container("102")
	h.started(giver)
	h.must(h.r.Create(t.Context(), receiver, h.tar))
	receiver.Task = cluster.Task{ID: 1, Open: true, Kind: cluster.TaskMoveVolume, Volume: v, From: "101", FromName: v.Name}
	giver.Task = cluster.Task{ID: 1, Open: true, Kind: cluster.TaskDeleteVolume, Volume: v}
	for _, c := range []cluster.Container{receiver, giver} {
		if got := h.runTask(t.Context(), c); !strings.Contains(got.Error, "stop it first") {
			t.Errorf("%s: %+v", c.Task.Kind, got)
		}
	}
}

func TestVolumeIsWholeOrGone(t *testing.T) {
	h := newHost(t)
	c, v := h.withVolume("101")
	h.must(h.r.Create(t.Context(), c, h.tar))
	dir := filepath.Join(h.r.copies.VolumeDir("101"), v.Name)
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	expect := func(when string, ctx context.Context, gone bool) {
		t.Helper()
		h.diedIn(&c, cluster.Task{Kind: cluster.TaskDeleteVolume, Volume: v}, map[string]any{})
		if got := h.runTask(ctx, c); (got.Error == "") != gone || sys.Exists(dir) == gone {
			t.Errorf("%s: %+v", when, got)
		}
	}
	expect("cancelled in time", cancelled, false)
	h.must(os.WriteFile(dir+"/stuck", nil, 0o600)) // the removal ends here, as by a crash
	h.must(exec.Command("chattr", "+i", dir+"/stuck").Run())
	t.Cleanup(func() {
		_ = exec.Command("find", h.cfg.DataDir, "-name", "stuck", "-exec", "chattr", "-i", "{}", "+").Run()
	})
	expect("cut short", t.Context(), true)
	expect("cancelled too late", cancelled, true)
}

func TestCopyOfAMoveThatWasCutShortIsNamed(t *testing.T) {
	h := newHost(t)
	c, _ := h.withVolume("102")
	h.must(h.r.Create(t.Context(), c, h.tar))
	h.diedIn(&c, cluster.Task{Kind: cluster.TaskMoveVolume, Volume: &cluster.Volume{Name: "d"}, From: "101", FromName: "d"}, map[string]any{})
	dir := filepath.Join(h.r.copies.VolumeDir("102"), "d")
	h.must(os.MkdirAll(dir+"/files", 0o700))
	if got := h.runTask(t.Context(), c); !strings.Contains(got.Error, "'volume delete 102 d'") {
		t.Errorf("%+v", got)
	}
	all, err := inventory.Of(h.r).Records(func(r cluster.CopyRole, _ string) bool { return r == cluster.HeldInPart })
	if err != nil || len(all) != 1 || !slices.Equal(all[0].Unlisted, []string{dir}) {
		t.Errorf("%+v, %v", all, err)
	}
}
