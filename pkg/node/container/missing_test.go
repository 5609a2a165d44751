package container

import (
	"errors"
	"os"
	"testing"

	"github.com/vzcluster/vzcluster/internal/inventory"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
)

// marked creates a container whose root and snapshots have a file with a text.
func (h *host) marked(c cluster.Container, text string) {
	h.must(h.r.Create(h.t.Context(), c, h.tar))
	for _, dir := range []string{h.r.copies.RootDir(c.CTID), h.r.tasks.LocalSnapshots(c.CTID)} {
		h.must(os.MkdirAll(dir, 0o700))
		h.must(os.WriteFile(dir+"/mark", []byte(text), 0o600))
	}
}

func (h *host) hasMark(ctid, want string) {
	h.t.Helper()
	for _, dir := range []string{h.r.copies.RootDir(ctid), h.r.tasks.LocalSnapshots(ctid)} {
		if got, err := os.ReadFile(dir + "/mark"); string(got) != want {
			h.t.Errorf("%s has %q, want %q (%v)", dir, got, want, err)
		}
	}
}

// withoutDisk starts the agent on an empty directory for its roots. back mounts the former one over it, under the running agent.
func (h *host) withoutDisk() (back func()) {
	private := h.r.copies.PrivateDir()
	h.must(os.Rename(private, private+".away"))
	h.restart()
	h.must(h.r.Sweep(h.t.Context(), nil))
	return func() {
		h.must(os.Rename(private, private+".hidden"))
		h.must(os.Rename(private+".away", private))
	}
}

func TestLateDiskLosesNothing(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	h.marked(c, "first")
	h.withoutDisk()()
	if got := h.copyOf("101"); got.State != cluster.CopyStopped || got.Epoch != c.Epoch {
		t.Errorf("%+v", got)
	}
	h.hasMark("101", "first")
}

func TestReturnedRootDoesNotPassForItsSuccessor(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	first := cluster.CopyName{CTID: c.CTID, Epoch: c.Epoch}
	h.marked(c, "first")
	back := h.withoutDisk()
	c.Epoch += 2
	h.marked(c, "second")
	back()
	if live, err := h.r.Copies(t.Context()); err != nil || len(live) > 0 {
		t.Fatalf("%+v, %v", live, err)
	}
	c.Epoch, c.Replica.Kept = c.Epoch+2, first
	h.must(h.r.Promote(t.Context(), c))
	h.hasMark("101", "first")
	h.restart()
	h.must(h.r.Sweep(t.Context(), nil))
	if got := h.copyOf("101"); got.Epoch != c.Epoch {
		t.Errorf("%+v", got)
	}
	if _, kept := h.r.Replicas(); len(kept) != 1 || kept[0].Epoch != first.Epoch+2 {
		t.Errorf("the second one's snapshots are not kept: %+v", kept)
	}
}

func TestRootWithoutRecord(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	h.started(c)
	pid := h.copyOf("101").Pid
	h.must(os.WriteFile(h.r.copies.ConfPath("101"), []byte("{"), 0o600))
	h.restart()
	h.must(h.r.Sweep(t.Context(), nil))
	h.must(inventory.Of(h.r).Rebuild(t.Context(), c))
	h.must(h.r.Apply(t.Context(), c))
	if got := h.copyOf("101"); got.Pid != pid || got.Epoch != c.Epoch {
		t.Errorf("after its record was rebuilt: %+v", got)
	}
	h.must(os.Remove(h.r.copies.ConfPath("101")))
	if err := h.r.Remove(t.Context(), "101", 0); !errors.Is(err, copies.ErrNoRecord) {
		t.Errorf("removing a copy of unknown age: %v", err)
	}
	h.must(h.r.Keep(t.Context(), cluster.CopyName{CTID: "101"}))
	c.Replica.Kept = cluster.CopyName{CTID: "101"}
	h.must(h.r.Promote(t.Context(), c))
	h.must(h.r.Start(t.Context(), c))
}

func TestProcessesWithoutRootAreReported(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	h.started(c)
	h.must(os.Rename(h.r.copies.RootDir("101"), h.r.copies.PrivateDir()+"/.away"))
	keeper := inventory.Of(h.r)
	for _, runs := range []bool{true, false} {
		all, err := keeper.Records(func(role cluster.CopyRole, _ string) bool { return role == cluster.HeldWithoutRoot })
		if err != nil || len(all) != 1 || all[0].Role != cluster.HeldWithoutRoot || all[0].Runs != runs {
			t.Errorf("%+v, %v", all, err)
		}
		h.must(keeper.Halt(t.Context(), c))
	}
}

// Restored masters take the container from this record, and the swap ends when the disk returns.
func TestMissingRootReportsItsUnfinishedTask(t *testing.T) {
	h := newHost(t)
	c, v := h.withVolume("101")
	h.marked(c, "old")
	expect := func(role cluster.CopyRole, doubt bool) {
		t.Helper()
		all, err := inventory.Of(h.r).Records(func(r cluster.CopyRole, _ string) bool { return r == role })
		if err != nil || len(all) != 1 || all[0].Container.TaskInDoubt() != doubt || all[0].Container.Task.ID != c.Task.ID {
			t.Fatalf("%s in a %s: %+v, %v", role, c.Task.Kind, all, err)
		}
	}
	h.diedIn(&c, cluster.Task{Kind: cluster.TaskRestoreSnapshot}, map[string]any{"swap": &c})
	h.must(os.MkdirAll(copies.StageRoot(h.r.copies.PrivateDir()+"/.tasks/101.1"), 0o700))
	back := h.withoutDisk()
	expect(cluster.HeldWithoutRoot, true)
	back()
	h.copyOf("101")
	expect(cluster.HeldAsContainer, false)

	h.diedIn(&c, cluster.Task{Kind: cluster.TaskDeleteVolume, Volume: v}, map[string]any{"deletion": &c.Task})
	expect(cluster.HeldAsContainer, true)
}
