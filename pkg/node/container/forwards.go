package container

import (
	"context"
	"io"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/guard"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/console"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostnet"
	"github.com/vzcluster/vzcluster/pkg/node/internal/storage"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// RunConsoleKeeper keeps the consoles that agents hand to it through the socket, until ctx ends or the last one was taken away.
func RunConsoleKeeper(ctx context.Context, socket, logDir string) error {
	return console.RunKeeper(ctx, socket, logDir)
}

// RemoveCgroupParent removes the empty cgroup, in all hierarchies, that a runtime with this parent made for its containers.
func RemoveCgroupParent(parent string) error { return cgroup.RemoveParent(parent) }

// StoredNetworks returns the networks that the agent with this configuration was last told to have.
func StoredNetworks(c Config) []cluster.NodeNetwork { return hostnet.StoredNetworks(c) }

// ProbeDisk names the quotas that a data directory has, if any, and tells why the host cannot hold images.
func ProbeDisk(dataDir string) (quota string, noImages error) {
	return storage.ProbeQuota(dataDir), storage.CheckImages()
}

// Run watches all inits until ctx ends, those included that an earlier agent started, cleans up after the ones that exit, and sees to it that
// the consoles are kept.
func (r *Runtime) Run(ctx context.Context) error {
	defer r.standby.Close()
	go func() { // it would else take the time of the first check
		if err := kernel.Prepare(); err != nil {
			r.log.Warn("cannot read the kernel with BPF, so checks miss some options of sockets, seccomp filters and the bytes in pipes", "err", err)
		}
	}()
	return r.boxes.Run(ctx)
}

// Exits delivers the CTID of each container whose init ended, after its remains were cleaned up. It is a hint to look: [Runtime.Copies]
// has the truth, and a reader that falls far behind loses hints.
func (r *Runtime) Exits() <-chan string { return r.boxes.Watcher().Exits() }

// Exec implements [node.Runtime]. A program that is not there or cannot be run gives 127 or 126 and a line on Stderr, as in a shell; an error
// means that the container or the runtime failed. When ctx ends the process is killed.
func (r *Runtime) Exec(ctx context.Context, ctid string, e node.ExecSpec) (int, error) {
	return r.boxes.Exec(ctx, ctid, e)
}

// Sessions counts the Exec calls that run in a container.
func (r *Runtime) Sessions(ctid string) int { return r.boxes.Sessions(ctid) }

// Guard is what stops containers that may be started elsewhere when this host's lease ends.
func (r *Runtime) Guard() *guard.Client { return r.boxes.Guard() }

// ConsoleTail implements [node.Runtime].
func (r *Runtime) ConsoleTail(ctid string, max int64) ([]byte, error) {
	return r.consoles.Tail(ctid, max)
}

// HostUsage measures the whole host.
func (r *Runtime) HostUsage() (cluster.HostUsage, error) { return r.meters.Host() }

// DiskFree returns how many bytes are free where the roots are kept.
func (r *Runtime) DiskFree() (uint64, error) { return sys.Free(r.copies.PrivateDir()) }

// KeepReserve sets room aside for the agent's records, and fills it up again until ctx ends.
func (r *Runtime) KeepReserve(ctx context.Context) { r.copies.KeepReserve(ctx) }

// RunTask implements [node.TaskRunner].
func (r *Runtime) RunTask(ctx context.Context, c cluster.Container, env node.TaskEnv) cluster.TaskResult {
	return r.tasks.RunTask(ctx, c, env)
}

// OpenSnapshotFile implements [node.TaskRunner].
func (r *Runtime) OpenSnapshotFile(c cluster.Container, name string) (io.ReadCloser, int64, error) {
	return r.tasks.OpenSnapshotFile(c, name)
}

// PutSnapshotFile implements [node.TaskRunner].
func (r *Runtime) PutSnapshotFile(c cluster.Container, name string, content io.Reader, size int64) error {
	return r.tasks.PutSnapshotFile(c, name, content, size)
}

// PruneSnapshots implements [node.TaskRunner].
func (r *Runtime) PruneSnapshots(c cluster.Container) error { return r.tasks.PruneSnapshots(c) }

// Repositories implements [node.Pruner].
func (r *Runtime) Repositories() []string { return r.tasks.Repositories() }

// StoredBackups implements [node.BackupReader].
func (r *Runtime) StoredBackups(ctx context.Context, repository string) ([]cluster.StoredBackup, error) {
	return r.tasks.StoredBackups(ctx, repository)
}

// BackupManifest implements [node.BackupReader].
func (r *Runtime) BackupManifest(ctx context.Context, b cluster.BackupRef) (backup.Manifest, error) {
	return r.tasks.BackupManifest(ctx, b)
}

// UnlockRepositories implements [node.Pruner].
func (r *Runtime) UnlockRepositories(ctx context.Context) { r.tasks.UnlockRepositories(ctx) }

// Prune implements [node.Pruner].
func (r *Runtime) Prune(ctx context.Context, p cluster.Prune, env node.TaskEnv) cluster.PruneResult {
	return r.tasks.Prune(ctx, p, env)
}
