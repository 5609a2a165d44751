package twins

import (
	"encoding/binary"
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
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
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
	areaRing
	areaMemfd

	ofFile     = areaPrivateFile | areaSharedFile
	ofKernel   = areaVsyscall | areaVDSO | areaVvar
	knownAreas = areaRegular | areaStack | ofKernel | areaHeap | ofFile | areaSharedAnonymous | areaPrivateAnonymous | areaSystemV | areaRing | areaMemfd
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
	flags := a.GetFlags() &^ (unix.MAP_NORESERVE | unix.MAP_GROWSDOWN)
	return a.GetStatus()&^(areaHeap|areaStack) == areaRegular|areaPrivateAnonymous &&
		(flags == unix.MAP_PRIVATE|unix.MAP_ANONYMOUS || flags == unix.MAP_DROPPABLE|unix.MAP_ANONYMOUS) && len(a.ProtoReflect().GetUnknown()) == 0
}

// continues tells whether an area maps what a former one did at its beginning, whatever the protection.
func (u *Update) continues(in *dump, was, now *area) bool {
	switch {
	case was == nil, (was.GetStatus()^now.GetStatus())&^areaHeap != 0, was.GetFlags() != now.GetFlags(), was.GetMadv() != now.GetMadv(),
		was.GetFdflags() != now.GetFdflags(), string(was.ProtoReflect().GetUnknown()) != string(now.ProtoReflect().GetUnknown()):
		return false
	case plain(now):
		return true
	case now.GetEnd() > was.GetEnd(), now.GetPgoff()-was.GetPgoff() != now.GetStart()-was.GetStart():
		return false
	case now.GetStatus()&ofFile != 0:
		return u.sameFile(in, uint32(was.GetShmid()), uint32(now.GetShmid())) == nil
	}
	return was.GetShmid() == now.GetShmid() && was.GetStart() == now.GetStart() && was.GetEnd() == now.GetEnd()
}

// mostRefilled is how many pages may have to be written again under the freeze, because their area has joined another.
const mostRefilled = 16 << 20 / memory.PageSize

// span is addresses from start up to end.
type span struct{ start, end uint64 }

// areaChanges are the calls after which each area of a twin is one mapping, as after a restore: mremap refuses a range of several.
type areaChanges struct {
	gone           []span
	calls, protect []areaCall // the latter follow the pages
}

type areaCall struct {
	words []uint64
	file  *opening // for mmap
}

func call(words ...uint64) areaCall { return areaCall{words: words} }

func (a *areaChanges) none() bool { return len(a.gone)+len(a.calls) == 0 }

func (u *Update) compareMemory(c *change) (err error) {
	was, now := c.was, c.now
	if err := errors.Join(differ(layout(was.mm), layout(now.mm)), u.compareRings(c)); err != nil {
		return err
	}
	var stays []span
	refilled := uint64(0)
	for _, a := range now.mm.Vmas {
		start, size, before := a.GetStart(), a.GetEnd()-a.GetStart(), was.areaAt(a.GetStart())
		if !u.continues(was.dump, before, a) {
			if err := u.planArea(c, a); err != nil {
				return fmt.Errorf("it has mapped %s at %#x: %w", u.describeArea(a), start, err)
			}
			refilled += count(was.pages, a)
			continue
		}
		end := min(a.GetEnd(), before.GetEnd())
		if stays = append(stays, span{start, end}); before.GetProt() != a.GetProt() {
			c.areas.calls = append(c.areas.calls, call(unix.SYS_MPROTECT, start, end-start, uint64(a.GetProt())))
		}
		if end < a.GetEnd() {
			c.areas.calls = append(c.areas.calls, call(unix.SYS_MREMAP, start, end-start, size, 0))
		}
	}
	if refilled > mostRefilled {
		return errors.New("a large mapping has joined another")
	}
	if c.areas.gone, err = unmapped(was.mm.Vmas, stays); err == nil && (c.fresh() || len(c.areas.gone) > 0) && hasMemorySettings(now) {
		err = errors.New("its mappings have changed, and some are sealed, named, or have a policy")
	}
	if err == nil && len(c.areas.calls) > 0 && changesMappings(now) {
		err = errors.New("its mappings have changed, and the kernel would lock or merge new ones, or make them executable")
	}
	if c.fresh() || bounds(was.mm) != bounds(now.mm) || !slices.Equal(was.mm.MmSavedAuxv, now.mm.MmSavedAuxv) {
		c.settings = append(c.settings, func(t *inject.Task) error { return setBounds(t, now.mm) })
	}
	if was.mm.GetDumpable() != now.mm.GetDumpable() {
		c.finally = append(c.finally, func(t *inject.Task) error { return setDumpable(t, now) })
	}
	return err
}

// hasMemorySettings tells whether a process has any that a new mapping or a fork would lose.
func hasMemorySettings(p *process) bool {
	const lockFuture, keys, areas = 1, 2, 6 // fields of vz_memory_entry
	settings := criuimg.TakeMessage(proto.CloneOf(p.threads[0].core.Tc), fieldMemory)
	future, _ := criuimg.TakeNumber(settings, lockFuture)
	allocated, _ := criuimg.TakeNumber(settings, keys)
	return future|allocated&^1 != 0 || len(criuimg.TakeMessage(settings, areas).ProtoReflect().GetUnknown()) > 0
}

// changesMappings tells whether a process has a setting under which mmap or mprotect give more than is asked for.
func changesMappings(p *process) bool {
	const lockFuture, mergeAny, readImpliesExec = 1, 4, 0x400000 // the first two are fields of vz_memory_entry
	settings := criuimg.TakeMessage(proto.CloneOf(p.threads[0].core.Tc), fieldMemory)
	future, _ := criuimg.TakeNumber(settings, lockFuture)
	merges, _ := criuimg.TakeNumber(settings, mergeAny)
	return future|merges != 0 || p.threads[0].core.Tc.GetPersonality()&readImpliesExec != 0
}

// count is how many pages of a set are in an area.
func count(pages *memory.Pages, a *area) (sum uint64) {
	first, n := pagesOf(a.GetStart(), a.GetEnd())
	for _, n := range within(pages, first, n) {
		sum += n
	}
	return sum
}

// planArea plans a new mapping.
func (u *Update) planArea(c *change, a *area) error {
	start, size, protection := a.GetStart(), a.GetEnd()-a.GetStart(), uint64(a.GetProt())
	flags, status := a.GetFlags()&^(unix.MAP_NORESERVE|unix.MAP_DENYWRITE), a.GetStatus()&^(areaRegular|areaMemfd)
	var file *opening
	switch {
	case plain(a):
	case len(a.ProtoReflect().GetUnknown()) > 0:
		return errors.New("it is of an unknown kind")
	case status == areaPrivateAnonymous && flags == unix.MAP_PRIVATE|unix.MAP_ANONYMOUS|unix.MAP_LOCKED:
	case status&^areaHeap == areaPrivateFile && flags == unix.MAP_PRIVATE, status == areaSharedFile && flags == unix.MAP_SHARED:
		file = &opening{uint32(a.GetShmid()), int(a.GetFdflags())}
		if err := u.planMapped(file.id, file.flags); err != nil {
			return err
		}
	default:
		return fmt.Errorf("no update maps one with the status %#x and the flags %#x", status, flags)
	}
	if protection&unix.PROT_WRITE == 0 && count(c.now.pages, a) > 0 {
		c.areas.protect = append(c.areas.protect, call(unix.SYS_MPROTECT, start, size, protection))
		protection |= unix.PROT_WRITE
	}
	mmap := areaCall{[]uint64{unix.SYS_MMAP, start, size, protection, uint64(a.GetFlags() | unix.MAP_FIXED_NOREPLACE), ^uint64(0), 0}, file}
	if file != nil {
		mmap.words[6] = a.GetPgoff()
	}
	c.areas.calls = append(c.areas.calls, mmap)
	for advice := a.GetMadv(); advice != 0; advice &= advice - 1 {
		c.areas.calls = append(c.areas.calls, call(unix.SYS_MADVISE, start, size, uint64(bits.TrailingZeros64(advice))))
	}
	return nil
}

// Remaps tells whether the update makes any of a process's mappings between two addresses anew.
func (u *Update) Remaps(pid int, start, end uint64) bool {
	c := u.byPID[pid]
	return c == nil || c.fresh() || c.was.areaAt(start) == nil || slices.ContainsFunc(c.areas.gone, func(s span) bool { return s.start < end && start < s.end })
}

// compareRings leaves a twin its rings for asynchronous I/O. All that are empty are alike.
func (u *Update) compareRings(c *change) error {
	const head, tail = 8, 12
	for _, a := range c.now.mm.Vmas {
		if a.GetStatus()&areaRing == 0 {
			continue
		}
		now, was := u.stored(c.pid(), a.GetStart(), a.GetStart()+memory.PageSize), make([]byte, tail+4)
		empty := func(ring []byte) bool { return [4]byte(ring[head:]) == [4]byte(ring[tail:]) }
		if c.fresh() || c.twin.peek(a.GetStart(), was) != nil || [4]byte(was[4:]) != [4]byte(now[4:]) || !empty(was) || !empty(now) {
			return errors.New("a ring for asynchronous I/O is new, or has events")
		}
	}
	return nil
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
		if len(gone) > before && a.GetStatus()&(ofKernel|areaSystemV|areaRing) != 0 {
			return nil, fmt.Errorf("it has unmapped the vDSO, a ring or a System V segment at %#x", a.GetStart())
		}
	}
	return gone, nil
}

// changeMemory gives a twin its program, its mappings and its pages.
func (u *Update) changeMemory(c *change) error {
	t, main, program := c.twin, u.thread(c.twin, c.pid()), opening{c.now.mm.GetExeFileId(), unix.O_PATH}
	given := map[opening]int{}
	if c.execs {
		given[program] = -1
	}
	for _, call := range c.areas.calls {
		if call.file != nil {
			given[*call.file] = -1
		}
	}
	err := u.give(c, given)
	if c.execs && err == nil {
		err = u.exec(c, given[program])
	}
	for _, thread := range c.was.threads {
		if err == nil && c.now.thread(thread.id) != nil && c.registersAnew(thread.id) {
			err = u.thread(t, thread.id).register(thread.core.ThreadCore.RseqEntry, false)
		}
	}
	do := func(calls ...areaCall) {
		for _, call := range calls {
			if call.file != nil {
				call.words[5] = uint64(given[*call.file])
			}
			if err == nil {
				err = main.do(uintptr(call.words[0]), call.words[1:]...)
			}
		}
	}
	for _, s := range c.areas.gone {
		do(call(unix.SYS_MUNMAP, s.start, s.end-s.start))
		forget(t.memory.has, s.start, s.end)
	}
	do(c.areas.calls...)
	for _, fd := range given {
		do(call(unix.SYS_CLOSE, uint64(fd)))
	}
	if err == nil {
		err = u.completePages(c)
	}
	if do(c.areas.protect...); err == nil && c.registersAnew(c.pid()) { // before it forks
		err = main.register(c.now.threads[0].core.ThreadCore.RseqEntry, true)
	}
	return err
}

// give fills in the descriptors under which a twin has files for now.
func (u *Update) give(c *change, files map[opening]int) error {
	if len(files) == 0 {
		return nil
	}
	return u.run([]*change{c}, func(_ *change, t *inject.Task) (err error) {
		for file := range files {
			if files[file], err = t.Give(u.mapped[file]); err != nil {
				return err
			}
		}
		return nil
	})
}

// layout is what an update does not set.
func layout(m *mm.MmEntry) proto.Message {
	const dumpable = 15 // the last field that it does
	rest := m.ProtoReflect().New()
	for f, v := range m.ProtoReflect().Range {
		if f.Number() > dumpable {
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

func setBounds(t *inject.Task, m *mm.MmEntry) error {
	vector, err := binary.Append(nil, binary.NativeEndian, m.MmSavedAuxv)
	if err != nil || len(vector) == 0 {
		return errors.Join(err, errors.New("it has no auxiliary vector"))
	}
	return t.WithCopy(vector, func(at int) error {
		request := inject.Bytes(&struct {
			bounds        [11]uint64
			vector        uint64
			size, program int32
		}{bounds(m), uint64(at), int32(len(vector)), -1})
		return t.Do(unix.SYS_PRCTL, unix.PR_SET_MM, unix.PR_SET_MM_MAP, request, len(request), 0)
	})
}
