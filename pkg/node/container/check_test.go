package container

import (
	"slices"
	"strings"
	"testing"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate"
)

// A restore would be under the limit that was refused.
func TestRefusedLimitIsABlocker(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	h.started(c)
	blocked := func(when string, want bool) {
		t.Helper()
		found, err := h.r.Blockers(t.Context(), "101")
		h.must(err)
		if slices.ContainsFunc(found, func(b cluster.Blocker) bool { return b.Code == "memory" }) != want {
			t.Errorf("check %s: %v", when, found)
		}
		err = h.r.Preflight(t.Context(), migrate.Attempt{ID: "1", Epoch: c.Epoch, Container: c})
		if (err != nil && strings.Contains(err.Error(), "not in force")) != want {
			t.Errorf("a migration %s: %v", when, err)
		}
	}
	h.sh("101", "dd if=/dev/zero of=/dev/shm/fill bs=1M count=24")
	blocked("at first", false)
	c.Spec.Resources.MemoryBytes, c.SpecGen = 16<<20+1, 2 // the kernel rounds it
	if err := h.r.Apply(t.Context(), c); err == nil {
		t.Fatal("the limit was accepted")
	}
	blocked("after the refusal", true)
	h.sh("101", "rm /dev/shm/fill")
	blocked("while it may grow again", true)
	c.SpecGen++
	h.must(h.r.Apply(t.Context(), c))
	blocked("under the new limit", false)
}
