package rootsync

import (
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"sync"

	"github.com/zeebo/xxh3"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Hashes is a cache of the hashes of one tree's regular files, so that a later transfer need not read what has not changed. An entry counts
// only while its file has the same inode number, size, mtime and ctime. A power failure can keep a write and lose its ctime: do not use a cache
// after one, unless the tree was rolled back.
type Hashes struct {
	seed uint64

	mu     sync.Mutex
	files  map[uint64]*hashed
	recent map[uint64]struct{} // changed by a receiver since its last commit
}

type hashed struct {
	mu    sync.Mutex // of a receiver's lanes
	stamp stamp      // zero: the file is being changed
	*file
}

// stamp tells one version of a file from the next.
type stamp struct{ size, mtimeNs, ctimeNs int64 }

func (m meta) stamp() stamp { return stamp{m.size, m.mtime.Nano(), m.ctimeNs} }

// NewHashes makes an empty cache. The seed 0 stands for a random one.
func NewHashes(seed uint64) *Hashes {
	for seed == 0 {
		var b [8]byte
		_, _ = rand.Read(b[:]) // it never fails
		seed = binary.LittleEndian.Uint64(b[:])
	}
	return &Hashes{seed: seed, files: map[uint64]*hashed{}, recent: map[uint64]struct{}{}}
}

// current returns what is known of a file as it is now, or nil. A nil cache knows nothing.
func (h *Hashes) current(m meta) *file {
	if h == nil {
		return nil
	}
	if e := h.files[m.ino]; e != nil && e.stamp == m.stamp() {
		return e.file
	}
	return nil
}

func hashXattrs(seed uint64, all []*vzpb.TreeXattr) (sum uint64) {
	for _, x := range all {
		sum = xxh3.HashSeed(x.Value, xxh3.HashStringSeed(x.Name+string(x.RawName), seed^sum))
	}
	return sum
}

// sameAs tells whether two files of a size are known to have the same content and attributes.
func (f *file) sameAs(o *file, size int64) bool {
	if f.blockLog != o.blockLog || f.xattrs != o.xattrs {
		return false
	}
	if f.blockLog == 0 {
		return f.whole == o.whole && f.whole != unknown
	}
	return f.within(o, size) && o.within(f, size)
}

func (f *file) within(o *file, size int64) bool {
	for number := range f.parts {
		other := o.parts[number]
		for i, h := range f.partUpTo(number, size) {
			if h == unknown || i < len(other) && h != other[i] || i >= len(other) && h != zeros {
				return false
			}
		}
	}
	return true
}

// partUpTo returns a part's hashes, without those behind the end of the file.
func (f *file) partUpTo(number, size int64) []blockHash {
	blocks := f.parts[number]
	return blocks[:min(len(blocks), f.blocksIn(min(max(size-number*partSize, 0), partSize)))]
}

const hashSize = 16

func encodeHashes(hashes ...blockHash) []byte {
	b := make([]byte, 0, len(hashes)*hashSize)
	for _, h := range hashes {
		b = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(b, h.Hi), h.Lo)
	}
	return b
}

func decodeHashes(b []byte) []blockHash {
	hashes := make([]blockHash, len(b)/hashSize)
	for i := range hashes {
		hashes[i] = blockHash{Hi: binary.LittleEndian.Uint64(b[i*hashSize:]), Lo: binary.LittleEndian.Uint64(b[i*hashSize+8:])}
	}
	return hashes
}

// list completes the entry of a regular file, and emits it and its parts.
func (f *file) list(l *vzpb.TreeListed, emit func(*vzpb.TreeListed) error) error {
	if l.Xattrs, l.Entry.BlockLog = f.xattrs, uint32(f.blockLog); f.blockLog == 0 {
		l.Hashes = encodeHashes(f.whole)
	}
	err := emit(l)
	for number := range f.parts {
		if blocks := f.partUpTo(number, int64(l.Entry.Size)); err == nil && len(blocks) > 0 {
			err = emit(&vzpb.TreeListed{Part: uint64(number), Hashes: encodeHashes(blocks...)})
		}
	}
	return err
}

func validBlockLog(log uint32) bool { return log >= minBlockLog && log <= maxBlockLog }

// listedFile reverses [file.list] for the entry.
func listedFile(l *vzpb.TreeListed) (*file, error) {
	f := &file{xattrs: l.Xattrs, brought: listedBatch}
	switch e := l.Entry; {
	case e.BlockLog == 0 && e.Size <= inlineMax && len(l.Hashes) == hashSize:
		f.whole = decodeHashes(l.Hashes)[0]
	case validBlockLog(e.BlockLog) && e.Size <= math.MaxInt64:
		f.blockLog, f.size, f.parts = uint8(e.BlockLog), int64(e.Size), map[int64][]blockHash{}
	default:
		return nil, fmt.Errorf("a file of %d bytes with blocks of 2^%d", e.Size, e.BlockLog)
	}
	return f, nil
}

// listedPart reverses it for a part. f may be nil.
func (f *file) listedPart(l *vzpb.TreeListed) error {
	if f == nil || f.size == 0 || l.Part > uint64(f.size-1)/partSize || len(l.Hashes) > f.blocksIn(partSize)*hashSize {
		return errors.New("hashes of no file's blocks")
	}
	f.parts[int64(l.Part)] = decodeHashes(l.Hashes)
	return nil
}

// Save writes the cache. No receiver may be applying a batch.
func (h *Hashes) Save(w io.Writer) error {
	out := lister{seed: h.seed, send: func(l *vzpb.TreeListing) error { return writeRecord(w, l) }}
	for ino, e := range h.files {
		if e.stamp == (stamp{}) {
			continue
		}
		entry := &vzpb.TreeEntry{Inode: ino, Mode: unix.S_IFREG, Size: uint64(e.stamp.size), MtimeNs: e.stamp.mtimeNs}
		if err := e.list(&vzpb.TreeListed{Entry: entry, CtimeNs: e.stamp.ctimeNs}, out.add); err != nil {
			return err
		}
	}
	return errors.Join(out.flush(), out.flush()) // an empty record marks the end
}

// LoadHashes reads what [Hashes.Save] has written, and refuses it unless it is complete.
func LoadHashes(r io.Reader) (*Hashes, error) {
	h := NewHashes(0)
	var last *file
	for {
		var piece vzpb.TreeListing
		_, err := readRecord(r, &piece)
		if err != nil {
			return nil, err
		}
		if h.seed = piece.Seed; len(piece.Entries) == 0 {
			return h, nil
		}
		for _, l := range piece.Entries {
			if e := l.Entry; e == nil {
				err = last.listedPart(l)
			} else if last, err = listedFile(l); err == nil {
				h.files[e.Inode] = &hashed{stamp: stamp{int64(e.Size), e.MtimeNs, l.CtimeNs}, file: last}
			}
			if err != nil {
				return nil, err
			}
		}
	}
}
