package kernel

import (
	"errors"
	"slices"

	"github.com/cilium/ebpf/btf"
)

// The words of an open file's portrait.
const (
	wordFile = iota // the program's argument
	wordReferences
	wordLocks
	wordOwner
	wordMount
	wordEntry
	wordFlags
	wordOffset
	wordSignal
	fileWords
)

func findFilePortrait(spec *btf.Spec) (p portrait) {
	owner, signal := []Field{fileOwner, ownerPID}, []Field{fileOwner, "fown_struct.signum"}
	if _, inline := locate(spec, fileOwnerInline); inline {
		owner, signal = []Field{fileOwnerInline}, []Field{"file.f_owner.signum"}
	}
	_ = p.add(spec, []Field{fileFurther}) || p.add(spec, []Field{fileCount})
	for _, path := range [][]Field{{fileInode, inodeLocks}, owner, {fileMount}, {fileName}, {fileFlags}, {fileOffset}, signal} {
		p.add(spec, path)
	}
	if wordReferences+len(p.words) != fileWords {
		p.err = errors.New("this kernel's open files are not as expected")
	}
	return p
}

// OpenFile is what the kernel has of one at one moment.
type OpenFile struct {
	References int
	Locked     bool // its inode has a lock or a lease
	Signals    bool // it has an owner, as by F_SETOWN
	Like       Likeness
}

// Likeness is all that an image says of an open file that has no state of its own, no lock and no owner.
type Likeness struct {
	Place                 [2]uint64 // its mount and directory entry
	flags, offset, signal uint64
}

// LookAtFile takes one that a thread which stands still has open.
func (t *Tripwires) LookAtFile(file ID) (OpenFile, bool) {
	w := [fileWords]uint64{wordFile: uint64(file)}
	ok := run(t.fileReader, w[:])
	t.filePortrait.mask(w[wordReferences:])
	f := OpenFile{
		References: int(w[wordReferences]), Signals: w[wordOwner] != 0,
		Like: Likeness{[2]uint64(w[wordMount:]), w[wordFlags], w[wordOffset], w[wordSignal]},
	}
	if _, ok := t.layout[fileFurther]; ok {
		f.References++
	}
	if locks := address(w[wordLocks]); locks != 0 {
		f.Locked = slices.ContainsFunc([]Field{locksWhole, locksRanges, locksLeases}, func(list Field) bool { return t.listed(locks, list) })
	}
	return f, ok
}

// listed tells whether a list in a structure has an entry. The field is its first pointer.
func (v *view) listed(in address, list Field) bool {
	return v.along(in, list) != in+address(v.layout[list].offset)
}
