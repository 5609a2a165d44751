package restic

import (
	"context"
	"io"
	"slices"

	"github.com/vzcluster/vzcluster/internal/retention"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Forget removes those of a container's backups that [retention.Judge] lets go.
func (r *Repository) Forget(ctx context.Context, e cluster.Expiry, pinned ...string) (retention.Verdict, error) {
	all, err := r.list(ctx, selector(e.CTID, e.Created)...)
	if err != nil {
		return retention.Verdict{}, err
	}
	v := retention.Judge(all, e, pinned, func(b *cluster.StoredBackup) {
		b.VolumesKnown = r.Dump(ctx, b.BackupRef, func(from io.Reader) error {
			in, err := backup.NewReader(from)
			if err == nil {
				b.Volumes = in.Manifest.Volumes
				in.Close()
			}
			return err
		}) == nil
	})
	if err := ctx.Err(); err != nil {
		return v, err
	}
	return v, r.remove(ctx, v.Remove...)
}

// remove is the only caller of `restic forget`, which is never given a policy.
func (r *Repository) remove(ctx context.Context, ids ...string) error {
	const perCommand = 1000
	for some := range slices.Chunk(ids, perCommand) {
		if _, err := r.whenUnlocked(ctx, append([]string{"forget", "--quiet"}, some...), nil); err != nil {
			return err
		}
	}
	return nil
}
