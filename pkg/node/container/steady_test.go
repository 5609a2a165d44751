package container

import (
	"testing"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
)

func TestCachedCopyFollowsEveryChange(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	h.started(c)
	cached := func() {
		eventually(t, "a cache entry", func() bool { return h.copyOf("101").State == cluster.CopyRunning && h.r.steady.get("101") != nil })
	}
	cached()
	before, err := h.r.Usage(t.Context(), "101")
	h.must(err)
	h.sh("101", "dd if=/dev/zero of=/dev/shm/fill bs=1M count=16")
	if after, err := h.r.Usage(t.Context(), "101"); err != nil || after.MemoryBytes < before.MemoryBytes+8<<20 {
		t.Errorf("usage went from %+v to %+v (%v)", before, after, err)
	}

	m, err := h.r.boxes.Cgroups().Manager(c)
	h.must(err)
	fr, err := cgroup.FreezerOf(m)
	h.must(err)
	h.must(fr.Freeze(t.Context()))
	if got := h.copyOf("101"); got.State != cluster.CopyFrozen {
		t.Errorf("after a freeze: %+v", got)
	}
	h.must(fr.Thaw())

	cached()
	c.SpecGen++
	h.must(h.r.Apply(t.Context(), c))
	if got := h.copyOf("101"); got.SpecGen != c.SpecGen {
		t.Errorf("after a new spec: %+v", got)
	}

	cached()
	h.must(unix.Kill(h.copyOf("101").Pid, unix.SIGKILL))
	eventually(t, "the exit", func() bool { return h.copyOf("101").State == cluster.CopyStopped })
}

// An entry holds two descriptors and pins a cgroup, so it must go even while other containers have none.
func TestCacheForgetsARemovedContainer(t *testing.T) {
	h := newHost(t)
	stopped, c := h.container("102"), h.container("101")
	h.started(stopped)
	h.must(h.r.Stop(t.Context(), stopped))
	h.started(c)
	eventually(t, "a cache entry", func() bool { return h.copyOf("101").State == cluster.CopyRunning && h.r.steady.get("101") != nil })
	h.must(h.r.Remove(t.Context(), "101", c.Epoch))
	if _, err := h.r.Copies(t.Context()); err != nil || h.r.steady.get("101") != nil {
		t.Errorf("the entry is still there (%v)", err)
	}
}
