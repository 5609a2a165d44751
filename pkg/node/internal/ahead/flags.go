package ahead

import (
	"errors"
	"fmt"
	"math/bits"
	"os/exec"
	"slices"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/internal/kernel"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/ptrace"
	osthread "github.com/vzcluster/vzcluster/pkg/node/thread"
)

// The kernel's flags are macros, which BTF lacks, and some have moved. So a process of our own turns each setting on and off.

// flags has the bits of this kernel. One that it does not have is 0.
type flags struct {
	rare                 kernel.Settings   // those that leave a process to the freeze
	noHuge, noPrivileges uint64            // in MemoryFlags and AtomicFlags
	barriers             map[uint64]uint64 // by command of membarrier
}

// call is a system call: its number and arguments.
type call [6]uintptr

// toggle is a setting that has bits in a word. Without off it cannot be undone.
type toggle struct {
	name    string
	word    func(*kernel.Settings) *uint64
	on, off call
	absent  []unix.Errno // what on says if no process can have it
}

func prctl(option, a, b uintptr) call { return call{unix.SYS_PRCTL, option, a, b} }

func memoryFlags(s *kernel.Settings) *uint64    { return &s.MemoryFlags }
func processorFlags(s *kernel.Settings) *uint64 { return &s.ProcessorFlags }

const (
	sysArchPrctl, archSetCPUID = 158, 0x1012
	exceptAdvised              = 2 // PR_THP_DISABLE_EXCEPT_ADVISED
)

var rareToggles = []toggle{
	{"huge pages only on advice", memoryFlags, prctl(unix.PR_SET_THP_DISABLE, 1, exceptAdvised), prctl(unix.PR_SET_THP_DISABLE, 0, 0), []unix.Errno{unix.EINVAL}},
	{"merging of pages", memoryFlags, prctl(unix.PR_SET_MEMORY_MERGE, 1, 0), prctl(unix.PR_SET_MEMORY_MERGE, 0, 0), []unix.Errno{unix.EINVAL}},
	{"mlockall", func(s *kernel.Settings) *uint64 { return &s.NewMappingFlags }, call{unix.SYS_MLOCKALL, unix.MCL_FUTURE}, call{unix.SYS_MUNLOCKALL}, nil},
	{"memory failures", func(s *kernel.Settings) *uint64 { return &s.TaskFlags },
		prctl(unix.PR_MCE_KILL, unix.PR_MCE_KILL_SET, unix.PR_MCE_KILL_LATE), prctl(unix.PR_MCE_KILL, unix.PR_MCE_KILL_CLEAR, 0), nil},
	{"no RDTSC", processorFlags, prctl(unix.PR_SET_TSC, unix.PR_TSC_SIGSEGV, 0), prctl(unix.PR_SET_TSC, unix.PR_TSC_ENABLE, 0), nil},
	{"no CPUID", processorFlags, call{sysArchPrctl, archSetCPUID, 0}, call{sysArchPrctl, archSetCPUID, 1}, []unix.Errno{unix.ENODEV}},
	{"flushing of the cache", processorFlags, prctl(unix.PR_SET_SPECULATION_CTRL, unix.PR_SPEC_L1D_FLUSH, unix.PR_SPEC_ENABLE),
		prctl(unix.PR_SET_SPECULATION_CTRL, unix.PR_SPEC_L1D_FLUSH, unix.PR_SPEC_DISABLE), []unix.Errno{unix.EPERM, unix.ENODEV}},
}

// barrierCommands are MEMBARRIER_CMD_REGISTER_*. The last two include the second.
var barrierCommands = []uint64{1 << 2, 1 << 4, 1 << 6, 1 << 8}

var learnFlags = sync.OnceValues(func() (f *flags, err error) {
	r, err := kernel.LoadSettingsReader()
	if err != nil {
		return nil, err
	}
	err = osthread.Do(func() error {
		cmd := exec.Command("/proc/self/exe") // it stops before its first instruction
		cmd.Args, cmd.SysProcAttr = []string{"vz-flags", "--help"}, &syscall.SysProcAttr{Ptrace: true, Pdeathsig: unix.SIGKILL}
		if err := cmd.Start(); err != nil {
			return err
		}
		defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
		pid := cmd.Process.Pid
		_, err := unix.Wait4(pid, nil, unix.WALL, nil)
		if err = errors.Join(err, unix.PtraceSetOptions(pid, unix.PTRACE_O_TRACESYSGOOD|unix.PTRACE_O_EXITKILL)); err != nil {
			return err
		}
		p := probe{reader: r}
		p.thread, _ = kernel.ThreadOf(pid) // else it cannot be read
		if p.tracee, err = ptrace.Borrow(pid); err != nil {
			return err
		}
		f = p.learn()
		return p.err
	})
	return f, err
})

// probe is the process that tries the settings.
type probe struct {
	reader *kernel.SettingsReader
	thread kernel.Thread
	tracee *ptrace.Tracee
	err    error
}

func (p *probe) learn() *flags {
	f := &flags{barriers: map[uint64]uint64{}}
	for _, t := range rareToggles {
		*t.word(&f.rare) |= p.bit(t)
	}
	f.noHuge = p.bit(toggle{"no huge pages", memoryFlags, prctl(unix.PR_SET_THP_DISABLE, 1, 0), prctl(unix.PR_SET_THP_DISABLE, 0, 0), nil})
	dumpable := toggle{"dumpable", func(s *kernel.Settings) *uint64 { return &s.Dumpable }, prctl(unix.PR_SET_DUMPABLE, 1, 0), prctl(unix.PR_SET_DUMPABLE, 0, 0), nil}
	if p.bit(dumpable) != 1 {
		p.err = errors.Join(p.err, errors.New("dumpable: an unknown value"))
	}
	for _, command := range barrierCommands {
		f.barriers[command] = p.bits(toggle{
			name: "membarrier", word: func(s *kernel.Settings) *uint64 { return &s.Barriers }, on: call{unix.SYS_MEMBARRIER, uintptr(command)}, absent: []unix.Errno{unix.EINVAL},
		})
	}
	if inherited, _ := unix.PrctlRetInt(unix.PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0); inherited == 1 {
		f.noPrivileges = p.onlyAtomicFlag()
	} else {
		f.noPrivileges = p.bit(toggle{name: "no new privileges", word: func(s *kernel.Settings) *uint64 { return &s.AtomicFlags }, on: prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0)})
	}
	return f
}

// onlyAtomicFlag is for one that is known to be set.
func (p *probe) onlyAtomicFlag() uint64 {
	s, ok := p.reader.Settings(p.thread)
	if !ok || bits.OnesCount64(s.AtomicFlags) != 1 {
		p.err = errors.Join(p.err, fmt.Errorf("no new privileges: it is among the bits %#x", s.AtomicFlags))
	}
	return s.AtomicFlags
}

// bit is bits for a setting that has one.
func (p *probe) bit(t toggle) uint64 {
	mask := p.bits(t)
	if bits.OnesCount64(mask) > 1 {
		p.err = errors.Join(p.err, fmt.Errorf("%s: it changes the bits %#x", t.name, mask))
	}
	return mask
}

// bits returns those that follow a setting each time. Others in their word change by themselves.
func (p *probe) bits(t toggle) uint64 {
	var failed error
	after := func(c call) uint64 {
		if c != (call{}) && failed == nil {
			_, failed = p.tracee.Call(c[0], c[1:]...)
		}
		s, ok := p.reader.Settings(p.thread)
		if !ok {
			failed = errors.New("the process cannot be read")
		}
		return *t.word(&s)
	}
	mask := ^after(call{})
	if t.off != (call{}) {
		const rounds = 8
		mask = ^uint64(0) // it may be inherited
		for range rounds {
			mask &= after(t.on) &^ after(t.off)
		}
	} else {
		mask &= after(t.on)
	}
	switch errno, _ := errors.AsType[unix.Errno](failed); {
	case slices.Contains(t.absent, errno):
		return 0
	case failed != nil:
		p.err = errors.Join(p.err, fmt.Errorf("%s: %w", t.name, failed))
	case mask == 0:
		p.err = errors.Join(p.err, fmt.Errorf("%s: no bit shows it", t.name))
	}
	return mask
}

// usual tells whether a thread has none of the settings that [facts] lack.
func (f *flags) usual(s *kernel.Settings) bool {
	const tiles, firstKey = 1 << 18, 1 // every process has that key
	barriers := s.Barriers
	for _, mask := range f.barriers {
		barriers &^= mask
	}
	return !slices.ContainsFunc(rareToggles, func(t toggle) bool { return *t.word(s)&*t.word(&f.rare) != 0 }) &&
		s.AtomicFlags&^f.noPrivileges == 0 && // the others control speculation, or come from a cpuset
		s.Policy|s.Alarm|s.AlarmInterval|barriers|s.Keys&^firstKey|s.Components&tiles == 0 && s.CPUTimers == [4]uint64{}
}
