package twins

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	criu_core "github.com/checkpoint-restore/go-criu/v7/crit/images/criu-core"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/fs"
	ghost_file "github.com/checkpoint-restore/go-criu/v7/crit/images/ghost-file"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/memfd"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/mm"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/pstree"
	remap "github.com/checkpoint-restore/go-criu/v7/crit/images/remap-file-path"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/seccomp"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/timens"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/tty"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/criu/pagemap"
	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// dump is a directory of images, decoded.
type dump struct {
	dir       string
	tree      []*pstree.PstreeEntry
	processes map[int]*process // those that have images here
	files     map[uint32]*fdinfo.FileEntry
	byInode   map[uint32]uint32                    // see unixSocket
	remaps    map[uint32]*remap.RemapFilePathEntry // by file
	memfds    map[uint64]*memfd.MemfdInodeEntry
	filters   []*seccomp.SeccompFilter
	clocks    map[string]*timens.TimensEntry // by image
	segments  map[uint64]*memory.Pages
	rest      map[string][]byte // every image that is not decoded, and that nobody else compares
}

type process struct {
	pid     int
	dump    *dump    // which has the files that mm names
	threads []thread // the first is the main one

	// Not of a zombie:
	ids   *criu_core.TaskKobjIdsEntry
	mm    *mm.MmEntry
	fs    *fs.FsEntry
	fds   map[int]*fdinfo.FdinfoEntry
	pages *memory.Pages // without the kernel's
}

type thread struct {
	id   int
	core *criu_core.CoreEntry // without the vector registers
}

// States of a process, as in compel/include/uapi/task-state.h.
const (
	alive   = 1
	zombie  = 2
	stopped = 3
)

func (p *process) state() uint32 { return p.threads[0].core.GetTc().GetTaskState() }

// name is for messages. The guest has chosen the command's name.
func (p *process) name() string {
	return fmt.Sprintf("process %d (%q)", p.pid, p.threads[0].core.GetTc().GetComm())
}

// vectorRegisters are CRIU's to read.
var vectorRegisters = criuimg.Field{2, 3}

// readDump leaves out the processes for which skip holds, and the files for which foreign does.
func readDump(dir string, skip func(pid int) bool, foreign func(name string) bool) (*dump, error) {
	d := &dump{
		dir: dir, processes: map[int]*process{}, files: map[uint32]*fdinfo.FileEntry{}, remaps: map[uint32]*remap.RemapFilePathEntry{},
		clocks: map[string]*timens.TimensEntry{}, segments: map[uint64]*memory.Pages{}, rest: map[string][]byte{},
		memfds: map[uint64]*memfd.MemfdInodeEntry{},
	}
	names, err := quick.Names(dir)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.DeleteFunc(names, foreign) {
		if err := d.readShared(name); err != nil {
			return nil, err
		}
	}
	d.renumberMemfds()
	type result struct {
		*process
		err error
	}
	own := slices.DeleteFunc(slices.Clone(d.tree), func(e *pstree.PstreeEntry) bool { return skip(int(e.GetPid())) })
	for _, r := range quick.Map(own, func(e *pstree.PstreeEntry) result { p, err := d.readProcess(e); return result{p, err} }) {
		if r.err != nil {
			return nil, r.err
		}
		d.processes[r.pid] = r.process
	}
	return d, nil
}

// renumberMemfds gives each the number of its memory, which is the same in all dumps.
func (d *dump) renumberMemfds() {
	for _, f := range d.files {
		if f.Memfd != nil {
			f.Memfd.InodeId = new(d.memfds[uint64(f.Memfd.GetInodeId())].GetShmid())
		}
	}
	counted := d.memfds
	d.memfds = map[uint64]*memfd.MemfdInodeEntry{}
	for _, m := range counted {
		d.memfds[uint64(m.GetShmid())], m.InodeId = m, nil
	}
}

// kindOf is the name of an image without its number.
func kindOf(name string) (kind string, number uint64) {
	kind = strings.TrimSuffix(name, ".img")
	if at := strings.LastIndexByte(kind, '-'); at > 0 {
		number, err := strconv.ParseUint(kind[at+1:], 10, 64)
		if err == nil || kind[:at] == "tcp-stream" || kind[:at] == "ghost-file" { // theirs is hexadecimal
			return kind[:at], number
		}
	}
	return kind, 0
}

// readShared reads an image unless it is one of a process.
func (d *dump) readShared(name string) (err error) {
	switch kind, number := kindOf(name); kind {
	case "core", "ids", "mm", "fs", "fdinfo", "pagemap", "pages": // of a process
	case "tcp-stream": // CRIU reads it at the end
	case "stats-dump", "inventory", "cgroup": // the first two tell of the dump itself. CRIU restores no cgroups
	case "pstree":
		d.tree, err = entries(d, name, &pstree.PstreeEntry{})
		for _, e := range d.tree {
			if len(e.Threads) < 2 { // CRIU does not fill in that of a zombie
				e.Threads = []uint32{e.GetPid()}
			}
		}
	case "files":
		var all []*fdinfo.FileEntry
		all, err = entries(d, name, &fdinfo.FileEntry{})
		for _, f := range all {
			d.files[f.GetId()] = f
		}
	case "remap-fpath":
		var all []*remap.RemapFilePathEntry
		all, err = entries(d, name, &remap.RemapFilePathEntry{})
		for _, r := range all {
			d.remaps[r.GetOrigId()] = r
		}
	case "memfd":
		var all []*memfd.MemfdInodeEntry
		all, err = entries(d, name, &memfd.MemfdInodeEntry{})
		for _, m := range all {
			d.memfds[m.GetInodeId()] = m
		}
	case "seccomp":
		var all []*seccomp.SeccompEntry
		if all, err = entries(d, name, &seccomp.SeccompEntry{}); len(all) > 0 {
			d.filters = all[0].SeccompFilters
		}
	case "timens":
		d.clocks[name] = &timens.TimensEntry{}
		err = d.decode(name, d.clocks[name])
	case "ghost-file":
		d.rest[name], err = d.readDeleted(name)
	case "tty-info":
		d.rest[name], err = d.readTerminals(name)
	case "pagemap-shmem":
		d.segments[number], err = d.readPages(name)
	default:
		d.rest[name], err = os.ReadFile(filepath.Join(d.dir, name))
	}
	return err
}

// readTerminals encodes them anew, without the control characters that CRIU has not filled in.
func (d *dump) readTerminals(name string) (raw []byte, err error) {
	const filled = 8
	all, err := entries(d, name, &tty.TtyInfoEntry{})
	for _, e := range all {
		for _, settings := range []*tty.TermiosEntry{e.Termios, e.TermiosLocked} {
			if settings != nil {
				settings.CCc = settings.CCc[:min(filled, len(settings.CCc))]
			}
		}
		if err == nil {
			raw, err = proto.MarshalOptions{Deterministic: true}.MarshalAppend(raw, e)
		}
	}
	return raw, err
}

// readDeleted leaves out the time of the last access, which is that of the dump before.
func (d *dump) readDeleted(name string) ([]byte, error) {
	raw, err := os.ReadFile(filepath.Join(d.dir, name))
	if err != nil {
		return nil, err
	}
	var head ghost_file.GhostFileEntry
	content, err := criuimg.DecodeFirst(raw, &head)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	head.Atim = nil
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(content, &head)
}

func entries[M proto.Message](d *dump, name string, entry M) ([]M, error) {
	img, err := criuimg.Open(filepath.Join(d.dir, name), entry)
	if err != nil {
		return nil, err
	}
	return img.Entries, nil
}

func (d *dump) decode(name string, entry proto.Message, without ...criuimg.Field) error {
	if err := quick.Read(filepath.Join(d.dir, name), func(raw []byte) error { return criuimg.DecodeWithout(raw, entry, without...) }); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return nil
}

func (d *dump) readPages(name string) (*memory.Pages, error) {
	m, err := pagemap.Read(filepath.Join(d.dir, name))
	return m.Pages(), err
}

func image(kind string, number int) string { return kind + "-" + strconv.Itoa(number) + ".img" }

func (d *dump) readProcess(e *pstree.PstreeEntry) (p *process, err error) {
	p = &process{pid: int(e.GetPid()), dump: d}
	if e.Threads[0] != e.GetPid() {
		return nil, fmt.Errorf("process %d has no main thread", p.pid)
	}
	for _, id := range e.Threads {
		t := thread{int(id), &criu_core.CoreEntry{}}
		if err := d.decode(image("core", t.id), t.core, vectorRegisters); err != nil {
			return nil, err
		}
		p.threads = append(p.threads, t)
		main, own := p.threads[0].core.ThreadCore, t.core.ThreadCore // CRIU names a filter that all threads have only for the first
		if at := int(main.GetSeccompFilter()); own != nil && own.SeccompMode == nil && at < len(d.filters) && d.filters[at].GetFlags()&unix.SECCOMP_FILTER_FLAG_TSYNC != 0 {
			own.SeccompMode, own.SeccompFilter = main.SeccompMode, main.SeccompFilter
		}
	}
	if p.state() == zombie {
		return p, nil
	}
	p.ids, p.mm, p.fs, p.fds = &criu_core.TaskKobjIdsEntry{}, &mm.MmEntry{}, &fs.FsEntry{}, map[int]*fdinfo.FdinfoEntry{}
	if err := cmp.Or(d.decode(image("ids", p.pid), p.ids), d.decode(image("mm", p.pid), p.mm), d.decode(image("fs", p.pid), p.fs)); err != nil {
		return nil, err
	}
	fds, err := entries(d, image("fdinfo", int(p.ids.GetFilesId())), &fdinfo.FdinfoEntry{})
	if err != nil && !os.IsNotExist(err) { // else it has none
		return nil, err
	}
	for _, f := range fds {
		p.fds[int(f.GetFd())] = f
	}
	if p.pages, err = d.readPages(image("pagemap", p.pid)); err != nil {
		return nil, err
	}
	for _, a := range p.mm.Vmas {
		if a.GetStatus()&(areaVDSO|areaVvar|areaRing) != 0 {
			p.pages.Remove(pagesOf(a.GetStart(), a.GetEnd()))
		}
	}
	return p, nil
}

func pagesOf(start, end uint64) (first, n uint64) {
	return start / memory.PageSize, (end - start) / memory.PageSize
}
