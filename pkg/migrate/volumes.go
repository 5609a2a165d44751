package migrate

import (
	"context"

	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
)

// VolumeSource is a [SourceEngine] whose containers may have volumes beside the root. name is that of a volume that the attempt
// [Attempt.Copies].
type VolumeSource interface {
	// Offer is called first in every mode, before the target hears of the attempt. It refuses a container that cannot leave this host, and
	// leaves the proofs that the target looks for in shared directories. withdraw removes those; call it when the source's part is over.
	Offer(ctx context.Context, a Attempt) (withdraw func(), err error)
	// Volume is Root for a volume. keepInodes is as [InodeKeeper.KeepsInodes].
	Volume(ctx context.Context, a Attempt, name string) (dir string, keepInodes bool, err error)
	// TrackVolume is Track for a volume.
	TrackVolume(ctx context.Context, a Attempt, name string) (rootsync.Tracker, error)
}

// VolumeTarget is a [TargetEngine] whose Reserve also makes the volumes that an attempt copies.
type VolumeTarget interface {
	// StagedVolume returns the directory that a volume's entries are written into.
	StagedVolume(ctx context.Context, a Attempt, name string) (dir string, err error)
}
