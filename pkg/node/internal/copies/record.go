package copies

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/internal/durable"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// Record is what this host durably knows of its copy of a container: for which epoch it holds it, and which orders it has carried out.
type Record struct {
	CTID    string            `json:"ctid"`
	Epoch   cluster.Epoch     `json:"epoch"`
	RunGen  uint64            `json:"run_gen"`
	SpecGen uint64            `json:"spec_gen"`
	Spec    cluster.Container `json:"container"` // as last ordered
	// Refused are the parameters of the last change if it has failed and the masters keep it. Spec then has the former ones; or, if all that
	// failed is that the running container did not fit, only the former memory limit.
	Refused *cluster.Spec `json:"refused,omitempty"`
	// Omitted says what its files did not get when it was made here. The masters keep that.
	Omitted string `json:"omitted,omitempty"`
	// Warning is about the last start or stop. The masters keep that too.
	Warning cluster.Warning `json:"warning,omitzero"`
}

// ErrNoRecord says that a copy's record is gone or damaged. Its epoch then counts as 0.
var ErrNoRecord = errors.New("no readable record")

// RecordOf is the record of a copy that has carried out all of c's orders.
func RecordOf(c cluster.Container) Record {
	return Record{CTID: c.CTID, Epoch: c.Epoch, RunGen: c.RunGen, SpecGen: c.SpecGen, Spec: c}
}

// Unapplied is the record of files that are c's, but on which none of its orders is known to be carried out.
func Unapplied(c cluster.Container) Record {
	if c.RevertAttachments(); c.DiskBefore != nil {
		c.Spec, c.DiskBefore = c.Spec.WithDisk(*c.DiskBefore), nil
	}
	c.RunGen, c.SpecGen = 0, 0
	return RecordOf(c)
}

// WriteRecord replaces a record's file; when it returns the record survives a crash of the host.
func WriteRecord(path string, rec Record) error {
	b, err := json.MarshalIndent(rec, "", "  ")
	if err != nil {
		return fmt.Errorf("write record: %w", err)
	}
	if err := durable.WriteFile(path, append(b, '\n'), 0o600); err != nil {
		return fmt.Errorf("write record: %w", err)
	}
	return nil
}

// Record replaces the record of this host's copy of a container.
func (s *Store) Record(ctx context.Context, rec Record) error {
	return failpoint.Do(ctx, failpoint.HostRecord, func() error { return WriteRecord(s.ConfPath(rec.CTID), rec) })
}

// ReadRecord returns os.ErrNotExist if there is none.
func ReadRecord(path string) (Record, error) {
	var rec Record
	b, err := os.ReadFile(path)
	if err != nil {
		return rec, err
	}
	if err := json.Unmarshal(b, &rec); err != nil {
		return Record{}, fmt.Errorf("read record %s: %w: %w", path, ErrNoRecord, err)
	}
	return rec, nil
}

// Held returns the record of the live copy of ctid; ok is false if this host holds none.
func (s *Store) Held(ctid string) (rec Record, ok bool, err error) {
	if fi, err := os.Lstat(s.RootDir(ctid)); err != nil || (!fi.IsDir() && fi.Mode()&fs.ModeSymlink == 0) {
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return rec, false, err
		}
		return rec, false, nil
	}
	rec, err = ReadRecord(s.ConfPath(ctid))
	if errors.Is(err, fs.ErrNotExist) {
		return rec, false, fmt.Errorf("%s has a root but %w", ctid, ErrNoRecord)
	}
	return rec, err == nil, err
}

// HeldFor returns the record of the live copy if it is the one that an order is for.
func (s *Store) HeldFor(c cluster.Container) (Record, error) {
	rec, ok, err := s.Held(c.CTID)
	if err != nil {
		return rec, err
	}
	if !ok {
		return rec, errors.New("this host holds no copy of it")
	}
	if rec.Epoch > c.Epoch {
		return rec, fmt.Errorf("the request is for epoch %d, the copy is held for %d", c.Epoch, rec.Epoch)
	}
	return rec, nil
}

// Foreign reports whether a directory belongs to no container, such as lost+found where the roots have a file system of their own.
func (s *Store) Foreign(name string) bool {
	if cluster.ValidateCTID(name) == nil {
		return false
	}
	_, err := os.Lstat(s.ConfPath(name))
	return errors.Is(err, fs.ErrNotExist)
}

// StagedCopies lists the copies that are being made.
func (s *Store) StagedCopies() ([]node.Copy, error) {
	es, err := os.ReadDir(s.StagingBase())
	if err != nil {
		return nil, err
	}
	var cs []node.Copy
	for _, e := range es {
		ctid, attempt, ok := strings.Cut(e.Name(), ".")
		if !ok || !sys.IsCTID(ctid) {
			continue
		}
		rec, err := ReadRecord(StageRecord(s.StageDir(ctid, attempt)))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.log.Warn("a staged copy cannot be read", "ctid", ctid, "attempt", attempt, "err", err)
		}
		c := node.Copy{CTID: ctid, Epoch: rec.Epoch, State: cluster.CopyStaged}
		if attempt == CreateAttempt {
			c.State = cluster.CopyCreating
		}
		cs = append(cs, c)
	}
	return cs, nil
}

// RetiredCopies lists the dead copies that are being removed.
func (s *Store) RetiredCopies() ([]node.Copy, error) {
	es, err := os.ReadDir(s.RetiredBase())
	if err != nil {
		return nil, err
	}
	var cs []node.Copy
	for _, e := range es {
		ctid, epoch, ok := strings.Cut(e.Name(), ".")
		n, err := strconv.ParseUint(epoch, 10, 64)
		if !ok || err != nil || !sys.IsCTID(ctid) {
			continue
		}
		cs = append(cs, node.Copy{CTID: ctid, Epoch: cluster.Epoch(n), State: cluster.CopyRetired})
	}
	return cs, nil
}

// CheckIDs refuses a record whose CTID or range of ids makes no sense.
func CheckIDs(c cluster.Container) error {
	if c.CTID == "" {
		return errors.New("a container without a CTID")
	}
	for _, d := range c.CTID {
		if d < '0' || d > '9' {
			return fmt.Errorf("CTID %q is not a number", c.CTID)
		}
	}
	if c.Spec.Privileged != (c.IDBase == 0) {
		return fmt.Errorf("container %s: privileged is %t, but its range of ids begins at %d", c.CTID, c.Spec.Privileged, c.IDBase)
	}
	return nil
}

// NoteSnapshots stores c's snapshots and latest task in its record, so that restored masters learn of them. A list that is out of date changes nothing.
func (s *Store) NoteSnapshots(c cluster.Container) error {
	defer s.Lock(c.CTID)()
	return s.NoteTask(c)
}

// NoteTask is [Store.NoteSnapshots] for a caller that has the lock. A new root's template goes with the task that has made it.
func (s *Store) NoteTask(c cluster.Container) error {
	rec, ok, err := s.Held(c.CTID)
	was := &rec.Spec
	if !ok || c.Task.ID < was.Task.ID {
		return err
	}
	if c.Task.ID == was.Task.ID && !was.Task.Open && len(c.SnapshotFiles()) >= len(was.SnapshotFiles()) { // between tasks the list only shrinks
		return nil
	}
	if c.Task.Kind == cluster.TaskRestoreSnapshot {
		was.Spec.Template, was.Digest = c.Spec.Template, c.Digest
	}
	was.Task, was.Snapshots, was.Suspended, was.LastBackup = c.Task, c.Snapshots, c.Suspended, c.LastBackup
	return WriteRecord(s.ConfPath(c.CTID), rec)
}

// Describe is the record as the masters get it. A change of the files counts as pending only while it is.
func (r Record) Describe(role cluster.CopyRole) cluster.CopyRecord {
	out, c := cluster.CopyRecord{CopyName: cluster.CopyName{CTID: r.CTID, Epoch: r.Epoch}, Role: role}, r.Spec
	if r.SpecGen >= c.SpecGen {
		c.DiskBefore, c.AttachmentsBefore = nil, nil
	}
	if r.Epoch != 0 {
		out.Container = &c
	}
	return out
}
