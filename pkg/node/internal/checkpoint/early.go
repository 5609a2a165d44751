package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
	"github.com/vzcluster/vzcluster/pkg/node/internal/twins"
)

// Twins tells whether the target is to restore the container from an early dump, and then why it cannot.
func (m memoryAndSleepers) Twins(order *bool) (wanted bool, obstacle error) {
	s := m.dumper
	s.standby = *cmp.Or(order, new(hostconfig.MakesTwins()))
	switch spec := s.c.Spec; {
	case !s.standby || slices.Contains(turnedOff(), twins.Feature):
		return false, nil
	case !s.has(twins.Feature):
		return true, errors.New("the source's CRIU is too old")
	case !slices.Contains(s.Readers, carry.CRIUFeature(twins.Feature)):
		return true, errors.New("the target's agent or CRIU is too old")
	case spec.SharedStorage() != "" || len(spec.HostDevices()) > 0:
		return true, errors.New("they would open shared storage or a device while the container uses it")
	}
	return true, nil
}

// Resume is [Dumper.Resume].
func (m memoryAndSleepers) Resume(ctx context.Context) error { return m.dumper.Resume(ctx) }
