package checkpoint

import (
	"context"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/audit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cglimit"
	"github.com/vzcluster/vzcluster/pkg/node/internal/lxcfs"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
)

// AuditMode says whether the restored container is compared with the dumped one: see package audit.
type AuditMode int

// The modes. The zero value is no audit.
const (
	AuditIfPossible AuditMode = iota + 1
	AuditRequired
)

func (e *Engine) auditUnit(b *sandbox.Box) carry.Unit {
	return audit.NewUnit(func() (h audit.Host) {
		for _, m := range b.External() {
			h.Provided = append(h.Provided, m.Destination)
		}
		h.Provided = append(h.Provided, lxcfs.Paths(b.Init)...)
		h.Cgroup, h.CPUs = e.boxes.Cgroups().TaskPath(b.Container), cglimit.EffectiveCPUs(b.Cgroups.GetPaths())
		return h
	})
}

// sourceUnits returns a function that makes the units of this dump.
func (s *Dumper) sourceUnits(b *sandbox.Box) (func() []carry.Unit, error) {
	units := func() []carry.Unit { return s.dumpUnits(b, s.Images != "", s.InPlace) }
	switch possible := slices.Contains(s.Readers, audit.Name); {
	case s.Audit == AuditIfPossible && !s.has(criu.FeatureHold): // a stock CRIU is known to lose some of what is compared
	case s.Audit != 0 && possible:
		return func() []carry.Unit { return append(units(), s.auditUnit(b)) }, nil
	case s.Audit == AuditRequired:
		return nil, cluster.Blockers{{
			Code: "old-agent", Reason: "the target cannot audit a migration", Remedy: "install this release's vzcluster-criu and agent there, or leave out --audit",
		}}
	}
	return units, nil
}

// audit compares the held container with the source's, if the source has asked for that.
func (t *Restorer) audit(ctx context.Context) error {
	if !t.carry.Has(&audit.Unit{}) {
		return nil
	}
	if err := t.awaitFinished(ctx); err != nil {
		return err
	}
	return t.carry.Restore(t.box.Init, carry.Finished)
}
