package real

import (
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// TestStopAndCopy: all memory goes over while the container is frozen, private, shared and in files, and comes with the images.
func TestStopAndCopy(t *testing.T) {
	ctx := harness.Context(t, 90*time.Second)
	r := redis(t, ctx, "frozen", "10.77.1.84", "n1", 32)
	p := watch(t, ctx, r)
	c.Run(t, ctx, "exec", "frozen", "--", "sh", "-c", "ipcmk -M 8192 && head -c 1000000 /dev/urandom >/dev/shm/file && sha256sum /dev/shm/file >/dev/shm/sum")
	for _, to := range []string{"n2", "n1"} {
		id := detach(t, ctx, "frozen", to, "--mode", "stopcopy")
		waitPhase(t, ctx, id, cluster.PhaseDone)
		if node := oneCopy(t, ctx, "frozen", 30*time.Second); node != to {
			t.Errorf("it runs on %s", node)
		}
		m := migration(t, ctx, id)
		t.Logf("to %s: frozen %v, images of %d KiB", to, m.Stats.Frozen, m.Stats.ImageBytes>>10)
		if m.Stats.Way != cluster.ModeStopCopy || m.Stats.MemoryBytes != 0 || m.Stats.ImageBytes < 32<<20 {
			t.Errorf("its memory did not come with the images: %+v", m.Stats)
		}
		if out := c.Run(t, ctx, "exec", "frozen", "--", "sha256sum", "-c", "/dev/shm/sum"); !strings.Contains(out, "OK") {
			t.Errorf("a file in memory: %s", out)
		}
	}
	alive(t, p)
}
