package cluster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// TaskKind says what a [Task] does.
type TaskKind string

// The kinds of tasks.
const (
	TaskBackup          TaskKind = "backup"           // writes an archive to a stream, or to a restic repository
	TaskImport          TaskKind = "import"           // makes a new container from an archive: a restored backup, or a clone
	TaskSnapshot        TaskKind = "snapshot"         // creates a snapshot
	TaskRestoreSnapshot TaskKind = "snapshot restore" // replaces the container's files, and its memory if Task.Memory
	TaskSuspend         TaskKind = "suspend"
	TaskDeleteVolume    TaskKind = "volume delete" // store format 5
	TaskMoveVolume      TaskKind = "volume move"   // takes a volume over from another container of the node. Store format 5
)

// MaxClones is how many clones one request may make: their records share a transaction.
const MaxClones = 50

// Task is a long operation that a container's node carries out. While it is open it locks the container, as a migration does.
// A container's record keeps its latest task. Store format 4.
type Task struct {
	ID     uint64   `json:"id"` // increases with each task of the container
	Kind   TaskKind `json:"kind"`
	Open   bool     `json:"open,omitempty"`
	Cancel bool     `json:"cancel,omitempty"` // the operator has asked to end it
	// CancelledBy names the job or the user that has asked. Store format 5.
	CancelledBy string `json:"cancelled_by,omitempty"`

	Snapshot    string `json:"snapshot,omitempty"` // the name of the snapshot to create or restore
	Description string `json:"description,omitempty"`
	Memory      bool   `json:"memory,omitempty"`

	Repository string    `json:"repository,omitempty"` // of a backup; empty: a client reads it
	Keep       Retention `json:"keep,omitzero"`
	// PruneLater: a [Prune] applies Keep, and the container's node is not told of it. Store format 5.
	PruneLater bool `json:"prune_later,omitempty"`
	// Exclude is what a backup leaves out, or what Source lacks. Store format 5.
	Exclude *Exclusions `json:"exclude,omitempty"`
	// Source is the backup that an import reads in the place of a stream, or a [TaskRestoreSnapshot] in the place of a snapshot. Store format 5.
	Source BackupRef `json:"source,omitzero"`
	// Lost is set in an import that recovers a container. Store format 5.
	Lost LostHome `json:"lost,omitzero"`

	NewIdentity bool `json:"new_identity,omitempty"` // an import replaces the machine ID and the SSH host keys
	// Local: the files stay on the node, and need no archive. A snapshot may be a tree of reflinks; a backup keeps its copy for the imports
	// that name its container in From. Store format 5.
	Local bool `json:"local,omitempty"`

	// Store format 5.
	AllVolumes bool    `json:"all_volumes,omitempty"` // a backup is for a clone, and holds the volumes with backup=no too
	Volume     *Volume `json:"volume,omitempty"`      // to delete, or as it is to be after its move
	From       string  `json:"from,omitempty"`        // the CTID that has the volume so far
	FromName   string  `json:"from_name,omitempty"`   // the volume's name there
	// To is the receiver's CTID in the giver's task of a move. That task only locks the giver: no node carries it out.
	To string `json:"to,omitempty"`

	// Ports are the forwards that an open backup is to record. Store format 6.
	Ports *Ports `json:"ports,omitempty"`

	// Rebuild is set in a [TaskRestoreSnapshot] that makes the root anew. Store format 6.
	Rebuild *Rebuild `json:"rebuild,omitempty"`
	// Undo: a [TaskRestoreSnapshot] undoes a rebuild, and fails like one if the root has data. Store format 6.
	Undo bool `json:"undo,omitempty"`

	TaskResult
	Began time.Time `json:"began"`
	Ended time.Time `json:"ended,omitzero"`
}

// TaskResult is what a node reports of a finished task.
type TaskResult struct {
	Error   string        `json:"error,omitempty"`
	Warning string        `json:"warning,omitempty"`
	Pause   time.Duration `json:"pause,omitempty"` // how long the container was frozen
	Bytes   uint64        `json:"bytes,omitempty"` // written; for a repository, added to it
	// NeedsInodes: the saved processes would break if the container's files got other inode numbers.
	NeedsInodes bool `json:"needs_inodes,omitempty"`
	// ResticID names the snapshot that a backup made in its repository.
	ResticID string `json:"restic_id,omitempty"`
	// Template is that of the backup from which a container was recovered. Store format 6.
	Template string `json:"template,omitempty"`
	// Diagnostic is that of Error, or else of Warning. Since [Format6].
	Diagnostic Diagnostic `json:"diagnostic,omitzero"`
}

// TaskRange is the task IDs between two others.
type TaskRange struct {
	After  uint64 `json:"after"`
	Before uint64 `json:"before"`
}

// TaskCancelled begins the error of a task that was cancelled.
const TaskCancelled = "it was cancelled"

// Cancelled reports whether the task has ended on request.
func (r TaskResult) Cancelled() bool { return r.Diagnostic.OrLegacy(r.Error).Code == CodeCancelled }

// TaskJob is the ID of the container's latest task among all jobs.
func (c Container) TaskJob() string { return fmt.Sprintf("task/%s.%d", c.CTID, c.Task.ID) }

// Title names the task for people.
func (t Task) Title() string {
	if t.Source.ID != "" {
		return "restore"
	}
	if t.Rebuild != nil {
		return "rebuild"
	}
	return string(t.Kind)
}

// Stops reports whether the task ends the container's processes or makes its files. The container's state is then not known until it ends.
func (t Task) Stops() bool {
	return t.Kind == TaskSuspend || t.Kind == TaskRestoreSnapshot || t.Kind == TaskImport
}

// TakesVolume reports whether the task takes a volume from its container, which must not start meanwhile.
func (t Task) TakesVolume() bool { return t.Kind == TaskDeleteVolume || t.To != "" }

// AwaitsNode reports whether only its node can tell what the task has done to the container's processes or volumes.
func (t Task) AwaitsNode() bool {
	return t.Kind == TaskSuspend || t.Kind == TaskRestoreSnapshot || t.Volume != nil
}

// Reopen asks the node for the result of a task that is in doubt. What has not begun there is cancelled.
func (t *Task) Reopen() {
	t.Open, t.Cancel, t.TaskResult, t.Ended = true, true, TaskResult{}, time.Time{}
}

// OpenTask makes t the container's task. IDs follow the clock, so that none repeats after the cluster's records were restored.
func (c *Container) OpenTask(t Task, now time.Time) {
	t.ID, t.Open, t.Began = max(c.Task.ID+1, uint64(max(now.UnixMilli(), 0))), true, now
	if c.Task.Source.ID != "" {
		c.LastRestore = new(c.Task)
	}
	c.Task = t
}

// CloseTask ends the open task, and records what it has made.
func (c *Container) CloseTask(r TaskResult, now time.Time) {
	t := &c.Task
	if r.Cancelled() && t.CancelledBy != "" {
		r.Error += " by " + t.CancelledBy
	}
	if t.Warning != "" && r.Error == "" { // the masters' own, from when it was opened
		r.Warning = strings.TrimPrefix(r.Warning+"; "+t.Warning, "; ")
	}
	if r.Error != "" {
		r.Diagnostic = cmp.Or(r.Diagnostic.OrLegacy(r.Error), Diagnose(CodeFailed, ContainerRef(c.CTID)))
	} else if r.Warning != "" {
		r.Diagnostic = cmp.Or(r.Diagnostic, Diagnose(CodeLeftOut, ContainerRef(c.CTID)))
	}
	t.Open, t.Cancel, t.TaskResult, t.Ended, t.Ports = false, false, r, now, nil
	if t.Repository != "" && t.Repository == c.Backups.Repository {
		if c.Backups.LastError = r.Error; r.Error == "" {
			c.Backups.LastSuccess = t.Began
		}
	}
	if r.Error != "" {
		return
	}
	made := Snapshot{ID: t.ID, Name: t.Snapshot, Description: t.Description, Memory: t.Memory, Bytes: r.Bytes, NeedsInodes: r.NeedsInodes, Created: t.Began}
	switch t.Kind {
	case TaskImport: // its client has to see this result, and may start the container, before a backup locks it
		if soonest := now.Add(time.Minute); t.Source.ID == "" && c.Backups.Schedule != "" && c.Backups.Next.Before(soonest) {
			c.Backups.Next = soonest
		}
	case TaskDeleteVolume:
		c.Spec.Volumes = slices.DeleteFunc(slices.Clone(c.Spec.Volumes), func(v Volume) bool { return v.Name == t.Volume.Name })
		c.SpecGen++
	case TaskMoveVolume:
		if t.From != "" {
			c.receive(*t.Volume)
		}
	case TaskSnapshot:
		for _, v := range c.Spec.Volumes {
			made.Volumes = append(made.Volumes, v.Name)
		}
		c.Snapshots = append(c.Snapshots[:len(c.Snapshots):len(c.Snapshots)], made) // the array is shared with older states of the store
	case TaskSuspend, TaskRestoreSnapshot:
		if c.Suspended = (Snapshot{}); t.Memory {
			c.Suspended = made
		}
		if t.Kind == TaskRestoreSnapshot {
			c.rootReplaced(made)
		}
	}
}

// receive adds a volume whose files are in place. If the node cannot mount it, it stays as a detached one.
func (c *Container) receive(v Volume) {
	if v.MountPoint != "" {
		detached := v
		detached.MountPoint = ""
		c.AttachmentsBefore = new(c.Spec.WithVolume(detached).Attachments())
	}
	c.Spec = c.Spec.WithVolume(v)
	c.SpecGen++
}

// TaskInDoubt tells whether the container's last task has ended without a verdict: it was cancelled while its node was offline, or the node
// lacked the disk that tells. It may have done its work all the same, so the masters open it again.
func (c Container) TaskInDoubt() bool {
	t := c.Task
	offline := t.AwaitsNode() && t.Diagnostic.Code == CodeNodeOffline && t.Diagnostic.Object == NodeRef(c.Node)
	return !t.Open && (offline || t.Diagnostic.Code == CodeTaskInDoubt) && c.State != ContainerDestroying
}

// SwapInDoubt is [Container.TaskInDoubt] of a [TaskRestoreSnapshot].
func (c Container) SwapInDoubt() bool { return c.Task.Kind == TaskRestoreSnapshot && c.TaskInDoubt() }

// SwapAbandoned tells whether a failover has ended [Container.SwapInDoubt], and the new owner has not reported its copy yet. On shared storage
// that puts the former files back first, so no other task may take this one's place.
func (c Container) SwapAbandoned() bool {
	return c.Task.Kind == TaskRestoreSnapshot && c.Task.Diagnostic.Code == CodeTakenOver
}
