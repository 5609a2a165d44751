package tartree

import (
	"context"
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/node/unpack"
)

// ErrTooLarge says that an archive holds more than [Options.MaxBytes].
var ErrTooLarge = unpack.ErrTooLarge

// Extract unpacks the archive's next tree into dir, which must exist. For the last one it succeeds only if the archive is intact.
// Nothing is synced.
func Extract(ctx context.Context, r *backup.Reader, dir string, o Options) error {
	ids := o.IDs()
	from := r.Part(o.Tree)
	err := unpack.Entries(ctx, from, dir, unpack.Options{
		IDBase: ids.Base, IDRange: ids.Count, Privileged: ids.Base == 0, MaxBytes: o.MaxBytes, MaxEntries: o.MaxEntries, Omitted: o.Omitted,
		Merged: r.Manifest.Format == backup.FormatMerged, Mounts: o.Mounts,
	})
	switch {
	case from.Err != nil:
		return from.Err // without the entry at which it showed
	case err == nil && from.Entries == 0:
		return fmt.Errorf("%w: it has no files", backup.ErrDamaged)
	}
	return err
}
