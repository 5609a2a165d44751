package checkpoint

import (
	"context"
	"errors"
	"slices"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/internal/census"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/counts"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/tcp"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
	"github.com/vzcluster/vzcluster/pkg/node/internal/twins"
)

// TwinsPolicy is [cluster.NodeInfo.Twins].
func (e *Engine) TwinsPolicy() cluster.TwinsPolicy {
	if !e.has(twins.Feature) {
		return ""
	}
	return hostconfig.Twins()
}

// Twins returns this host's policy, and why the target cannot restore a container from an early dump.
func (m memoryAndSleepers) Twins() (_ cluster.TwinsPolicy, obstacle error) {
	switch s := m.dumper; {
	case slices.Contains(turnedOff(), twins.Feature):
		return cluster.TwinsNever, errors.New("they are turned off")
	case !s.has(twins.Feature):
		obstacle = errors.New("the source's CRIU is too old")
	case !slices.Contains(s.Readers, twins.Word) || !slices.Contains(s.Readers, carry.CRIUFeature(twins.Feature)):
		obstacle = errors.New("the target's agent or CRIU is too old")
	}
	return hostconfig.Twins(), obstacle
}

// WantTwins precedes DumpAhead. It tells why the container must not be thawed between two dumps.
func (m memoryAndSleepers) WantTwins() (obstacle error) {
	m.dumper.standby = true
	b, err := m.dumper.boxes.RunningBox(m.dumper.c)
	if err != nil {
		return err
	}
	g := m.dumper.guest(b, stableUnless(false))
	defer g.Close()
	return tcp.CanRequeue(g)
}

// Awake counts what the processes have that are no sleepers, or before WantTwins those that cannot become any.
func (m memoryAndSleepers) Awake(ctx context.Context) (census.Counts, error) {
	b, err := m.dumper.boxes.RunningBox(m.dumper.c)
	if err != nil {
		return census.Counts{}, err
	}
	dumped := m.dumper.standby
	ctx, cancel := context.WithTimeout(ctx, lookLimit)
	defer cancel()
	return wait.OrLeave(ctx, func() (awake census.Counts, _ error) {
		pids, err := cgroup.Pids(b.Cgroups)
		sleeps := func(pid int) bool { return asleep.Of(pid) != nil }
		if !dumped {
			resting := mayDumpAhead(pids, b.Init)
			sleeps = func(pid int) bool { return slices.Contains(resting, pid) }
		}
		pids = slices.DeleteFunc(pids, sleeps)
		g := m.dumper.guest(b, stableUnless(false))
		defer g.Close()
		g.Pids = func() ([]int, error) { return pids, err }
		failed := carry.Count(ctx, g, []carry.Unit{counts.Unit{Tasks: func() int { return 0 }}}, &awake)
		return awake, failed
	})
}

// Resume is [Dumper.Resume].
func (m memoryAndSleepers) Resume(ctx context.Context) error { return m.dumper.Resume(ctx) }
