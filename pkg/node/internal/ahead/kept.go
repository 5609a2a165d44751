package ahead

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	core_x86 "github.com/checkpoint-restore/go-criu/v7/crit/images/core-x86"
	"github.com/checkpoint-restore/go-criu/v7/crit/images/fdinfo"
	remap "github.com/checkpoint-restore/go-criu/v7/crit/images/remap-file-path"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/node/internal/criuimg"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// Word is among what an agent carries if it takes the sleepers' images before the freeze, and a dump without them.
const Word = "kept-sleepers"

// KeptImage is in a dump that has left sleepers out. It is a series of varints:
//
//	processes, each: pid, threads, each: id, 0 or 5 arguments
//	copies, each: id, id of the original
const KeptImage = "vz-kept.bin"

// List has the sleepers that a dump has left out, by pid in the container.
type List map[int][]Thread

// Thread is one of a sleeper's.
type Thread struct {
	ID int // in the container
	// Args are rdi, rsi, rdx, r10 and r8 of its call, if those differ from its image's.
	Args *[5]uint64
}

// kept is the content of KeptImage.
type kept struct {
	list List
	// copies are the stateless open files that files.img lacks, each with one that it has and that differs in nothing but its id.
	copies [][2]uint32
}

func (k kept) encode() (b []byte) {
	add := func(numbers ...uint64) {
		for _, n := range numbers {
			b = binary.AppendUvarint(b, n)
		}
	}
	add(uint64(len(k.list)))
	for _, pid := range slices.Sorted(maps.Keys(k.list)) {
		add(uint64(pid), uint64(len(k.list[pid])))
		for _, t := range k.list[pid] {
			if t.Args == nil {
				add(uint64(t.ID), 0)
			} else {
				add(uint64(t.ID), uint64(len(t.Args)))
				add(t.Args[:]...)
			}
		}
	}
	add(uint64(len(k.copies)))
	for _, c := range k.copies {
		add(uint64(c[0]), uint64(c[1]))
	}
	return b
}

func decodeKept(b []byte) (k kept, _ error) {
	ok := true
	next := func() uint64 {
		n, size := binary.Uvarint(b)
		ok, b = ok && size > 0, b[max(size, 0):]
		return n
	}
	k.list = List{}
	for processes := next(); ok && processes > 0; processes-- {
		pid := int(uint32(next()))
		for threads := next(); ok && threads > 0; threads-- {
			t := Thread{ID: int(uint32(next()))}
			if args := next(); args > 0 {
				t.Args, ok = &[5]uint64{next(), next(), next(), next(), next()}, ok && args == 5
			}
			k.list[pid] = append(k.list[pid], t)
		}
	}
	for copies := next(); ok && copies > 0; copies-- {
		k.copies = append(k.copies, [2]uint32{uint32(next()), uint32(next())})
	}
	if !ok || len(b) > 0 {
		return kept{}, errors.New(KeptImage + " is damaged")
	}
	return k, nil
}

func readKept(images string) (k kept, err error) {
	err = quick.Read(filepath.Join(images, KeptImage), func(b []byte) (err error) { k, err = decodeKept(b); return err })
	if errors.Is(err, fs.ErrNotExist) {
		return kept{list: List{}}, nil
	}
	return k, err
}

// Kept returns those that the dump in a directory has left out.
func Kept(images string) (List, error) {
	k, err := readKept(images)
	return k.list, err
}

// firstID is VZ_AHEAD_FIRST_ID. With a sleeper's pid it numbers its table of descriptors.
const firstID = 1 << 28

// imagesOf names those of a sleeper. One without descriptors lacks the last.
func imagesOf(pid int, threads []Thread) (names []string) {
	for _, t := range threads {
		names = append(names, coreImage(t.ID))
	}
	for _, kind := range []string{"pagemap", "mm", "fs", "ids"} {
		names = append(names, fmt.Sprintf("%s-%d.img", kind, pid))
	}
	return append(names, fmt.Sprintf("fdinfo-%d.img", firstID+pid))
}

func coreImage(id int) string { return fmt.Sprintf("core-%d.img", id) }

// Expand fills the empty directory out with ordinary images, from those of a dump and of its sleepers. It makes links to those that it does not change.
func Expand(images, sleepers, out string) error {
	k, err := readKept(images)
	if err != nil {
		return err
	}
	names, err := quick.Names(images)
	if err != nil {
		return err
	}
	link := func(from, name string) error { return os.Link(filepath.Join(from, name), filepath.Join(out, name)) }
	names = slices.DeleteFunc(names, func(name string) bool { return name == KeptImage })
	if err := cmp.Or(quick.Map(names, func(name string) error { return link(images, name) })...); err != nil {
		return err
	}
	return cmp.Or(k.addCopies(out), cmp.Or(quick.Map(slices.Collect(maps.Keys(k.list)), func(pid int) error {
		names := imagesOf(pid, k.list[pid])
		for i, name := range names {
			if err := link(sleepers, name); err != nil && (i < len(names)-1 || !errors.Is(err, fs.ErrNotExist)) {
				return err
			}
		}
		for _, t := range k.list[pid] {
			if err := t.edit(filepath.Join(out, coreImage(t.ID))); err != nil {
				return err
			}
		}
		return nil
	})...))
}

func (t Thread) edit(link string) error {
	if t.Args == nil {
		return nil
	}
	if err := quick.Read(link, func(b []byte) error { return cmp.Or(os.Remove(link), quick.WriteFile(link, b, 0o600)) }); err != nil {
		return err
	}
	return criuimg.Edit(link, criuimg.Registers, &core_x86.UserX86RegsEntry{}, func(r *core_x86.UserX86RegsEntry) bool {
		r.Di, r.Si, r.Dx, r.R10, r.R8 = &t.Args[0], &t.Args[1], &t.Args[2], &t.Args[3], &t.Args[4]
		return true
	})
}

func (k kept) addCopies(images string) error {
	if len(k.copies) == 0 {
		return nil
	}
	files, err := criuimg.Open(filepath.Join(images, "files.img"), &fdinfo.FileEntry{})
	if err != nil {
		return err
	}
	byID := map[uint32]*fdinfo.FileEntry{}
	for _, f := range files.Entries {
		byID[f.GetId()] = f
	}
	copies := map[uint32][]uint32{}
	for _, c := range k.copies {
		if byID[c[1]].GetReg() == nil {
			return fmt.Errorf("the images lack the file %#x", c[1])
		}
		f := proto.CloneOf(byID[c[1]])
		f.Id, f.Reg.Id = &c[0], &c[0]
		files.Entries, copies[c[1]] = append(files.Entries, f), append(copies[c[1]], c[0])
	}
	remaps, err := criuimg.Open(filepath.Join(images, "remap-fpath.img"), &remap.RemapFilePathEntry{}) // of a device that was deleted
	if errors.Is(err, fs.ErrNotExist) {
		return files.Save()
	} else if err != nil {
		return err
	}
	for _, r := range remaps.Entries {
		for _, id := range copies[r.GetOrigId()] {
			again := proto.CloneOf(r)
			again.OrigId = &id
			remaps.Entries = append(remaps.Entries, again)
		}
	}
	return errors.Join(files.Save(), remaps.Save())
}
