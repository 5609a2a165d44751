package twins

import (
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
	"github.com/checkpoint-restore/go-criu/v7/crit/images/timens"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// Fields of our patches.
const (
	fieldTaken        protowire.Number = 1000 // of timens_entry
	fieldDue          protowire.Number = 1000 // of timerfd_entry
	fieldCreatorUID   protowire.Number = 1000 // of inet_sk_entry, and the next
	fieldCreatorGID   protowire.Number = 1001
	fieldRobustFirst  protowire.Number = 1002 // of thread_core_entry, and the next two
	fieldRobustOffset protowire.Number = 1003
	fieldRobustLast   protowire.Number = 1004
)

// unfit tells why twins cannot be made from a dump, or become it.
func (d *dump) unfit() error {
	if raw := d.rest["filelocks.img"]; raw != nil {
		const lease = 8
		locks, err := criuimg.Decode(raw, &file_lock.FileLockEntry{})
		if err != nil {
			return err
		}
		if slices.ContainsFunc(locks, func(l *file_lock.FileLockEntry) bool { return l.GetFlag()&lease != 0 }) {
			return errors.New("a lease would hold up the copy of its file")
		}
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
		if why := p.unfit(); why != "" {
			return fmt.Errorf("%s %s", p.name(), why)
		}
	}
	return nil
}

func (p *process) unfit() string {
	switch {
	case len(p.mm.Aios) > 0:
		return "has a ring for asynchronous I/O"
	case p.vdso() == nil:
		return "has no vDSO"
	}
	for _, a := range p.mm.Vmas {
		if a.GetStatus()&^knownAreas != 0 {
			return "maps a socket, a device or a shadow stack"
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

// isConnection tells whether a file is one that twins get only at the end.
func isConnection(f *fdinfo.FileEntry) bool {
	return f.GetIsk().GetProto() == unix.IPPROTO_TCP && f.GetIsk().GetDstPort() != 0
}

// calm replaces images by those of twins: without TCP connections, running timers and pending signals. The decoded dump stays as it came.
// taken is this host's CLOCK_MONOTONIC when its clocks were read.
func (d *dump) calm(taken time.Duration) error {
	for name := range d.clocks {
		if err := edit(d, name, &timens.TimensEntry{}, func(e *timens.TimensEntry) bool { criuimg.AddNumber(e, fieldTaken, uint64(taken)); return true }); err != nil {
			return err
		}
	}
	holders := map[uint32]*process{}
	for _, p := range d.processes {
		if err := d.calmProcess(p); err != nil {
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
			f.Epfd.Tfd = slices.DeleteFunc(f.Epfd.Tfd, func(e *eventpoll.EventpollTfdEntry) bool { return isConnection(d.files[p.watched(e)]) })
		}
		return !isConnection(f)
	})
}

func (d *dump) calmProcess(p *process) error {
	for _, t := range p.threads {
		if !hasEvents(t.core) {
			continue
		}
		if err := edit(d, image("core", t.id), &criu_core.CoreEntry{}, func(c *criu_core.CoreEntry) bool { dropEvents(c); return true }); err != nil {
			return err
		}
	}
	stays := func(f *fdinfo.FdinfoEntry) bool { return !isConnection(d.files[f.GetId()]) }
	for _, f := range p.fds {
		if !stays(f) {
			return edit(d, image("fdinfo", int(p.ids.GetFilesId())), &fdinfo.FdinfoEntry{}, stays)
		}
	}
	return nil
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
