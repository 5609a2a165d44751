package container

import (
	"strconv"
	"strings"
	"testing"

	"github.com/opencontainers/cgroups"

	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
)

// One busy thread is slowed down, however many processors it could have had.
func TestThrottleGoesByUse(t *testing.T) {
	h := newHost(t)
	c := h.container("101")
	c.Spec.Resources.CPUMilli = 8000
	h.started(c)
	h.sh("101", "setsid sh -c 'while :; do :; done' </dev/null >/dev/null 2>&1 &")
	m, err := h.r.boxes.Cgroups().Manager(c)
	h.must(err)
	quota := func() string {
		s, err := cgroups.ReadFile(m.Path("cpu"), "cpu.cfs_quota_us")
		if err != nil { // v2
			s, err = cgroups.ReadFile(m.Path(""), "cpu.max")
		}
		h.must(err)
		return strings.Fields(s)[0]
	}
	a, own := migrate.Attempt{ID: "1", Container: c}, quota()
	throttle := func(share float64) int {
		h.must(h.r.Throttle(t.Context(), a, share))
		n, err := strconv.Atoi(quota())
		h.must(err)
		return n
	}
	half := throttle(.5)
	if half <= 0 || half > cgroup.CPUPeriod*6/10 {
		t.Errorf("half of what one thread uses is %d of %d", half, cgroup.CPUPeriod)
	}
	if quarter := throttle(.25); quarter != half/2 {
		t.Errorf("half is %d, and a quarter %d", half, quarter)
	}
	if h.must(h.r.Throttle(t.Context(), a, 1)); quota() != own {
		t.Errorf("its quota was %s and is %s", own, quota())
	}
}
