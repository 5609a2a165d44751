package task

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
	"github.com/vzcluster/vzcluster/pkg/node/internal/restic"
)

// inlinePatience is how long a prune waits for a lock while it keeps a container locked.
const inlinePatience = 30 * time.Second

func (r *Runner) resticDir() string { return cmp.Or(r.cfg.ResticDir, hostconfig.DefaultResticDir) }

func (r *Runner) resticCache() string { return filepath.Join(r.cfg.DataDir, "lib", "restic-cache") }

func (r *Runner) repository(name string, env node.TaskEnv) (*restic.Repository, error) {
	repo, err := restic.Open(r.resticDir(), name, r.resticCache())
	if err != nil || env.LockWait == nil {
		return repo, err
	}
	repo.Waiting = func(l *restic.Lock) {
		if l == nil {
			env.LockWait("", false)
		} else {
			env.LockWait(l.Error(), l.Exclusive)
		}
	}
	return repo, nil
}

// Repositories implements [node.Pruner].
func (r *Runner) Repositories() []string { return restic.Names(r.resticDir()) }

// UnlockRepositories implements [node.Pruner].
func (r *Runner) UnlockRepositories(ctx context.Context) {
	if _, err := os.Stat(r.resticCache()); err != nil {
		return // restic has never run here
	}
	for _, name := range r.Repositories() {
		repo, err := r.repository(name, node.TaskEnv{})
		if err == nil {
			err = repo.RemoveStaleLocks(ctx)
		}
		if err != nil && ctx.Err() == nil {
			r.log.Warn("stale locks may remain", "repository", name, "err", err)
		}
	}
}

// Prune implements [node.Pruner].
func (r *Runner) Prune(ctx context.Context, p cluster.Prune, env node.TaskEnv) cluster.PruneResult {
	repo, err := r.repository(p.Repository, env)
	if err != nil {
		return cluster.PruneResult{Error: err.Error()}
	}
	return prune(ctx, repo, p, env)
}

func prune(ctx context.Context, repo *restic.Repository, p cluster.Prune, env node.TaskEnv) (result cluster.PruneResult) {
	for i, e := range p.Expiries {
		env.Progress(fmt.Sprintf("removing old backups of %s", e.CTID), 0, 0)
		v, err := repo.Forget(ctx, e, p.Pinned...)
		if err != nil {
			result.Error = err.Error()
			return result
		}
		result.Spared = append(result.Spared, v.Spared[:min(len(v.Spared), cluster.MaxSpared-len(result.Spared))]...)
		if result.Applied, result.Removed = i+1, result.Removed+len(v.Remove); !v.Found {
			result.Missing = append(result.Missing, i)
		}
	}
	if p.Free && (p.Unfreed || result.Removed > 0) {
		env.Progress("freeing space", 0, 0)
		err := repo.Prune(ctx)
		if result.Freed = err == nil; err != nil {
			result.Error = err.Error()
		}
	}
	return result
}
