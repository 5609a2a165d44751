package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/vzcluster/vzcluster/internal/retention"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
)

const vaultName = "vault"

// vault is a repository that all nodes know.
type vault struct {
	mu   sync.Mutex
	made int
	all  []vaulted // in the order in which they were really made
}

type vaulted struct {
	cluster.StoredBackup
	spec  cluster.Spec
	count uint64
}

var (
	_ node.Pruner       = tasker{}
	_ node.BackupReader = tasker{}
)

func (v *vault) add(c cluster.Container, count uint64) string {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.made++
	ref := cluster.BackupRef{ID: fmt.Sprintf("%08x", v.made), CTID: c.CTID, Taken: c.Task.Began}
	v.all = append(v.all, vaulted{cluster.StoredBackup{BackupRef: ref, Name: c.Name, Created: c.Created, Task: c.Task.ID, VolumesKnown: true, Schedule: c.Backups}, c.Spec, count})
	return ref.ID
}

func (v *vault) list() []vaulted {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Clone(v.all)
}

func (v *vault) find(id string) (vaulted, error) {
	for _, b := range v.list() {
		if strings.HasPrefix(b.ID, id) {
			return b, nil
		}
	}
	return vaulted{}, errors.New("the repository has no such backup")
}

// remove tells whether the backup was its container's last.
func (v *vault) remove(id string) (last bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	i := slices.IndexFunc(v.all, func(b vaulted) bool { return b.ID == id })
	if i >= 0 {
		last = !slices.ContainsFunc(v.all[i+1:], func(b vaulted) bool { return b.CTID == v.all[i].CTID })
		v.all = slices.Delete(v.all, i, i+1)
	}
	return last
}

// Repositories implements [node.Pruner].
func (tasker) Repositories() []string { return []string{vaultName} }

// UnlockRepositories implements [node.Pruner]: the vault has no locks.
func (tasker) UnlockRepositories(context.Context) {}

// Prune implements [node.Pruner]. Time passes between the listing and the removal.
func (e tasker) Prune(ctx context.Context, p cluster.Prune, _ node.TaskEnv) (result cluster.PruneResult) {
	w := e.m.w
	for _, expiry := range p.Expiries {
		all, err := e.StoredBackups(ctx, p.Repository)
		if err = errors.Join(err, e.pass(ctx, "task")); err != nil {
			result.Error = err.Error()
			return result
		}
		v := retention.Judge(all, expiry, p.Pinned, nil)
		for _, id := range v.Remove {
			if w.events.add("%s: a backup of %s expires", e.m.name, w.nameOf(expiry.CTID)); w.vault.remove(id) {
				w.broken("%s has removed the newest backup of %s", e.m.name, w.nameOf(expiry.CTID))
			}
		}
		result.Applied, result.Removed, result.Spared = result.Applied+1, result.Removed+len(v.Remove), append(result.Spared, v.Spared...)
	}
	result.Freed = p.Free
	return result
}

// StoredBackups implements [node.BackupReader].
func (e tasker) StoredBackups(ctx context.Context, _ string) (all []cluster.StoredBackup, _ error) {
	for _, b := range e.m.w.vault.list() {
		all = append(all, b.StoredBackup)
	}
	return all, e.proc.gate(ctx)
}

// BackupManifest implements [node.BackupReader].
func (e tasker) BackupManifest(_ context.Context, ref cluster.BackupRef) (backup.Manifest, error) {
	b, err := e.m.w.vault.find(ref.ID)
	return backup.Manifest{CTID: b.CTID, Name: b.Name, Spec: b.spec}, err
}
