package twins

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	core_x86 "github.com/checkpoint-restore/go-criu/v7/crit/images/core-x86"
	criu_core "github.com/checkpoint-restore/go-criu/v7/crit/images/criu-core"
	criu_sa "github.com/checkpoint-restore/go-criu/v7/crit/images/criu-sa"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
	"github.com/vzcluster/vzcluster/pkg/node/internal/vdso"
)

// compareProgram plans an exec if the original has made one. Only that changes /proc/PID/exe without privileges, and gives those of a
// set-user-ID program.
func (u *Update) compareProgram(c *change) error {
	was, now := c.was, c.now
	if now.vdso() == nil {
		return errors.New("it has no vDSO")
	}
	if was.vdso().GetStart() == now.vdso().GetStart() { // an exec would have moved it
		return u.sameFile(was.dump, was.mm.GetExeFileId(), now.mm.GetExeFileId())
	}
	if u.last.remaps[now.mm.GetExeFileId()] != nil {
		return errors.New("it has started a program that is deleted")
	}
	if !vdso.Is(u.stored(now.pid, now.vdso().GetStart(), now.vdso().GetEnd())) { // only a restore makes a proxy for it
		return errors.New("it has started a program under another kernel")
	}
	if !survivesExec(was.threads[0].core) {
		return errors.New("it has started a program, and has a rare setting that an exec resets")
	}
	c.execs, c.was = true, was.executed(now)
	return u.planMapped(now.mm.GetExeFileId(), unix.O_PATH)
}

// survivesExec tells whether a thread has none of the rare settings that an exec may reset.
func survivesExec(core *criu_core.CoreEntry) bool {
	const speculation, noCPUID, tiles = 4, 7, 5 // of vz_thread_entry; the last is of vz_memory_entry
	settings := criuimg.TakeMessage(proto.CloneOf(core.ThreadCore), fieldThreadSettings)
	off, _ := criuimg.TakeNumber(settings, noCPUID)
	amx, _ := criuimg.TakeNumber(criuimg.TakeMessage(proto.CloneOf(core.Tc), fieldMemory), tiles)
	if off|amx != 0 || slices.ContainsFunc(criuimg.TakeNumbers(settings, speculation), func(state uint64) bool { return state&unix.PR_SPEC_DISABLE_NOEXEC != 0 }) {
		return false
	}
	return core.Tc.GetPersonality() == 0 && !slices.ContainsFunc(core.ThreadInfo.Tls, func(d *core_x86.UserDescT) bool { return d.GetLimit() != 0 })
}

// doubtProcFiles has the files in /proc of a process that executes a program opened anew: some are bound to its address space.
func (u *Update) doubtProcFiles() error {
	if !slices.ContainsFunc(u.changes, func(c *change) bool { return c.execs && c.parent == nil }) {
		return nil
	}
	for id, f := range u.early.files {
		for part := range strings.SplitSeq(f.GetReg().GetName(), "/") {
			if pid, err := strconv.Atoi(part); err == nil && u.byPID[pid] != nil && u.byPID[pid].execs && u.mounts.kinds[f.Reg.GetMntId()] == "proc" {
				u.stale[id] = errors.New("its process has started a program")
			}
		}
	}
	return nil
}

// executed is what [Update.exec] leaves of a process on its way to another.
func (p *process) executed(to *process) *process {
	core := born(p.threads[0].core)
	task, own := core.Tc, core.ThreadCore
	task.Comm, own.Comm, own.RseqEntry = nil, nil, nil
	own.Sas = &criu_core.ThreadSasEntry{SsSp: new(uint64), SsSize: new(uint64), SsFlags: new(uint32(ssDisable))}
	if task.Timers != nil {
		task.Timers.Posix = nil
	}
	criuimg.TakeNumber(task, fieldMembarrier)
	for i, a := range task.Sigactions {
		const ignored = 1
		if task.Sigactions[i] = (&criu_sa.SaEntry{}); a.GetSigaction() == ignored {
			task.Sigactions[i].Sigaction = a.Sigaction
		}
	}
	q := &process{pid: p.pid, threads: []thread{{p.pid, core}}, ids: p.ids, fs: p.fs, fds: maps.Clone(p.fds), dump: to.dump, pages: &memory.Pages{}}
	maps.DeleteFunc(q.fds, func(_ int, f *fdinfo.FdinfoEntry) bool { return f.GetFlags()&unix.FD_CLOEXEC != 0 })
	q.mm = proto.CloneOf(to.mm)
	q.mm.ThpDisabled = p.mm.ThpDisabled
	q.mm.Vmas = slices.DeleteFunc(q.mm.Vmas, func(a *area) bool { return a.GetStatus()&ofKernel == 0 })
	return q
}

// exec has a twin with one thread execute the program that it has open. Then it has only the kernel's mappings, where its original has them.
func (u *Update) exec(c *change, program int) error {
	t, main := c.twin, u.thread(c.twin, c.pid())
	page, err := main.Call(unix.SYS_MMAP, 0, memory.PageSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS, 0, 0)
	if err != nil {
		return err
	}
	arguments, empty := uint64(page), uint64(page)+8 // the kernel warns of a program without any
	label, _ := proc.Read(t.host(), "attr/current")  // it may have no such module
	if err := t.poke(arguments, inject.Bytes(&empty)); err != nil {
		return err
	}
	if err := main.do(unix.SYS_EXECVEAT, uint64(program), empty, arguments, empty, unix.AT_EMPTY_PATH); err != nil {
		return err
	}
	if now, _ := proc.Read(t.host(), "attr/current"); now != label {
		return errors.New("its program has another security label")
	}
	all, err := proc.Maps(t.host())
	if err != nil {
		return err
	}
	var own []span
	var code uint64
	for m := range all {
		if m.Path == "[vdso]" || strings.HasPrefix(m.Path, "[vvar") {
			if own = append(own, span{m.Start, m.End}); m.Path == "[vdso]" {
				code = m.Start
			}
		}
	}
	t.process, t.memory.has = c.was, &memory.Pages{}
	if err := t.findInstruction(code); err != nil {
		return err
	}
	return main.keepOnly(own, c.now, c.now.vdso().GetStart()-code)
}

// keepOnly unmaps all but the kernel's own mappings, and moves those by a distance to where a process has them.
func (t tracee) keepOnly(own []span, p *process, distance uint64) error {
	const top = 1<<47 - memory.PageSize
	wanted := slices.DeleteFunc(slices.Clone(p.mm.Vmas), func(a *area) bool { return a.GetStatus()&(areaVDSO|areaVvar) == 0 })
	if len(own) == 0 || wanted[0].GetStart() != own[0].start+distance || wanted[len(wanted)-1].GetEnd() != own[len(own)-1].end+distance {
		return fmt.Errorf("the kernel has given it other mappings: %x", own)
	}
	start, end := own[0].start, own[len(own)-1].end
	if err := errors.Join(t.do(unix.SYS_MUNMAP, 0, start), t.do(unix.SYS_MUNMAP, end, top-end)); err != nil || distance == 0 {
		return err
	}
	steps := []uint64{distance}
	if start+distance < end && start < end+distance { // they would overlap
		const away = 1 << 30
		steps = []uint64{^uint64(away - 1), distance + away}
	}
	moved := uint64(0)
	for _, step := range steps {
		for _, s := range own {
			from, size := s.start+moved, s.end-s.start
			if err := t.do(unix.SYS_MREMAP, from, size, size, unix.MREMAP_MAYMOVE|unix.MREMAP_FIXED, from+step); err != nil {
				return err
			}
			if from <= t.of.syscall && t.of.syscall < from+size {
				t.of.syscall += step
			}
		}
		moved += step
	}
	return nil
}
