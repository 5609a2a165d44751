package tasks

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/monitor"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/thread"
)

// Settings is the unit for the settings of threads and processes that can be made from outside. Only those travel that differ from what a
// container inherits from its monitor. So a thread that nobody has pinned may use all CPUs that the target gives to the container.
type Settings struct {
	Threads []threadSettings

	cpus func() string
}

// threadSettings has zeros for what is inherited.
type threadSettings struct {
	PID, TID   int
	CPUs       *unix.CPUSet
	IOPriority int
	Scheduling *unix.SchedAttr
	Files      map[string]string // what to write to files in /proc/TID
}

// NewSettings returns a unit. cpus lists those of the container's cpuset, as in "0-3,8"; it is empty if there is none.
func NewSettings(cpus func() string) *Settings { return &Settings{cpus: cpus} }

// Name implements [carry.Unit].
func (*Settings) Name() string { return "thread-settings" }

const ioprioOfThread = 1

func ioPriority(tid int) int {
	n, _, errno := unix.Syscall(unix.SYS_IOPRIO_GET, ioprioOfThread, uintptr(tid), 0)
	if errno != 0 {
		return 0
	}
	return int(n)
}

// procFile is a setting in /proc/TID.
type procFile struct {
	name      string
	ofProcess bool
	inherited string
	value     func(text string) string
}

var procFiles = []procFile{
	{"timerslack_ns", false, "50000", strings.TrimSpace},
	{"coredump_filter", true, monitor.CoredumpFilter, func(text string) string { return "0x" + strings.TrimSpace(text) }},
	{"autogroup", true, "0", func(text string) string { _, nice, _ := strings.Cut(text, " nice "); return strings.TrimSpace(nice) }},
}

// readProcFiles returns their values, which are empty for those that a thread does not have.
func readProcFiles(p *carry.Process, tid int) []string {
	type key int
	return carry.Remember(p, key(tid), func() []string {
		values := make([]string, len(procFiles))
		for i, f := range procFiles {
			if f.ofProcess && tid != p.Host {
				continue
			}
			if text, _ := proc.Read(tid, f.name); text != "" {
				values[i] = f.value(text)
			}
		}
		return values
	})
}

// inherited is what the container's threads have unless they change it.
type inherited struct {
	cpuset, cpus unix.CPUSet // cpus: the part of the cpuset that the agent itself may use
	ioPriority   int
	scheduling   unix.SchedAttr
}

func (u *Settings) inherited() (in inherited, err error) {
	err = thread.Do(func() error {
		monitor.ResetThread()
		attr, err := unix.SchedGetAttr(0, 0)
		if err == nil {
			in.ioPriority, in.scheduling = ioPriority(0), *attr
		}
		return os.NewSyscallError("sched_getattr", err)
	})
	if err != nil {
		return in, err
	}
	online, _ := proc.ReadFile("/sys/devices/system/cpu/online")
	in.cpuset = parseCPUs(online)
	if list := u.cpus(); list != "" {
		in.cpuset = both(in.cpuset, parseCPUs(list))
	}
	err = unix.SchedGetaffinity(os.Getpid(), &in.cpus)
	in.cpus = both(in.cpus, in.cpuset)
	return in, os.NewSyscallError("sched_getaffinity", err)
}

func both(a, b unix.CPUSet) unix.CPUSet {
	for i := range a {
		a[i] &= b[i]
	}
	return a
}

func parseCPUs(list string) (set unix.CPUSet) {
	for span := range strings.SplitSeq(strings.TrimSpace(list), ",") {
		from, to, isRange := strings.Cut(span, "-")
		if !isRange {
			to = from
		}
		first, err1 := strconv.ParseUint(from, 10, 16)
		last, err2 := strconv.ParseUint(to, 10, 16)
		for cpu := first; err1 == nil && err2 == nil && cpu <= last; cpu++ {
			set.Set(int(cpu))
		}
	}
	return set
}

// Arm implements [carry.Armer].
func (*Settings) Arm(g *carry.Guest) error {
	return g.EachSleeper(func(p *carry.Process) {
		for _, tid := range g.Threads(p) {
			readProcFiles(p, tid)
			idOf(p, tid)
		}
	})
}

// Save implements [carry.Saver].
func (u *Settings) Save(g *carry.Guest) error {
	in, err := u.inherited()
	if err != nil {
		return err
	}
	all, err := g.Processes()
	for p := range carry.While(g, all) {
		for _, tid := range g.Threads(p) {
			if s, what := in.differences(p, tid); what != "" {
				s.PID, s.TID = p.PID, idOf(p, tid)
				u.Threads = append(u.Threads, s)
				g.Require(u, what)
			}
		}
	}
	return err
}

// differences reads a thread's settings, and names one that is not inherited.
func (in *inherited) differences(p *carry.Process, tid int) (s threadSettings, what string) {
	attr, err := unix.SchedGetAttr(tid, 0)
	if err != nil { // it has exited
		return s, ""
	}
	if cpus := new(unix.CPUSet); unix.SchedGetaffinity(tid, cpus) == nil && *cpus != in.cpuset && *cpus != in.cpus {
		s.CPUs, what = cpus, "the CPU affinity of a thread"
	}
	const classShift, bestEffort = 13, 2
	byNice := bestEffort<<classShift | int(attr.Nice+20)/5 // some kernels report this for a thread without a class
	if prio := ioPriority(tid); prio>>classShift != 0 && prio != in.ioPriority && (in.ioPriority == 0 || prio != byNice) {
		s.IOPriority, what = prio, "an I/O priority"
	}
	// In a user namespace CRIU lacks the right to raise a priority.
	realtime := attr.Policy == unix.SCHED_FIFO || attr.Policy == unix.SCHED_RR
	ownSlice := !realtime && attr.Runtime != in.scheduling.Runtime
	ownClamp := attr.Util_min != in.scheduling.Util_min && !realtime || attr.Util_max != in.scheduling.Util_max
	if realtime || attr.Nice < min(in.scheduling.Nice, 0) || ownSlice || ownClamp {
		if !ownSlice {
			attr.Runtime = 0
		}
		if ownClamp {
			attr.Flags |= unix.SCHED_FLAG_UTIL_CLAMP
		}
		s.Scheduling, what = attr, "the scheduling attributes of a thread"
	}
	for i, value := range readProcFiles(p, tid) {
		if f := procFiles[i]; value != "" && value != f.inherited && (f.ofProcess || !realtime) { // a real-time thread has no timer slack
			if s.Files == nil {
				s.Files = map[string]string{}
			}
			s.Files[f.name], what = value, "the "+f.name+" of a process"
		}
	}
	return s, what
}

// Restore implements [carry.Restorer].
func (u *Settings) Restore(g *carry.Guest, stage carry.Stage) error {
	if stage != carry.Held {
		return nil
	}
	hosts := map[int]int{}
	for _, s := range u.Threads {
		p, err := g.Process(s.PID)
		if err != nil {
			return err
		}
		if hosts[s.PID] == 0 {
			for _, tid := range g.Threads(p) {
				hosts[idOf(p, tid)] = tid
			}
		}
		if hosts[s.TID] == 0 {
			return fmt.Errorf("thread %d is missing", s.TID)
		}
		if err := s.apply(hosts[s.TID]); err != nil {
			return fmt.Errorf("thread %d: %w", s.TID, err)
		}
	}
	return nil
}

func (s threadSettings) apply(tid int) (err error) {
	if s.CPUs != nil {
		// With none of these CPUs the thread stays unpinned, as when they go offline.
		if e := unix.SchedSetaffinity(tid, s.CPUs); e != unix.EINVAL {
			err = os.NewSyscallError("sched_setaffinity", e)
		}
	}
	if s.IOPriority != 0 {
		if _, _, errno := unix.Syscall(unix.SYS_IOPRIO_SET, ioprioOfThread, uintptr(tid), uintptr(s.IOPriority)); errno != 0 {
			err = errors.Join(err, os.NewSyscallError("ioprio_set", errno))
		}
	}
	if s.Scheduling != nil {
		err = errors.Join(err, os.NewSyscallError("sched_setattr", unix.SchedSetAttr(tid, s.Scheduling, 0)))
	}
	for _, f := range procFiles {
		if value, ok := s.Files[f.name]; ok {
			// This kernel may lack the file.
			if e := os.WriteFile(fmt.Sprintf("/proc/%d/%s", tid, f.name), []byte(value), 0); !errors.Is(e, os.ErrNotExist) {
				err = errors.Join(err, e)
			}
		}
	}
	return err
}
