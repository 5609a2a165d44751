package memory

import (
	"bytes"
	"errors"
	"fmt"
	"strings"

	"github.com/klauspost/compress/zstd"
	"github.com/vzcluster/vzcluster/pkg/migrate/wire"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"golang.org/x/sys/unix"
)

const (
	// PageSize is that of every page here, in bytes.
	PageSize = 4096
	// BatchPages is how many pages a batch may bring.
	BatchPages = 256

	maxPage = 1 << 52 // numbers of pages are below: 64 bits of address
	maxRuns = 1 << 16 // of a batch: zeros need no room in the payload
	maxName = 249     // of a memfd
)

// Space is where pages are: the private memory of a process, or a shared segment.
type Space struct {
	Shared bool
	ID     uint64 // of the process in its container, or of the segment, as in the names of CRIU's images
}

// FileSegment is in the ID of a segment that is a file in memory. CRIU has no image of it, and its own segments are inodes of another file system.
const FileSegment = 1 << 63

// FileID is the ID of the segment that a file is, by its device and inode; ok is false for one that can't be named so.
func FileID(dev, inode uint64) (id uint64, ok bool) {
	minor := uint64(unix.Minor(dev))
	return FileSegment | minor<<inodeBits | inode, inode < 1<<inodeBits && minor < 1<<(63-inodeBits)
}

const inodeBits = 40

// FileDevice is the minor number of the device in a [FileID].
func FileDevice(id uint64) uint32 { return uint32(id &^ FileSegment >> inodeBits) }

// Run is pages that follow one another.
type Run struct {
	Space   Space
	First   uint64 // page
	Pages   uint64
	Content []byte // Pages*PageSize bytes; nil: zeros
	Name    string // of a segment that is a memfd, or could be one
}

// End is the page behind the last one.
func (r Run) End() uint64 { return r.First + r.Pages }

var zeroPage [PageSize]byte

// Builder makes batches. The zero value is ready for use.
type Builder struct {
	Names     map[uint64]string // of segments; they go along
	Originals *Originals        // of the round; nil: duplicates are sent

	payload []byte
	pages   []*vzpb.MemoryPages
	end     uint64 // of the last run of the last space
	runs    int
	count   uint64 // pages, elided ones included

	duplicates []*vzpb.MemoryDuplicate
	tag        [16]byte // room for addDuplicate
}

// Full tells whether the batch has to be taken before the next page.
func (b *Builder) Full() bool {
	return len(b.payload) >= BatchPages*PageSize || b.runs >= maxRuns/2 || len(b.duplicates) >= BatchPages
}

// Add adds a page, of which it keeps a copy, and tells whether its content is left out: that of zeros and duplicates is.
func (b *Builder) Add(s Space, page uint64, content []byte) (elided bool) {
	zero := bytes.Equal(content, zeroPage[:])
	if !zero && !s.Shared && b.Originals != nil && b.addDuplicate(place{s.ID, page}, content) {
		return true
	}
	if !zero {
		if b.payload == nil {
			b.payload = wire.Buffer(BatchPages * PageSize)[:0]
		}
		b.payload = append(b.payload, content...)
	}
	b.run(s, page, zero)
	return zero
}

func (b *Builder) run(s Space, page uint64, zero bool) {
	b.count++
	kind := uint64(0)
	if zero {
		kind = 1
	}
	var last *vzpb.MemoryPages
	if n := len(b.pages); n > 0 {
		last = b.pages[n-1]
	}
	if last == nil || last.Id != s.ID || last.Shared != s.Shared || page < b.end {
		last = &vzpb.MemoryPages{Shared: s.Shared, Id: s.ID}
		if s.Shared {
			last.Name = b.Names[s.ID]
		}
		b.pages, b.end = append(b.pages, last), 0
	}
	if n := len(last.Runs); n > 0 && page == b.end && last.Runs[n-1]&1 == kind {
		last.Runs[n-1] += 2
	} else {
		last.Runs = append(last.Runs, page-b.end, 2|kind)
		b.runs++
	}
	b.end = page + 1
}

// Pages is how many pages the batch has by now.
func (b *Builder) Pages() uint64 { return b.count }

// Take returns the batch and begins a new one. Its payload goes with the frame that it is sent in: see package wire.
func (b *Builder) Take(round uint32) *vzpb.MemoryBatch {
	out := &vzpb.MemoryBatch{Round: round, Pages: b.pages, Size: uint32(len(b.payload)), Payload: b.payload, Duplicates: b.duplicates}
	*b = Builder{Names: b.Names, Originals: b.Originals}
	return out
}

// decode checks a batch and returns its runs, and its payload as it was before it was compressed, which they share.
func decode(b *vzpb.MemoryBatch, z *zstd.Decoder) (runs []Run, payload []byte, err error) {
	if b.Size > BatchPages*PageSize || b.Size%PageSize != 0 {
		return nil, nil, fmt.Errorf("a batch of memory with %d bytes", b.Size)
	}
	payload = b.Payload
	switch b.Compression {
	case vzpb.TreeCompression_TREE_COMPRESSION_NONE:
	case vzpb.TreeCompression_TREE_COMPRESSION_ZSTD:
		if payload, err = z.DecodeAll(b.Payload, wire.Buffer(int(b.Size))[:0]); err != nil {
			return nil, nil, fmt.Errorf("a batch of memory: %w", err)
		}
	default:
		return nil, nil, fmt.Errorf("a batch of memory with compression %d", b.Compression)
	}
	if len(payload) != int(b.Size) {
		return nil, nil, fmt.Errorf("a batch of memory with %d bytes, said to be %d", len(payload), b.Size)
	}
	rest := payload
	for _, p := range b.Pages {
		if runs, rest, err = decodeSpace(runs, p, rest); err != nil {
			return nil, nil, err
		}
	}
	if len(rest) > 0 {
		return nil, nil, errors.New("a batch of memory with content that belongs nowhere")
	}
	return runs, payload, nil
}

func decodeSpace(runs []Run, p *vzpb.MemoryPages, rest []byte) ([]Run, []byte, error) {
	if len(p.Name) > maxName || strings.ContainsRune(p.Name, 0) {
		return nil, nil, errors.New("a batch of memory with a segment that can't have its name")
	}
	if len(p.Runs)%2 != 0 || len(runs)+len(p.Runs)/2 > maxRuns {
		return nil, nil, errors.New("a batch of memory with malformed runs")
	}
	at := uint64(0)
	for i := 0; i < len(p.Runs); i += 2 {
		gap, n := p.Runs[i], p.Runs[i+1]>>1
		if gap > maxPage || n == 0 || n > maxPage || at+gap+n > maxPage {
			return nil, nil, errors.New("a batch of memory with pages outside of any address space")
		}
		r := Run{Space: Space{Shared: p.Shared, ID: p.Id}, First: at + gap, Pages: n, Name: p.Name}
		if p.Runs[i+1]&1 == 0 {
			if n > uint64(len(rest)/PageSize) {
				return nil, nil, errors.New("a batch of memory with less content than it names")
			}
			r.Content, rest = rest[:n*PageSize], rest[n*PageSize:]
		}
		at = r.End()
		runs = append(runs, r)
	}
	return runs, rest, nil
}
