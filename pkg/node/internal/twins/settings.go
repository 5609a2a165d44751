package twins

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"

	criu_core "github.com/checkpoint-restore/go-criu/v7/crit/images/criu-core"
	criu_sa "github.com/checkpoint-restore/go-criu/v7/crit/images/criu-sa"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/rseq"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/seccomp"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// Each function here plans the calls for some fields of two images, and clears these in both. Whatever differs after that is a misfit.

const ssDisable = 2

// thread returns nil if the process has no such thread.
func (p *process) thread(id int) *criu_core.CoreEntry {
	if i := slices.IndexFunc(p.threads, func(t thread) bool { return t.id == id }); i >= 0 {
		return p.threads[i].core
	}
	return nil
}

// before is what a thread of a twin has once all have been started.
func (c *change) before(id int) *criu_core.CoreEntry {
	if core := c.was.thread(id); core != nil {
		return core
	}
	core := born(c.was.threads[0].core)
	core.Tc, core.Ids, core.ThreadCore.RseqEntry = nil, nil, nil
	core.ThreadCore.Sas = &criu_core.ThreadSasEntry{SsSp: new(uint64), SsSize: new(uint64), SsFlags: new(uint32(ssDisable))}
	return core
}

// lasting is a copy without what every update sets.
func lasting(core *criu_core.CoreEntry) *criu_core.CoreEntry {
	core = proto.CloneOf(core)
	dropEvents(core)
	core.Ids = namespaces(core.Ids)
	if c := core.ThreadInfo; c != nil {
		c.Gpregs = nil
	}
	if c := core.Tc; c != nil {
		c.BlkSigset, c.Flags, c.CgSet = nil, nil, nil // no restore sets the last two
	}
	if c := core.ThreadCore; c != nil {
		c.BlkSigset, c.CgSet = nil, nil
		criuimg.TakeNumber(c, fieldRobustFirst)
		criuimg.TakeNumber(c, fieldRobustOffset)
		criuimg.TakeNumber(c, fieldRobustLast)
		if c.RseqEntry != nil {
			c.RseqEntry.RseqCsPointer = nil
		}
	}
	return core
}

// namespaces drops the ids that only tell what is shared, which is nothing.
func namespaces(ids *criu_core.TaskKobjIdsEntry) *criu_core.TaskKobjIdsEntry {
	if ids = proto.CloneOf(ids); ids != nil {
		ids.VmId, ids.FilesId, ids.FsId, ids.SighandId = nil, nil, nil, nil
	}
	return ids
}

// call plans one of a thread.
func (u *Update) call(c *change, when *[]func(*inject.Task) error, id int, number uintptr, args ...any) {
	*when = append(*when, func(t *inject.Task) error { return t.Thread(u.thread(c.twin, id)).Do(number, args...) })
}

func setName(t *inject.Task, name string) error {
	return t.Do(unix.SYS_PRCTL, unix.PR_SET_NAME, []byte(name+"\x00"))
}

func (u *Update) compareSettings(c *change) error {
	for _, t := range c.now.threads {
		a, b := lasting(c.before(t.id)), lasting(t.core)
		if b.ThreadCore == nil {
			return errors.New("its images are of an unknown kind")
		}
		if err := u.compareThread(c, t.id, a, b); err != nil {
			return err
		}
		if t.id == c.pid() {
			if err := u.compareTask(c, a.Tc, b.Tc); err != nil {
				return err
			}
		}
		if err := differ(a, b); err != nil {
			return err
		}
	}
	return errors.Join(differ(namespaces(c.was.ids), namespaces(c.now.ids)), u.compareDirectories(c))
}

func (u *Update) compareThread(c *change, id int, was, now *criu_core.CoreEntry) error {
	a, b := was.ThreadCore, now.ThreadCore
	set := func(differs bool, number uintptr, args ...any) {
		if differs {
			u.call(c, &c.settings, id, number, args...)
		}
	}
	set(was.ThreadInfo.GetClearTidAddr() != now.ThreadInfo.GetClearTidAddr(), unix.SYS_SET_TID_ADDRESS, int(now.ThreadInfo.GetClearTidAddr()))
	set(a.GetFutexRla() != b.GetFutexRla(), unix.SYS_SET_ROBUST_LIST, int(b.GetFutexRla()), int(b.GetFutexRlaLen()))
	set(a.Comm == nil || a.GetComm() != b.GetComm(), unix.SYS_PRCTL, unix.PR_SET_NAME, []byte(b.GetComm()+"\x00"))
	if id != c.pid() && c.registersAnew(id) { // see changeMemory
		c.settings = append(c.settings, func(*inject.Task) error {
			return u.thread(c.twin, id).register(c.now.thread(id).ThreadCore.RseqEntry, true)
		})
	}
	const onStack = 1 // it only tells where the thread is
	set(!proto.Equal(a.Sas, b.Sas), unix.SYS_SIGALTSTACK, inject.Bytes(&[3]uint64{b.Sas.GetSsSp(), uint64(b.Sas.GetSsFlags() &^ onStack), b.Sas.GetSsSize()}), 0)
	if a.GetSchedNice() < b.GetSchedNice() { // else it needs a privilege
		set(true, unix.SYS_SETPRIORITY, unix.PRIO_PROCESS, 0, int(b.GetSchedNice()))
		a.SchedNice = b.SchedNice
	}
	filters, err := u.newFilters(a.SeccompFilter, b.SeccompFilter)
	if len(filters) > 0 && (len(c.now.threads) > 1 || a.SeccompFilter == nil) {
		err = errors.New("it has a new seccomp filter, and threads or none before")
	}
	if err == nil {
		err = u.compareCredentials(c, id, a.Creds, b, filters)
	}
	for _, core := range []*criu_core.CoreEntry{was, now} {
		t := core.ThreadCore
		core.ThreadInfo.ClearTidAddr, t.FutexRla, t.Comm, t.Sas, t.SeccompFilter, t.Creds, t.PdeathSig = nil, nil, nil, nil, nil, nil, nil
		t.RseqEntry = nil
	}
	return err
}

// newFilters returns those that a thread has added, oldest first.
func (u *Update) newFilters(was, now *uint32) ([]*seccomp.SeccompFilter, error) {
	chain := func(all []*seccomp.SeccompFilter, at *uint32) (own []*seccomp.SeccompFilter) {
		for ; at != nil && int(*at) < len(all) && len(own) < len(all); at = all[*at].Prev { // which is the next newer one
			own = append(own, all[*at])
		}
		return own
	}
	a, b := chain(u.early.filters, was), chain(u.last.filters, now)
	if len(a) > len(b) || !slices.EqualFunc(a, b[:len(a)], func(a, b *seccomp.SeccompFilter) bool {
		return bytes.Equal(a.Filter, b.Filter) && (a.GetFlags()^b.GetFlags())&^unix.SECCOMP_FILTER_FLAG_TSYNC == 0 && // which only says that it has threads
			bytes.Equal(a.ProtoReflect().GetUnknown(), b.ProtoReflect().GetUnknown())
	}) || slices.ContainsFunc(b[len(a):], func(f *seccomp.SeccompFilter) bool { return len(f.ProtoReflect().GetUnknown()) > 0 }) {
		return nil, errors.New("it has another seccomp filter")
	}
	return b[len(a):], nil
}

func (u *Update) compareTask(c *change, a, b *criu_core.TaskCoreEntry) error {
	set := func(when *[]func(*inject.Task) error, number uintptr, args ...any) {
		u.call(c, when, c.pid(), number, args...)
	}
	if len(a.Sigactions) != len(b.Sigactions) || len(a.GetRlimits().GetRlimits()) != len(b.GetRlimits().GetRlimits()) {
		return errors.New("its images are of an unknown kind")
	}
	action := func(e *criu_sa.SaEntry) [4]uint64 {
		return [...]uint64{e.GetSigaction(), e.GetFlags(), e.GetRestorer(), e.GetMask()}
	}
	signal := 0
	for i, e := range b.Sigactions {
		if signal++; signal == int(unix.SIGKILL) || signal == int(unix.SIGSTOP) {
			signal++
		}
		if e.GetCompatSigaction() != a.Sigactions[i].GetCompatSigaction() || len(e.ProtoReflect().GetUnknown()) > 0 {
			return fmt.Errorf("its action for signal %d is of an unknown kind", signal)
		}
		if now := action(e); now != action(a.Sigactions[i]) {
			set(&c.settings, unix.SYS_RT_SIGACTION, signal, inject.Bytes(&now), 0, 8)
		}
	}
	for resource, now := range b.GetRlimits().GetRlimits() {
		if was := a.Rlimits.Rlimits[resource]; !proto.Equal(was, now) || resource == unix.RLIMIT_STACK && c.fresh() { // an exec may have lowered that
			when := &c.finally // a lower limit may be below what it has
			if now.GetCur() > was.GetCur() {
				when = &c.raises
			}
			set(when, unix.SYS_PRLIMIT64, 0, resource, inject.Bytes(&[2]uint64{now.GetCur(), now.GetMax()}), 0)
		}
	}
	if a.GetChildSubreaper() != b.GetChildSubreaper() {
		set(&c.settings, unix.SYS_PRCTL, unix.PR_SET_CHILD_SUBREAPER, map[bool]int{true: 1}[b.GetChildSubreaper()])
	}
	if score := b.GetOomScoreAdj(); score != a.GetOomScoreAdj() {
		c.settings = append(c.settings, func(t *inject.Task) error { return writeOwn(t, "oom_score_adj", int64(score)) })
	}
	const noUser = 1<<32 - 1
	if a.GetLoginuid() == noUser && b.GetLoginuid() != noUser { // else it needs a privilege
		a.Loginuid = b.Loginuid
		c.settings = append(c.settings, func(t *inject.Task) error { return writeOwn(t, "loginuid", int64(u.guest.IDBase()+b.GetLoginuid())) })
	}
	x, _ := criuimg.TakeNumber(a, fieldMembarrier)
	y, _ := criuimg.TakeNumber(b, fieldMembarrier)
	if x&^y != 0 {
		return errors.New("it has lost a registration for membarrier")
	}
	for more := y &^ x; more != 0; more &= more - 1 {
		set(&c.settings, unix.SYS_MEMBARRIER, int(more&-more), 0, 0)
	}
	for _, t := range []*criu_core.TaskCoreEntry{a, b} {
		t.Comm, t.Sigactions, t.Rlimits, t.ChildSubreaper, t.OomScoreAdj = nil, nil, nil, nil, nil // the first is the main thread's
	}
	return nil
}

// writeOwn has a task write to its file in /proc: the kernel judges by who writes.
func writeOwn(t *inject.Task, name string, value int64) error {
	f, err := os.OpenFile(t.Proc(name), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	return t.Write(int(f.Fd()), strconv.AppendInt(nil, value, 10))
}

func (u *Update) compareDirectories(c *change) error {
	a, b := proto.CloneOf(c.was.fs), proto.CloneOf(c.now.fs)
	enter := func(id uint32) error {
		c.settings = append(c.settings, func(t *inject.Task) error {
			return t.Lend(u.mapped[opening{id, unix.O_PATH}], func(fd int) error { return t.Do(unix.SYS_FCHDIR, fd) })
		})
		return u.planMapped(id, unix.O_PATH)
	}
	var err error
	planned := len(c.settings)
	otherRoot := u.sameFile(u.early, a.GetRootId(), b.GetRootId()) != nil
	if otherRoot {
		err = enter(b.GetRootId())
		u.call(c, &c.settings, c.pid(), unix.SYS_CHROOT, []byte(".\x00"))
	}
	if otherRoot || u.sameFile(u.early, a.GetCwdId(), b.GetCwdId()) != nil {
		err = errors.Join(err, enter(b.GetCwdId()))
	}
	if err == nil && len(c.settings) > planned {
		c.raises = append(c.raises, func(t *inject.Task) error { return u.useCapabilities(c, t) })
	}
	if a.GetUmask() != b.GetUmask() {
		u.call(c, &c.settings, c.pid(), unix.SYS_UMASK, int(b.GetUmask()))
	}
	a.CwdId, a.RootId, a.Umask, b.CwdId, b.RootId, b.Umask = nil, nil, nil, nil, nil, nil
	return errors.Join(err, differ(a, b))
}

// registersAnew tells whether a thread gets another area for restartable sequences, or the one that it has is away for a while. The kernel
// writes to it.
func (c *change) registersAnew(id int) bool {
	var was *rseq.RseqEntry
	if core := c.was.thread(id); core != nil {
		was = core.ThreadCore.RseqEntry
	}
	now, at := c.now.thread(id).ThreadCore.RseqEntry, was.GetRseqAbiPointer()
	return at != now.GetRseqAbiPointer() || was.GetRseqAbiSize() != now.GetRseqAbiSize() || was.GetSignature() != now.GetSignature() ||
		slices.ContainsFunc(c.areas.gone, func(s span) bool { return s.start <= at && at < s.end })
}

// register tells the kernel of a thread's area for restartable sequences, or takes that back.
func (t tracee) register(r *rseq.RseqEntry, on bool) error {
	const unregister = 1
	if r.GetRseqAbiPointer() == 0 {
		return nil
	}
	return t.do(unix.SYS_RSEQ, r.GetRseqAbiPointer(), uint64(r.GetRseqAbiSize()), map[bool]uint64{false: unregister}[on], uint64(r.GetSignature()))
}
