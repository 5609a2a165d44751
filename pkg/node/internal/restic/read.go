package restic

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"sync"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Reading takes no lock, so that one which a dead host has left delays no restore. An archive has its own checksum.

// List returns the backups of containers.
func (r *Repository) List(ctx context.Context) ([]cluster.StoredBackup, error) {
	return r.list(ctx, "--tag", "vzcluster")
}

func (r *Repository) list(ctx context.Context, filter ...string) ([]cluster.StoredBackup, error) {
	out, err := r.run(ctx, append([]string{"snapshots", "--json", "--no-lock"}, filter...), nil)
	if err != nil {
		return nil, err
	}
	var snapshots []snapshot
	if err := json.Unmarshal(out, &snapshots); err != nil {
		return nil, fmt.Errorf("restic snapshots: its report: %w", err)
	}
	var all []cluster.StoredBackup
	for _, s := range snapshots {
		if b, ok := s.backup(); ok {
			all = append(all, b)
		}
	}
	return all, nil
}

// Dump gives read a backup's archive. restic's failure is the reader's error.
func (r *Repository) Dump(ctx context.Context, b cluster.BackupRef, read func(io.Reader) error) error {
	if err := cmp.Or(cluster.ValidateBackupID(b.ID), cluster.ValidateCTID(b.CTID)); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	in, out := io.Pipe()
	var wg sync.WaitGroup
	wg.Go(func() {
		out.CloseWithError(r.runTo(ctx, []string{"dump", "--quiet", "--no-lock", b.ID, "/ct" + b.CTID + ".tar"}, nil, out))
	})
	defer wg.Wait()
	defer in.Close()
	defer cancel()
	return read(in)
}
