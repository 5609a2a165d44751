package migrate

import (
	"context"
	"errors"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/migrate/basis"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/pkg/migrate/rootsync"
)

// ErrLost: Release found no tasks to release: they died with the agent or the host that held them. The files are live, nothing runs,
// and what is left to do is an ordinary cold start at the owner (R9, R11).
var ErrLost = errors.New("the restored processes are gone")

// Attempt names one attempt to move one container; everything made for it carries this name, so that nothing late or repeated of
// another attempt can touch it (R4, R6, R7).
type Attempt struct {
	ID        string            // the migration's id
	Epoch     cluster.Epoch     // of the container when the attempt was planned
	Container cluster.Container // the record, with Node still the source
	// Storage, if not nil, is where all its volumes are to be afterwards: see [cluster.Spec.OnStorage].
	Storage *string `json:",omitempty"`
	// Audit: the held target is compared with the frozen source before the vote. Only in live modes.
	Audit bool `json:",omitempty"`
	// Standby is [cluster.Migration.Standby].
	Standby bool `json:",omitempty"`
}

// Arrived returns the record with the spec that the container has after the commit.
func (a Attempt) Arrived() cluster.Container {
	c := a.Container
	if a.Storage != nil {
		c.Spec = c.Spec.OnStorage(*a.Storage)
	}
	return c
}

// Copies tells whether the files of one of the container's volumes are transferred. If not, both nodes reach them on shared storage.
func (a Attempt) Copies(v cluster.Volume) bool { return v.Storage == "" || a.Storage != nil }

// SourceEngine is what the source's side of a migration needs of the container runtime. All calls are idempotent and work after a
// restart of the agent: what they need to know is in the kernel (freezer state, bridge port state) and in the journal.
//
// The contract: frozen and fenced on success, running on failure.
type SourceEngine interface {
	// Preflight tells why the container cannot be dumped now, in words for the operator; nil if it can. The container runs on.
	Preflight(ctx context.Context, a Attempt) error
	// MemoryUsed is how many bytes of memory the container has that move with it: those of its processes and of files that exist only there, and not what the
	// kernel keeps of files on a disk.
	MemoryUsed(a Attempt) (uint64, error)
	// Root is the directory that is the container's root on the host's file system.
	Root(a Attempt) string
	// ConsoleLog is the file with what init wrote to its console.
	ConsoleLog(a Attempt) string
	// Track begins to note what changes below Root; the migration closes it. nil and the reason if that can't be done here: then every round
	// looks at every file, the last one under the freeze included.
	Track(ctx context.Context, a Attempt) (rootsync.Tracker, error)
	// CopyMemory begins to copy the memory of the container's processes while they run; the migration closes it when the attempt is over here. nil
	// and the reason if that can't be done: then all of it comes with the dump. The container runs.
	CopyMemory(ctx context.Context, a Attempt) (memory.Source, error)
	// Arm starts whatever can be started before the freeze (CRIU, which has its request and waits, the frame holder). The container runs.
	Arm(ctx context.Context, a Attempt) error
	// Throttle lets the container have that share of the CPU time that it used before it was first slowed down, in (0, 1]; 1 ends it. Freezing and thawing end it, too.
	Throttle(ctx context.Context, a Attempt, share float64) error
	// Freeze cuts the network off (frames for the container are held, not dropped) and freezes all its tasks.
	// On failure the container runs and its network is back.
	Freeze(ctx context.Context, a Attempt) error
	// Halt stops the container as an order of its operator does; it then stays stopped until somebody starts it. For migrations that are not live.
	// One that does not run is left alone.
	Halt(ctx context.Context, a Attempt) error
	// Dump writes CRIU's images into dir. The container is frozen before it, and stands still after it, whether it succeeds or not. With last, a round after those of
	// CopyMemory, the images have the content of no page, and what the target does not have of it yet goes over that round. ready may be called with the paths
	// of images that will not change any more, one at a time and before Dump returns; its error fails the dump.
	Dump(ctx context.Context, a Attempt, dir string, last *memory.Round, ready func(image string) error) (memory.Sent, error)
	// EndDump waits until the container is as frozen as before Dump, which has succeeded. Nobody may promise anything about it earlier.
	EndDump(ctx context.Context, a Attempt) error
	// ReadMemory opens the memory of the frozen container's processes, for a post-copy: read fills buf with whole pages of a process from first on. It is an
	// error if they are gone.
	ReadMemory(a Attempt) (read func(id, first uint64, buf []byte) error, err error)
	// Thaw carries out the verdict abort: tasks run, the network is back, held frames are delivered.
	Thaw(ctx context.Context, a Attempt) error
	// Forward puts the held frames back on the wire, to the target: after the target has announced the address.
	Forward(ctx context.Context, a Attempt) error
	// Destroy kills the frozen tasks without letting one of them run, and removes the copy. Only after the migration is Done.
	Destroy(ctx context.Context, a Attempt) error
}

// TargetEngine is what the target's side needs.
type TargetEngine interface {
	// Reserve makes the staging directory of this attempt and refuses if this node owns the container (R8) or has no room.
	// It returns the directory that the root's entries are written into.
	Reserve(ctx context.Context, a Attempt) (root string, err error)
	// Staged returns what Reserve made, without making it: for a restarted agent.
	Staged(a Attempt) (root string, ok bool)
	// ImportConsoleLog takes the file over as the container's console log.
	ImportConsoleLog(ctx context.Context, a Attempt, file string) error
	// Prepare makes cgroups, network devices (bridge port closed) and mounts, and starts CRIU, which waits for images. memory is what has come so far, and
	// may still grow; nil: that is not known yet.
	Prepare(ctx context.Context, a Attempt, memory *pagestore.Store) error
	// AwaitMemory waits until what has come of the memory since Prepare is where the restored processes will have it, or ctx ends. It is an error
	// if there is no room for it.
	AwaitMemory(ctx context.Context, a Attempt) error
	// MemoryUsed is how many bytes of memory are in place, or 0 before Prepare.
	MemoryUsed(a Attempt) (uint64, error)
	// Restore restores from the images in dir and returns when every task exists and is held before its first instruction.
	// On failure, or when the agent dies, the restored tasks are killed. With memory, a sealed store, the images have the content of no page; what
	// tasks miss when they run comes from the store, which may be closed and removed when Restore has returned. Neither is changed. If dir has a
	// file LeftFile, some pages come later than the store, by way of the [pagestore.Late] beside it. begun is called at most once, when the first
	// process is about to be made.
	Restore(ctx context.Context, a Attempt, dir string, memory *pagestore.Store, begun func()) error
	// Release carries out the verdict commit: staging becomes the container's live directory, the bridge port opens, the tasks run,
	// the address is announced. Returns when the container runs and is managed by this agent under the new epoch. announced may be called before that, when
	// frames for the container find it here.
	// Called again after a crash of the agent or the host it never restores (R9): tasks that run are adopted; if there are none, the staging
	// directory is made live all the same, the copy is recorded as stopped, and the error is ErrLost.
	Release(ctx context.Context, a Attempt, epoch cluster.Epoch, announced func()) error
	// Complete waits until a container that runs since its release has all of its memory, and tells whether that is so: if it can't have it, it was killed.
	Complete(ctx context.Context, a Attempt) (bool, error)
	// AddFormer adds the files that aborted attempts to move the container here have brought. They are removed when l is closed.
	AddFormer(ctx context.Context, a Attempt, l *basis.Library) error
	// Discard kills held tasks and removes everything that this attempt made here, but for what AddFormer may want.
	Discard(ctx context.Context, a Attempt) error
}
