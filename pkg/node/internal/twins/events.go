package twins

import (
	"cmp"
	"encoding/binary"
	"errors"
	"slices"
	"time"

	criu_core "github.com/checkpoint-restore/go-criu/v7/crit/images/criu-core"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/siginfo"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/timer"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/timerfd"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
)

// Events are running timers and pending signals. Twins have none until the end.

func intervalTimers(core *criu_core.CoreEntry) []*timer.ItimerEntry {
	all := core.GetTc().GetTimers()
	return []*timer.ItimerEntry{unix.ITIMER_REAL: all.GetReal(), unix.ITIMER_VIRTUAL: all.GetVirt(), unix.ITIMER_PROF: all.GetProf()}
}

func intervalRuns(t *timer.ItimerEntry) bool {
	return t.GetVsec()|t.GetVusec()|t.GetIsec()|t.GetIusec() != 0
}

func posixRuns(t *timer.PosixTimerEntry) bool {
	return t.GetVsec()|t.GetVnsec()|t.GetIsec()|t.GetInsec() != 0
}

func hasEvents(core *criu_core.CoreEntry) bool {
	return len(core.GetTc().GetSignalsS().GetSignals())+len(core.GetThreadCore().GetSignalsP().GetSignals()) > 0 ||
		slices.ContainsFunc(intervalTimers(core), intervalRuns) || slices.ContainsFunc(core.GetTc().GetTimers().GetPosix(), posixRuns)
}

// pending counts its signals and POSIX timers, as RLIMIT_SIGPENDING does.
func (p *process) pending() (n uint64) {
	for _, t := range p.threads {
		n += uint64(len(t.core.GetTc().GetSignalsS().GetSignals()) + len(t.core.GetThreadCore().GetSignalsP().GetSignals()) + len(t.core.GetTc().GetTimers().GetPosix()))
	}
	return n
}

func dropEvents(core *criu_core.CoreEntry) {
	zero := proto.Uint64(0)
	for _, queue := range []*siginfo.SignalQueueEntry{core.GetTc().GetSignalsS(), core.GetThreadCore().GetSignalsP()} {
		if queue != nil {
			queue.Signals = nil
		}
	}
	for _, t := range intervalTimers(core) {
		if t != nil {
			t.Isec, t.Iusec, t.Vsec, t.Vusec = zero, zero, zero, zero
		}
	}
	for _, t := range core.GetTc().GetTimers().GetPosix() {
		t.Isec, t.Insec, t.Vsec, t.Vnsec, t.Overrun = zero, zero, zero, zero, proto.Uint32(0)
	}
}

// times are an interval and a value in two units each. As in a restore, a timer that is due just now begins its next interval.
func times(isec, isub, vsec, vsub uint64) []byte {
	if vsec|vsub == 0 {
		vsec, vsub = isec, isub
	}
	return inject.Bytes(&[4]uint64{isec, isub, vsec, vsub})
}

func (u *Update) raiseEvents(c *change, task *inject.Task) (err error) {
	main := c.now.threads[0].core
	for _, pending := range main.GetTc().GetSignalsS().GetSignals() {
		err = errors.Join(err, task.Do(unix.SYS_RT_SIGQUEUEINFO, c.pid(), signalOf(pending), pending.Siginfo))
	}
	for _, t := range c.now.threads {
		for _, pending := range t.core.GetThreadCore().GetSignalsP().GetSignals() { // only the thread itself may name any sender
			err = errors.Join(err, task.Thread(u.thread(c.twin, t.id)).Do(unix.SYS_RT_TGSIGQUEUEINFO, c.pid(), t.id, signalOf(pending), pending.Siginfo))
		}
	}
	for which, t := range intervalTimers(main) {
		if intervalRuns(t) {
			err = errors.Join(err, task.Do(unix.SYS_SETITIMER, which, times(t.GetIsec(), t.GetIusec(), t.GetVsec(), t.GetVusec()), 0))
		}
	}
	for _, t := range main.GetTc().GetTimers().GetPosix() {
		if posixRuns(t) {
			err = errors.Join(err, task.Do(unix.SYS_TIMER_SETTIME, int(t.GetItId()), 0, times(t.GetIsec(), t.GetInsec(), t.GetVsec(), t.GetVnsec()), 0))
		}
	}
	return err
}

// causedSignals are those that the update may have sent, by process: for the end of a child, and for files that have an owner.
func (u *Update) causedSignals() map[int]uint64 {
	bit := func(signal unix.Signal) uint64 { return 1 << (signal - 1) }
	caused := map[int]uint64{}
	for _, pid := range u.bereaved() {
		caused[pid] = bit(unix.SIGCHLD)
	}
	for _, f := range u.early.files {
		owner := ownerOf(f)
		if owner.GetPid() == 0 {
			continue
		}
		for _, c := range u.changes {
			if c.entry.GetPgid() == owner.GetPid() || slices.Contains(c.entry.Threads, owner.GetPid()) {
				caused[c.pid()] |= bit(unix.SIGIO) | bit(unix.SIGURG) | bit(cmp.Or(unix.Signal(owner.GetSignum()), unix.SIGIO))
			}
		}
	}
	return caused
}

// takeSignals takes a set of them from all threads.
func (u *Update) takeSignals(c *change, task *inject.Task, set uint64) error {
	for _, t := range c.now.threads {
		for set != 0 {
			err := task.Thread(u.thread(c.twin, t.id)).Do(unix.SYS_RT_SIGTIMEDWAIT, inject.Bytes(&set), 0, make([]byte, 16), 8)
			if errors.Is(err, unix.EAGAIN) {
				break
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// signalOf returns 0, which queues nothing, for a damaged entry.
func signalOf(pending *siginfo.SiginfoEntry) int {
	if len(pending.Siginfo) < 4 {
		return 0
	}
	return int(binary.NativeEndian.Uint32(pending.Siginfo))
}

func disarm(t *timerfd.TimerfdEntry) {
	zero := proto.Uint64(0)
	t.Ticks, t.Vsec, t.Vnsec, t.Isec, t.Insec, t.SettimeFlags = zero, zero, zero, zero, zero, proto.Uint32(0)
	criuimg.TakeNumber(t, fieldDue)
}

// arm sets a timerfd as a restore does. One for a time of the guest's clock allows for how far that has gone on.
func (u *Update) arm(fd int, t *timerfd.TimerfdEntry) error {
	const setTicks = 0x40085400 // TFD_IOC_SET_TICKS
	timespec := func(sec, nsec uint64) unix.Timespec { return unix.Timespec{Sec: int64(sec), Nsec: int64(nsec)} }
	spec := unix.ItimerSpec{Interval: timespec(t.GetIsec(), t.GetInsec()), Value: timespec(t.GetVsec(), t.GetVnsec())}
	if spec.Value == (unix.Timespec{}) && t.GetTicks() > 0 {
		spec.Value = spec.Interval
	}
	if due, ok := criuimg.TakeNumber(proto.CloneOf(t), fieldDue); ok {
		spec.Value = timespec(due/uint64(time.Second), due%uint64(time.Second))
	} else if t.GetSettimeFlags()&unix.TFD_TIMER_ABSTIME != 0 && spec.Value != (unix.Timespec{}) {
		var now unix.Timespec
		gone := u.ahead + time.Since(u.since)
		if err := unix.ClockGettime(int32(t.GetClockid()), &now); err != nil {
			return err
		}
		sum := unix.NsecToTimespec(now.Nano() - int64(gone) + spec.Value.Nsec)
		spec.Value = unix.Timespec{Sec: sum.Sec + spec.Value.Sec, Nsec: sum.Nsec}
	}
	if err := unix.TimerfdSettime(fd, int(t.GetSettimeFlags()), &spec, nil); err != nil || t.GetTicks() == 0 {
		return err
	}
	return ioctl(fd, setTicks, t.Ticks)
}
