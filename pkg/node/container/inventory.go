package container

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/opencontainers/runc/libcontainer"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/internal/inventory"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/copies"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// records is the runtime as an [inventory.Keeper].
type records struct{ r *Runtime }

func (k records) Records(want func(cluster.CopyRole, string) bool) ([]cluster.CopyRecord, error) {
	r := k.r
	recorded, err := os.ReadDir(r.copies.ConfDir())
	if err != nil && !diskLost(err) {
		return nil, err
	}
	started, err := os.ReadDir(r.boxes.StateRoot())
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var ctids []string
	for _, e := range append(recorded, started...) {
		if ctid := strings.TrimSuffix(e.Name(), ".json"); sys.IsCTID(ctid) {
			ctids = append(ctids, ctid)
		}
	}
	slices.Sort(ctids)
	all := r.standby.Records(func(ctid string) bool { return want(cluster.HeldAsReplica, ctid) })
	for _, ctid := range slices.Compact(ctids) {
		stopped := want(cluster.HeldInPart, ctid)
		if stopped {
			rec, unread := copies.ReadRecord(r.copies.ConfPath(ctid))
			if lost, unlisted := r.copies.LostVolumes(rec.Spec), r.copies.UnlistedVolumes(rec.Spec); unread == nil && len(lost)+len(unlisted) > 0 {
				all = append(all, cluster.CopyRecord{CopyName: cluster.CopyName{CTID: ctid, Epoch: rec.Epoch}, Role: cluster.HeldInPart, Lost: lost, Unlisted: unlisted})
			}
		}
		role := cluster.HeldWithoutRoot
		if !want(role, ctid) {
			if role = cluster.HeldAsContainer; !want(role, ctid) {
				continue
			}
		}
		task, unfinished := r.tasks.Unfinished(ctid) // before the record, which has its result by the time that it ends
		rec, unread := copies.ReadRecord(r.copies.ConfPath(ctid))
		if noted := rec.Spec.Task; unfinished && (noted.ID < task.ID || noted.ID == task.ID && noted.Open) {
			rec.Spec.Task = task
		}
		one := rec.Describe(role)
		if one.CTID = ctid; role == cluster.HeldWithoutRoot {
			_, st, _, err := r.boxes.Running(ctid)
			one.Runs = err != nil || st != libcontainer.Stopped
		}
		known := true
		if stopped {
			one.Overtaken, known = r.copies.Overtaken(rec)
		}
		if unread == nil && known || one.Runs {
			all = append(all, one)
		}
	}
	return all, nil
}

func (k records) Survey(ctx context.Context, storage string, ctids []string) ([]cluster.StorageDirectory, error) {
	return k.r.copies.Survey(ctx, storage, ctids)
}

func (k records) Rebuild(ctx context.Context, c cluster.Container) error {
	defer k.r.copies.Lock(c.CTID)()
	if _, _, err := k.r.copies.Held(c.CTID); !errors.Is(err, copies.ErrNoRecord) {
		return err
	}
	k.r.log.Warn("a root has no record, and gets the masters'", "ctid", c.CTID, "epoch", c.Epoch)
	return cmp.Or(k.r.copies.MakeDirs(), k.r.copies.Record(ctx, copies.Unapplied(c)))
}

func (k records) Halt(_ context.Context, c cluster.Container) error {
	defer k.r.copies.Lock(c.CTID)()
	return k.r.boxes.Clean(c.CTID)
}

// Room is what the agent has to leave on the disk when it stores and unpacks templates.
func (k records) Room(ctx context.Context, want uint64) (fstree.Room, error) {
	return k.r.copies.Room(ctx, "", want)
}

func (k records) Protect(all []inventory.Guarantee) error { return k.r.boxes.Cgroups().Protect(all) }

func (k records) Usable() (uint64, error) { return k.r.copies.Usable() }
