package twins

import (
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"sort"

	"github.com/checkpoint-restore/go-criu/v7/crit/images/mm"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/vma"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
)

// The status of an area, as in criu/include/image.h.
const (
	areaRegular = 1 << iota
	areaStack
	areaVsyscall
	areaVDSO
	_
	areaHeap
	areaPrivateFile
	areaSharedFile
	areaSharedAnonymous
	areaPrivateAnonymous
	areaSystemV
	_
	areaVvar
	_
	areaMemfd

	ofFile     = areaPrivateFile | areaSharedFile
	knownAreas = areaRegular | areaStack | areaVsyscall | areaVDSO | areaHeap | ofFile | areaSharedAnonymous | areaPrivateAnonymous | areaSystemV | areaVvar | areaMemfd
)

type area = vma.VmaEntry

func (p *process) vdso() *area {
	if i := slices.IndexFunc(p.mm.Vmas, func(a *area) bool { return a.GetStatus()&areaVDSO != 0 }); i >= 0 {
		return p.mm.Vmas[i]
	}
	return nil
}

// areaAt returns nil if nothing is mapped there.
func (p *process) areaAt(address uint64) *area {
	all := p.mm.Vmas
	if i := sort.Search(len(all), func(i int) bool { return all[i].GetEnd() > address }); i < len(all) && all[i].GetStart() <= address {
		return all[i]
	}
	return nil
}

// namedFiles are those that it has without a descriptor.
func (p *process) namedFiles() []uint32 {
	ids := []uint32{p.mm.GetExeFileId(), p.fs.GetCwdId(), p.fs.GetRootId()}
	for _, a := range p.mm.Vmas {
		if id := uint32(a.GetShmid()); a.GetStatus()&ofFile != 0 && id != ids[len(ids)-1] {
			ids = append(ids, id)
		}
	}
	return ids
}

// plain tells whether an area is private memory that one call of mmap makes.
func plain(a *area) bool {
	return a.GetStatus()&^(areaHeap|areaStack) == areaRegular|areaPrivateAnonymous &&
		a.GetFlags()&^(unix.MAP_NORESERVE|unix.MAP_GROWSDOWN) == unix.MAP_PRIVATE|unix.MAP_ANONYMOUS && len(a.ProtoReflect().GetUnknown()) == 0
}

// continues tells whether an area maps what a former one did at its beginning, whatever the protection.
func (u *Update) continues(was, now *area) bool {
	switch {
	case was == nil, (was.GetStatus()^now.GetStatus())&^areaHeap != 0, was.GetFlags() != now.GetFlags(), was.GetMadv() != now.GetMadv(),
		was.GetFdflags() != now.GetFdflags(), string(was.ProtoReflect().GetUnknown()) != string(now.ProtoReflect().GetUnknown()):
		return false
	case plain(now):
		return true
	case now.GetEnd() > was.GetEnd(), now.GetPgoff()-was.GetPgoff() != now.GetStart()-was.GetStart():
		return false
	case now.GetStatus()&ofFile != 0:
		return u.sameFile(uint32(was.GetShmid()), uint32(now.GetShmid())) == nil
	}
	return was.GetShmid() == now.GetShmid() && was.GetStart() == now.GetStart() && was.GetEnd() == now.GetEnd()
}

// mostRefilled is how many pages may have to be written again under the freeze, because their area has joined another.
const mostRefilled = 16 << 20 / memory.PageSize

// span is addresses from start up to end.
type span struct{ start, end uint64 }

// compareMemory plans calls after which each area is one mapping, as after a restore: mremap refuses a range of several.
func (u *Update) compareMemory(was, now *process) error {
	if err := errors.Join(differ(layout(was.mm), layout(now.mm)), u.sameFile(was.mm.GetExeFileId(), now.mm.GetExeFileId())); err != nil {
		return err
	}
	var stays []span
	var calls [][]uint64
	refilled := uint64(0)
	for _, a := range now.mm.Vmas {
		start, size, before := a.GetStart(), a.GetEnd()-a.GetStart(), was.areaAt(a.GetStart())
		if !u.continues(before, a) {
			if !plain(a) {
				return fmt.Errorf("it has mapped %s at %#x", u.describeArea(a), start)
			}
			calls = append(calls, []uint64{unix.SYS_MMAP, start, size, uint64(a.GetProt()), uint64(a.GetFlags() | unix.MAP_FIXED_NOREPLACE), ^uint64(0), 0})
			for advice := a.GetMadv(); advice != 0; advice &= advice - 1 {
				calls = append(calls, []uint64{unix.SYS_MADVISE, start, size, uint64(bits.TrailingZeros64(advice))})
			}
			first, n := pagesOf(start, a.GetEnd())
			for _, n := range within(was.pages, first, n) {
				refilled += n
			}
			continue
		}
		end := min(a.GetEnd(), before.GetEnd())
		if stays = append(stays, span{start, end}); before.GetProt() != a.GetProt() {
			calls = append(calls, []uint64{unix.SYS_MPROTECT, start, end - start, uint64(a.GetProt())})
		}
		if end < a.GetEnd() {
			calls = append(calls, []uint64{unix.SYS_MREMAP, start, end - start, size, 0})
		}
	}
	if refilled > mostRefilled {
		return errors.New("a large mapping has joined another")
	}
	gone, err := unmapped(was.mm.Vmas, stays)
	if t := u.twins[was.pid]; len(gone)+len(calls) > 0 {
		u.remap = append(u.remap, func() error { return u.changeAreas(t, gone, calls) })
	}
	if bounds(was.mm) != bounds(now.mm) {
		u.events = append(u.events, func(s *inject.Session) error { return setBounds(s, now) })
	}
	return err
}

func (u *Update) describeArea(a *area) string {
	if a.GetStatus()&ofFile != 0 {
		return describe(u.last.files[uint32(a.GetShmid())])
	}
	return "shared or locked memory"
}

// unmapped returns the parts of areas that do not stay. Both ascend, and each span lies in one area.
func unmapped(areas []*area, stays []span) (gone []span, err error) {
	for _, a := range areas {
		at, before := a.GetStart(), len(gone)
		for ; len(stays) > 0 && stays[0].start < a.GetEnd(); at, stays = stays[0].end, stays[1:] {
			if stays[0].start > at {
				gone = append(gone, span{at, stays[0].start})
			}
		}
		if at < a.GetEnd() {
			gone = append(gone, span{at, a.GetEnd()})
		}
		if len(gone) > before && a.GetStatus()&(areaVDSO|areaVvar|areaVsyscall|areaSystemV) != 0 {
			return nil, fmt.Errorf("it has unmapped the vDSO or a System V segment at %#x", a.GetStart())
		}
	}
	return gone, nil
}

// changeAreas unmaps, and makes calls. The kernel writes to a thread's area for restartable sequences, so it must not know of one that is away.
func (u *Update) changeAreas(t *twin, gone []span, calls [][]uint64) error {
	rseq := func(flags uint64) error {
		for place, thread := range t.threads {
			r := thread.core.GetThreadCore().GetRseqEntry()
			at := r.GetRseqAbiPointer()
			if !slices.ContainsFunc(gone, func(s span) bool { return s.start <= at && at < s.end }) {
				continue
			}
			if err := u.thread(t, place).do(unix.SYS_RSEQ, at, uint64(r.GetRseqAbiSize()), flags, uint64(r.GetSignature())); err != nil {
				return err
			}
		}
		return nil
	}
	const register, unregister = 0, 1
	if err := rseq(unregister); err != nil {
		return err
	}
	main := u.thread(t, 0)
	for _, s := range gone {
		if err := main.do(unix.SYS_MUNMAP, s.start, s.end-s.start); err != nil {
			return err
		}
		t.memory.forget(pagesOf(s.start, s.end))
	}
	for _, c := range calls {
		if err := main.do(uintptr(c[0]), c[1:]...); err != nil {
			return err
		}
	}
	return rseq(register)
}

// layout is what an update does not set.
func layout(m *mm.MmEntry) proto.Message {
	const lastBound, program, areas = 11, 12, 14 // fields
	rest := m.ProtoReflect().New()
	for f, v := range m.ProtoReflect().Range {
		if n := f.Number(); n > lastBound && n != program && n != areas {
			rest.Set(f, v)
		}
	}
	rest.SetUnknown(m.ProtoReflect().GetUnknown())
	return rest.Interface()
}

// bounds is the beginning of struct prctl_mm_map.
func bounds(m *mm.MmEntry) [11]uint64 {
	return [...]uint64{
		m.GetMmStartCode(), m.GetMmEndCode(), m.GetMmStartData(), m.GetMmEndData(), m.GetMmStartBrk(), m.GetMmBrk(), m.GetMmStartStack(),
		m.GetMmArgStart(), m.GetMmArgEnd(), m.GetMmEnvStart(), m.GetMmEnvEnd(),
	}
}

func setBounds(s *inject.Session, p *process) error {
	task, err := s.Task(p.pid)
	if err != nil {
		return err
	}
	request := inject.Bytes(&struct {
		bounds        [11]uint64
		vector        uint64
		size, program int32
	}{bounds: bounds(p.mm), program: -1})
	return task.Do(unix.SYS_PRCTL, unix.PR_SET_MM, unix.PR_SET_MM_MAP, request, len(request), 0)
}
