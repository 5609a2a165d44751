package task

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
	"github.com/vzcluster/vzcluster/pkg/node/internal/tartree"
)

// resumedFile is the name that a memory archive gets before its processes run.
func resumedFile(id uint64) string { return fmt.Sprintf("%d.resumed", id) }

// BootOrResume makes the container's processes: those that it was suspended with, or a new init.
func (r *Runner) BootOrResume(ctx context.Context, c cluster.Container) (warning cluster.Warning, err error) {
	warning.Diagnostic.Code = cluster.CodeGuestLimited
	if !c.IsSuspended() {
		warning.Text, err = r.boxes.Boot(ctx, c)
		return warning, err
	}
	if r.hasSnapshotFile(c, resumedFile(c.Suspended.ID)) {
		text, err := r.boxes.Boot(ctx, c)
		warning.Text = strings.TrimSuffix("its saved memory is lost: its processes ended during or right after the resume, so it was booted from its disk; "+text, "; ")
		warning.Diagnostic.Code = cluster.CodeMemoryLost
		return warning, err
	}
	if warning.Text, err = r.resumeSuspended(ctx, c); err != nil {
		return warning, fmt.Errorf("resume: %w; %sto discard its memory and boot it instead, run 'stop --force %s' and start it", err, r.resumeAgain(c, err), c.CTID)
	}
	return warning, nil
}

// resumeAgain is the advice that saves the memory, unless that is damaged or used up.
func (r *Runner) resumeAgain(c cluster.Container, err error) string {
	switch {
	case errors.Is(err, backup.ErrDamaged), errors.Is(err, backup.ErrTruncated), errors.Is(err, backup.ErrNotBackup),
		!r.hasSnapshotFile(c, cluster.MemoryFile(c.Suspended.ID)):
		return ""
	case errors.Is(err, syscall.ENOSPC):
		return fmt.Sprintf("free space on its node and run 'resume %s'; ", c.CTID)
	}
	return fmt.Sprintf("correct that and run 'resume %s'; ", c.CTID)
}

func (r *Runner) resumeSuspended(ctx context.Context, c cluster.Container) (warning string, err error) {
	id := c.Suspended.ID
	scratch := r.scratchDir(c.CTID, id)
	defer r.removeScratch(scratch)
	images := filepath.Join(scratch, "images")
	if err := errors.Join(os.MkdirAll(scratch, 0o700), sys.EmptyDir(images)); err != nil {
		return "", err
	}
	var saved cluster.Spec
	err = r.readSnapshotFile(c, cluster.MemoryFile(id), nil, func(in *backup.Reader) error {
		saved = in.Manifest.Spec
		if err := r.canResume(ctx, c, in.Manifest); err != nil {
			return err
		}
		return tartree.Extract(ctx, in, images, tartree.Options{Tree: backup.MemoryTree})
	})
	if err != nil {
		return "", err
	}
	j := jobOf(c, id)
	end, err := r.notePause(pause{Job: j, Resume: id, Saved: &saved})
	if err != nil {
		return "", err
	}
	defer end()
	b, err := r.boxes.Box(c, sandbox.Resume)
	if err != nil {
		return "", err
	}
	t, err := r.checkpoints.Restorer(ctx, j.ID, b, nil, r.logOf(j))
	if err != nil {
		return "", errors.Join(err, r.checkpoints.EndRestore(ctx, j.ID))
	}
	err = t.Restore(ctx, images, nil, func() {})
	if err == nil {
		err = failpoint.Do(ctx, failpoint.HostResume, func() error { return r.consume(ctx, c) })
	}
	if ctx = context.WithoutCancel(ctx); err == nil {
		err = t.Release(ctx, func() error { return nil }, func() {})
	}
	if err != nil && !t.Released { // nothing has run
		t.End()
		err = errors.Join(err, r.checkpoints.EndRestore(ctx, j.ID), r.unconsume(c))
	}
	if err != nil {
		return "", err
	}
	if err := r.boxes.CatchUp(ctx, c, saved); err != nil {
		return fmt.Sprintf("it may have the names and routes that its memory was saved with: %v; correct that, and restart it", err), nil
	}
	return "", nil
}

// consume makes the memory archive unusable, durably, while this host still has the right to the container.
func (r *Runner) consume(ctx context.Context, c cluster.Container) error {
	dir, err := r.snapshotDir(c)
	if err = errors.Join(err, ctx.Err(), r.copies.Claim(ctx, c)); err != nil {
		return err
	}
	return sys.RenameDurably(filepath.Join(dir, cluster.MemoryFile(c.Suspended.ID)), filepath.Join(dir, resumedFile(c.Suspended.ID)))
}

func (r *Runner) unconsume(c cluster.Container) error {
	dir, err := r.snapshotDir(c)
	if err != nil || !r.hasSnapshotFile(c, resumedFile(c.Suspended.ID)) || r.copies.Claim(context.Background(), c) != nil {
		return err
	}
	return sys.RenameDurably(filepath.Join(dir, resumedFile(c.Suspended.ID)), filepath.Join(dir, cluster.MemoryFile(c.Suspended.ID)))
}

// canResume compares this host and the container's parameters with those that its processes were saved with.
func (r *Runner) canResume(ctx context.Context, c cluster.Container, m backup.Manifest) error {
	info, err := r.info(ctx)
	if err != nil {
		return err
	}
	if m.Host == nil {
		return fmt.Errorf("%w: it holds no memory", backup.ErrDamaged)
	}
	then := cluster.Node{Name: "the host that saved it", Info: cluster.NodeInfo{Features: *m.Host}}
	now := cluster.Node{Name: "this host", Info: info}
	then.Info.Features.Transfer, now.Info.Features.Transfer = []int32{0}, []int32{0} // no agents talk
	if f := &then.Info.Features; f.CRIUVersion < info.Features.CRIUVersion {         // CRIU reads the images of its earlier versions
		f.CRIUVersion = info.Features.CRIUVersion
	}
	if why := cluster.Incompatible(then, now); why != "" {
		return errors.New(why)
	}
	if then, now := fmt.Sprint(m.Spec.Net.All()), fmt.Sprint(c.Spec.Net.All()); then != now {
		return fmt.Errorf("its processes were saved with the interfaces and addresses %s, and it has %s now", then, now)
	}
	if then, now := mounted(m.Spec), mounted(c.Spec); then != now {
		return fmt.Errorf("its processes were saved with the volumes, bind mounts and devices %s, and it has %s now", then, now)
	}
	if m.Spec.Nesting && !c.Spec.Nesting { // the image check would refuse their capabilities
		return errors.New("its processes were saved with --nesting yes, which is now off")
	}
	return hasMemoryOf(m.Spec, c.Spec)
}

// hasMemoryOf refuses limits under which saved processes may not fit. More --ram makes up for less --swap.
func hasMemoryOf(saved, s cluster.Spec) error {
	switch then, now := saved.Limits().MemoryBytes, s.Limits().MemoryBytes; {
	case now == 0:
	case then == 0:
		return fmt.Errorf("its processes were saved with --ram unlimited, and it has %dM now", now>>20)
	case now < then:
		return fmt.Errorf("its processes were saved with --ram %dM, and it has %dM now", then>>20, now>>20)
	case now+s.SwapBytes < then+saved.SwapBytes:
		return fmt.Errorf("its processes were saved with --swap %dM, and it has %dM now", saved.SwapBytes>>20, s.SwapBytes>>20)
	}
	return nil
}

// mounted names what saved processes expect beside the root.
func mounted(s cluster.Spec) string {
	all := slices.Clone(s.Devices)
	for _, v := range s.Volumes {
		if v.MountPoint != "" {
			all = append(all, v.Name+":"+v.MountPoint)
		}
	}
	for _, b := range s.Binds {
		all = append(all, b.String())
	}
	slices.Sort(all)
	return fmt.Sprint(all)
}
