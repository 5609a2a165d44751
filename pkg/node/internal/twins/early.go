package twins

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	core_x86 "github.com/checkpoint-restore/go-criu/v7/crit/images/core-x86"
	criu_core "github.com/checkpoint-restore/go-criu/v7/crit/images/criu-core"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/eventpoll"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	file_lock "github.com/checkpoint-restore/go-criu/v7/crit/images/file-lock"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/fsnotify"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/mm"
	remap "github.com/checkpoint-restore/go-criu/v7/crit/images/remap-file-path"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/timens"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// Fields of our patches.
const (
	fieldTaken          protowire.Number = 1000 // of timens_entry
	fieldDue            protowire.Number = 1000 // of timerfd_entry
	fieldCreatorUID     protowire.Number = 1000 // of inet_sk_entry, and the next
	fieldCreatorGID     protowire.Number = 1001
	fieldRobustFirst    protowire.Number = 1002 // of thread_core_entry, and the next two
	fieldRobustOffset   protowire.Number = 1003
	fieldRobustLast     protowire.Number = 1004
	fieldCPUTimers      protowire.Number = 1000 // of thread_core_entry, and the next
	fieldThreadSettings protowire.Number = 1001
	fieldMemory         protowire.Number = 1000 // of task_core_entry, and the next three
	fieldContinued      protowire.Number = 1001 // up to the next are those for stops that a parent is yet to hear of
	fieldZombieUIDs     protowire.Number = 1005
	fieldZombieGIDs     protowire.Number = 1006
	fieldNetlinkType    protowire.Number = 1000 // of netlink_sk_entry
	fieldNanoseconds    protowire.Number = 1000 // of timeval
	fieldNoHangUp       protowire.Number = 1000 // of fifo_entry
)

// Fields of CRIU's that go-criu lacks.
const (
	fieldMembarrier      protowire.Number = 22 // of task_core_entry
	fieldNoNewPrivileges protowire.Number = 18 // of creds_entry, and the next
	fieldAmbient         protowire.Number = 19
	fieldPidfd           protowire.Number = 22 // of file_entry
	fieldMemfdMode       protowire.Number = 9  // of memfd_inode_entry
)

// unfit tells why twins cannot be made from a dump, or become it.
func (d *dump) unfit(mounts mountTables) error {
	if _, err := d.readLocks(); err != nil {
		return err
	}
	for _, f := range d.files {
		socket := f.GetUsk().GetMntId()
		if mounts.bound[socket] && len(f.GetUsk().GetName()) > 0 || f.Fifo != nil && d.onBind(mounts, f.Fifo.GetRegfId()) {
			return errors.New("they would make or open a socket or a FIFO in a bind mount")
		}
		if slices.ContainsFunc(f.GetIfy().GetWd(), func(w *fsnotify.InotifyWdEntry) bool { return w.GetMask()&unix.IN_ONESHOT != 0 }) {
			return errors.New("an update could use up a one-shot inotify watch")
		}
	}
	sent, err := d.inFlight()
	if err != nil || slices.ContainsFunc(sent, func(id uint32) bool { return d.withheld(mounts, id) }) {
		return cmp.Or(err, errors.New("a connection, or a file in a bind mount, is in flight"))
	}
	signals := uint64(0)
	for _, p := range d.processes {
		signals += p.pending()
	}
	type object struct{ kind, id uint32 }
	used := map[object]bool{}
	for _, pid := range slices.Sorted(maps.Keys(d.processes)) {
		p := d.processes[pid]
		if p.state() == zombie {
			continue
		}
		for kind, id := range []uint32{p.ids.GetVmId(), p.ids.GetFilesId(), p.ids.GetFsId(), p.ids.GetSighandId()} {
			if used[object{uint32(kind), id}] {
				return fmt.Errorf("%s shares its memory, descriptors or directories with another", p.name())
			}
			used[object{uint32(kind), id}] = true
		}
		if limits := p.threads[0].core.Tc.GetRlimits().GetRlimits(); p.pending() > 0 && len(limits) > unix.RLIMIT_SIGPENDING && limits[unix.RLIMIT_SIGPENDING].GetCur() < signals {
			return fmt.Errorf("%s may not queue its pending signals", p.name())
		}
		if why := p.unfit(mounts); why != "" {
			return fmt.Errorf("%s %s", p.name(), why)
		}
	}
	return nil
}

func (d *dump) onBind(mounts mountTables, id uint32) bool {
	return mounts.bound[d.files[id].GetReg().GetMntId()]
}

func (p *process) unfit(mounts mountTables) string {
	if p.vdso() == nil {
		return "has no vDSO"
	}
	for _, a := range p.mm.Vmas {
		if a.GetStatus()&^knownAreas != 0 {
			return "maps a socket, a device or a shadow stack"
		}
		if a.GetStatus()&areaPrivateFile != 0 && p.dump.onBind(mounts, uint32(a.GetShmid())) {
			return "has a private mapping of a file in a bind mount"
		}
	}
	for _, t := range p.threads {
		if t.core.GetThreadInfo().GetGpregs().GetMode() != core_x86.UserX86RegsMode_NATIVE || t.core.GetThreadInfo() == nil {
			return "is no 64-bit x86 program"
		}
		if a := p.areaAt(t.core.GetThreadInfo().GetClearTidAddr()); a != nil && a.GetFlags()&unix.MAP_SHARED != 0 {
			return "has a thread whose end would write to shared memory"
		}
	}
	return ""
}

func isConnection(f *fdinfo.FileEntry) bool {
	return f.GetIsk().GetProto() == unix.IPPROTO_TCP && f.GetIsk().GetDstPort() != 0
}

// withheld tells whether a file of the early dump is one that twins get only at the end.
func (s *Set) withheld(id uint32) bool { return s.early.withheld(s.mounts, id) }

func (d *dump) withheld(mounts mountTables, id uint32) bool {
	return isConnection(d.files[id]) || d.onBind(mounts, id)
}

func (s *Set) withheldArea(a *area) bool {
	return a.GetStatus()&areaSharedFile != 0 && s.withheld(uint32(a.GetShmid()))
}

// given is a process of the early dump without those.
func (s *Set) given(p *process) *process {
	q := *p
	q.fds = maps.Clone(p.fds)
	maps.DeleteFunc(q.fds, func(_ int, f *fdinfo.FdinfoEntry) bool { return s.withheld(f.GetId()) })
	if slices.ContainsFunc(p.mm.Vmas, s.withheldArea) {
		q.mm = proto.CloneOf(p.mm)
		q.mm.Vmas = slices.DeleteFunc(q.mm.Vmas, s.withheldArea)
	}
	return &q
}

// calm replaces images by those of twins: without what is withheld, locks, running timers and pending signals. The decoded dump stays as it
// came. taken is this host's CLOCK_MONOTONIC when its clocks were read.
func (s *Set) calm(taken time.Duration) error {
	d := s.early
	for name := range d.clocks {
		if err := edit(d, name, &timens.TimensEntry{}, func(e *timens.TimensEntry) bool { criuimg.AddNumber(e, fieldTaken, uint64(taken)); return true }); err != nil {
			return err
		}
	}
	if err := edit(d, lockImage, &file_lock.FileLockEntry{}, func(*file_lock.FileLockEntry) bool { return false }); err != nil {
		return err
	}
	if err := edit(d, "remap-fpath.img", &remap.RemapFilePathEntry{}, func(r *remap.RemapFilePathEntry) bool { return !s.withheld(r.GetOrigId()) }); err != nil {
		return err
	}
	holders := map[uint32]*process{}
	for _, p := range d.processes {
		if err := s.calmProcess(p); err != nil {
			return err
		}
		for _, f := range p.fds {
			holders[f.GetId()] = p
		}
	}
	return edit(d, "files.img", &fdinfo.FileEntry{}, func(f *fdinfo.FileEntry) bool {
		if f.Tfd != nil {
			disarm(f.Tfd)
		}
		if p := holders[f.GetId()]; f.Epfd != nil && p != nil {
			f.Epfd.Tfd = slices.DeleteFunc(f.Epfd.Tfd, func(e *eventpoll.EventpollTfdEntry) bool { return s.withheld(p.watched(e)) })
		}
		return !isConnection(f)
	})
}

func (s *Set) calmProcess(p *process) (err error) {
	for _, t := range p.threads {
		if hasEvents(t.core) {
			err = errors.Join(err, edit(s.early, image("core", t.id), &criu_core.CoreEntry{}, func(c *criu_core.CoreEntry) bool { dropEvents(c); return true }))
		}
	}
	if p.state() == zombie {
		return err
	}
	given := s.given(p)
	if len(given.fds) < len(p.fds) {
		err = errors.Join(err, edit(s.early, image("fdinfo", int(p.ids.GetFilesId())), &fdinfo.FdinfoEntry{}, func(f *fdinfo.FdinfoEntry) bool { return !s.withheld(f.GetId()) }))
	}
	if given.mm != p.mm {
		err = errors.Join(err, edit(s.early, image("mm", p.pid), &mm.MmEntry{}, func(m *mm.MmEntry) bool { m.Vmas = given.mm.Vmas; return true }))
	}
	return err
}

// edit replaces an image by one with the entries that keep has changed and returned true for.
func edit[M proto.Message](d *dump, name string, entry M, keep func(M) bool) error {
	img, err := criuimg.Open(filepath.Join(d.dir, name), entry)
	if os.IsNotExist(err) {
		return nil
	}
	if err != nil {
		return err
	}
	img.Entries = slices.DeleteFunc(img.Entries, func(e M) bool { return !keep(e) })
	return img.Save()
}
