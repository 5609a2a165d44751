package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/asleep"
	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/ahead"
	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
	"github.com/vzcluster/vzcluster/pkg/node/internal/cgroup"
	"github.com/vzcluster/vzcluster/pkg/node/internal/hostconfig"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys"
)

// roleAhead is that of the CRIU which dumps sleeping processes before the freeze.
const roleAhead = "ahd"

// memoryAndSleepers is the memory of a container whose sleeping processes are dumped ahead.
type memoryAndSleepers struct {
	*rounds
	dumper *Dumper
}

// DumpAhead dumps the processes that sleep, so that the freeze can skip those that still do. It follows a round of memory, and precedes Arm. If it fails,
// the freeze is longer.
func (m memoryAndSleepers) DumpAhead(ctx context.Context) {
	s := m.dumper
	if !hostconfig.DumpsAhead() && !s.standby || s.dump != nil || s.sleepers != nil || !s.has(ahead.Feature) || slices.Contains(turnedOff(), ahead.Feature) {
		return
	}
	s.dropFreed(ctx)
	begin, ended := time.Now(), make(chan *ahead.Sleepers, 1)
	go func() {
		sleepers, err := s.dumpAhead(ctx)
		if err != nil && ctx.Err() == nil {
			s.log.Warn("sleeping processes are left to the freeze", "err", err)
		}
		ended <- sleepers
	}()
	select {
	case s.sleepers = <-ended:
		s.log.Info("dumped ahead", "processes", s.sleepers.Len(), "took", time.Since(begin))
	case <-ctx.Done():
		go func() {
			(<-ended).Close()
			s.endAhead(context.WithoutCancel(ctx))
		}()
	}
}

// dumpAhead may outlast its context. It counts as the container's [look], so no dump begins before it has ended.
func (s job) dumpAhead(ctx context.Context) (*ahead.Sleepers, error) {
	if s.aheadLives(s.id) {
		return nil, errors.New("the CRIU of a former agent has not ended")
	}
	b, err := s.boxes.RunningBox(s.c)
	if err != nil {
		return nil, err
	}
	pids, err := cgroup.Pids(b.Cgroups)
	if err != nil {
		return nil, err
	}
	if pids = mayDumpAhead(pids, b.Init); len(pids) == 0 {
		return nil, nil
	}
	// No process is stopped in a container that cannot be dumped. Arm says why.
	if found, err := s.Blockers(ctx, s.c, 0, false); err != nil || slices.ContainsFunc(found, func(b cluster.Blocker) bool { return !b.Transient }) {
		return nil, err
	}
	mine := s.turnToLook(s.c.CTID)
	if err := mine.LockContext(ctx); err != nil {
		return nil, err
	}
	defer mine.Unlock()
	work := s.workDir(s.id, roleAhead)
	images := filepath.Join(work, "images")
	if err := errors.Join(criu.ProbeKernel(ctx, s.cfg.CRIU), sys.EmptyDir(images)); err != nil {
		return nil, err
	}
	files, err := openImageFiles(images, work)
	if err != nil {
		return nil, err
	}
	defer files.close()
	w, err := s.worker(ctx, s.id, roleAhead, criu.Config{Dumps: b.Init})
	if err != nil {
		return nil, err
	}
	hasten(w, s.log)
	opts := commonOpts(files)
	opts.Pid, opts.LeaveRunning = proto.Int32(int32(b.Init)), proto.Bool(true)
	c, err := ahead.Start(ctx, w, opts, images)
	if err != nil {
		return nil, err
	}
	namespace := func(pid int) string { link, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/pid", pid)); return link } // it has ended
	own := namespace(b.Init)
	sleepers, err := ahead.Dump(ctx, c, pids, func(pid int) bool { return namespace(pid) == own })
	if failed := c.End(); failed != nil { // it may have left an image that they share half written
		sleepers.Close()
		return nil, errors.Join(err, failed)
	}
	return sleepers, err
}

// mayDumpAhead chooses among a container's processes. CRIU needs init itself for every dump.
func mayDumpAhead(pids []int, init int) []int {
	return slices.DeleteFunc(ahead.Resting(pids), func(pid int) bool { return pid == init })
}

// aheadLives tells whether the CRIU of a job's dump ahead is still there. It ends by itself: see [ahead.CRIU].
func (e *Engine) aheadLives(id string) bool {
	now, cancel := context.WithCancel(context.Background())
	cancel()
	return errors.Is(criu.AwaitStale(now, e.workDir(id, roleAhead)), context.Canceled)
}

// endAhead removes the images, which takes its time.
func (s *Dumper) endAhead(ctx context.Context) {
	if err := s.endWork(ctx, s.id, roleAhead); err != nil {
		s.log.Warn("the images of sleeping processes were not removed", "err", err)
	}
}

// SleepersImages returns the images that are to be at the target before the freeze, in the order of their names.
func (m memoryAndSleepers) SleepersImages() []string {
	if !slices.Contains(m.dumper.Readers, ahead.Word) {
		return nil
	}
	return m.dumper.sleepers.Images()
}

// readSleepers reads their calls, so that the freeze need not.
func (s *Dumper) readSleepers(b *sandbox.Box) {
	if s.sleepers.Len() > 0 {
		pids, _ := cgroup.Pids(b.Cgroups) // the freeze reports that
		blocked.ObserveAll(slices.DeleteFunc(pids, func(pid int) bool { return asleep.Of(pid) == nil }))
	}
}

// viewer is the CRIU of a dump, as the last round of memory sees it.
type viewer struct {
	*criu.Worker
	d      *dump
	seized <-chan struct{}
}

// Held waits for CRIU. Its stop ends the last calls, and only then does the kernel write down how long they had yet to sleep.
func (v viewer) Held() {
	if v.d.sleepers.Len() == 0 {
		return
	}
	<-v.seized
	if pids, err := v.d.pids(); err == nil {
		dumpedAgain(v.d.log, v.d.sleepers.Held(pids))
	} else {
		v.d.sleepers.Close()
	}
}

// dumpedAgain takes an error after which there are no sleepers.
func dumpedAgain(log *slog.Logger, err error) {
	if err != nil {
		log.Warn("processes that were dumped ahead are dumped again", "err", err)
	}
}

// deliver moves the images of a complete dump to dir. A target that has not got the sleepers' gets them among those.
func (s *Dumper) deliver(dir string) error {
	d := s.dump
	kept, err := d.sleepers.Name(d.images)
	if d.sleepers != nil {
		s.log.Info("skipped under the freeze", "processes", kept)
	}
	if err := cmp.Or(err, sys.EmptyDir(dir)); err != nil {
		return err
	}
	if kept > 0 && !slices.Contains(s.Readers, ahead.Word) {
		return ahead.Expand(d.images, d.sleepers.Dir(), dir)
	}
	return os.NewSyscallError("rename", unix.Rename(d.images, dir)) // os.Rename refuses an empty directory, too
}

// SleepersDir has the images of the sleepers, once the source has sent them.
func (t *Restorer) SleepersDir() string { return t.ImageDir(t.id) + asleep.Suffix }

// withSleepers returns a directory with complete images.
func (t *Restorer) withSleepers(dir string) (string, error) {
	if kept, err := ahead.Kept(dir); err != nil || len(kept) == 0 {
		return dir, err
	}
	out := filepath.Join(t.workDir(t.id, roleTarget), "expanded")
	if err := sys.EmptyDir(out); err != nil {
		return "", err
	}
	return out, ahead.Expand(dir, t.SleepersDir(), out)
}
