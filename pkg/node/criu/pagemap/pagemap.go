// Package pagemap reads and writes those of CRIU's images that say which pages a process or a shared segment has. The library's own types do
// not know the numbers of pages that CRIU writes since 4.2.
//
// An image is a magic word and records, each a length and a protobuf message (images/pagemap.proto, mm.proto and pstree.proto of CRIU).
package pagemap

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"sort"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/quick"
)

// Flags of an entry.
const (
	Parent  = 1 << iota // the pages are in an earlier image
	Lazy                // they can be brought while the process runs
	Present             // they are in the pages image, in the order of the entries
)

// Entry is a run of pages.
type Entry struct {
	Address uint64 // in a process; in a segment the offset
	Pages   uint64
	Flags   uint32
}

// Map is a pagemap-ID.img or pagemap-shmem-ID.img.
type Map struct {
	PagesID uint32 // of the image with the content: pages-ID.img
	Entries []Entry
}

// Add adds those pages that the map does not have yet. Both may be in any order; the map ascends afterwards.
func (m *Map) Add(more []Entry) {
	byAddress := func(a, b Entry) int { return cmp.Compare(a.Address, b.Address) }
	slices.SortFunc(m.Entries, byAddress)
	had := m.Entries
	for _, e := range more {
		end := e.end()
		i := sort.Search(len(had), func(i int) bool { return had[i].end() > e.Address })
		for ; i < len(had) && had[i].Address < end; i++ {
			if had[i].Address > e.Address {
				m.Entries = append(m.Entries, Entry{e.Address, (had[i].Address - e.Address) / pageSize, e.Flags})
			}
			e.Address = min(had[i].end(), end)
		}
		if e.Address < end {
			m.Entries = append(m.Entries, Entry{e.Address, (end - e.Address) / pageSize, e.Flags})
		}
	}
	slices.SortFunc(m.Entries, byAddress)
}

// Pages are those of all entries, by number.
func (m Map) Pages() *memory.Pages {
	p := &memory.Pages{}
	for _, e := range m.Entries {
		p.Add(e.Address/pageSize, e.Pages)
	}
	return p
}

const pageSize = memory.PageSize

func (e Entry) end() uint64 { return e.Address + e.Pages*pageSize }

// Area is a mapping of a process, by its first address and the one behind it.
type Area struct {
	Start, End uint64
	Lazy       bool // its pages can be brought while the process runs
	NoHuge     bool // the process, or this mapping, refuses transparent huge pages
	flags      uint64
	status     uint64
}

const (
	imgMagic     = 0x54564319
	pagemapMagic = 0x56084025
	mmMagic      = 0x57492820
	pstreeMagic  = 0x50273030
)

var errImage = errors.New("not an image of this kind, or damaged")

// records calls f with each record of an image. Some images begin with a word that all have, and then their own.
func records(path string, magic uint32, f func(i int, record []byte) error) error {
	return quick.Read(path, func(b []byte) error { return eachRecord(path, b, magic, f) })
}

func eachRecord(path string, b []byte, magic uint32, f func(i int, record []byte) error) error {
	le := binary.LittleEndian
	if len(b) >= 8 && le.Uint32(b) == imgMagic {
		b = b[4:]
	}
	if len(b) < 4 || le.Uint32(b) != magic {
		return fmt.Errorf("%s: %w", path, errImage)
	}
	b = b[4:]
	for i := 0; len(b) > 0; i++ {
		if len(b) < 4 || uint64(le.Uint32(b)) > uint64(len(b)-4) {
			return fmt.Errorf("%s: %w", path, errImage)
		}
		n := 4 + int(le.Uint32(b))
		if err := f(i, b[4:n]); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		b = b[n:]
	}
	return nil
}

// fields calls f with each field of a message: v is a number, msg what has a length.
func fields(b []byte, f func(num protowire.Number, v uint64, msg []byte) error) error {
	for len(b) > 0 {
		num, typ, n := protowire.ConsumeTag(b)
		if n < 0 {
			return errImage
		}
		b = b[n:]
		var v uint64
		var msg []byte
		switch typ {
		case protowire.VarintType:
			v, n = protowire.ConsumeVarint(b)
		case protowire.BytesType:
			msg, n = protowire.ConsumeBytes(b)
		default:
			n = protowire.ConsumeFieldValue(num, typ, b)
		}
		if n < 0 {
			return errImage
		}
		b = b[n:]
		if err := f(num, v, msg); err != nil {
			return err
		}
	}
	return nil
}

// Read reads a pagemap image.
func Read(path string) (Map, error) {
	var m Map
	err := records(path, pagemapMagic, func(i int, b []byte) error {
		if i == 0 {
			return fields(b, func(num protowire.Number, v uint64, _ []byte) error {
				if num == 1 {
					m.PagesID = uint32(v)
				}
				return nil
			})
		}
		e := Entry{Flags: Present} // as CRIU takes one without flags
		err := fields(b, func(num protowire.Number, v uint64, _ []byte) error {
			switch num {
			case 1:
				e.Address = v
			case 2, 5: // what has 64 bits comes last, and counts
				e.Pages = v
			case 4:
				e.Flags = uint32(v)
			}
			return nil
		})
		m.Entries = append(m.Entries, e)
		return err
	})
	return m, err
}

// Write writes a pagemap image.
func (m Map) Write(path string) error {
	le := binary.LittleEndian
	b := le.AppendUint32(le.AppendUint32(nil, imgMagic), pagemapMagic)
	record := func(msg []byte) {
		b = append(le.AppendUint32(b, uint32(len(msg))), msg...)
	}
	number := func(msg []byte, num protowire.Number, v uint64) []byte {
		return protowire.AppendVarint(protowire.AppendTag(msg, num, protowire.VarintType), v)
	}
	record(number(nil, 1, uint64(m.PagesID)))
	var msg []byte
	for _, e := range m.Entries {
		msg = number(msg[:0], 1, e.Address)
		msg = number(msg, 2, min(e.Pages, math.MaxUint32))
		msg = number(msg, 4, uint64(e.Flags))
		record(number(msg, 5, e.Pages))
	}
	return quick.WriteFile(path, b, 0o644) // CRIU reads it as the container's own user, too
}

// Of mappings: MAP_ flags of Linux, and what CRIU says of their kind (vsyscall, vdso, vvar).
const (
	private, anonymous, locked, huge = 0x2, 0x20, 0x2000, 0x40000
	special                          = 1<<2 | 1<<3 | 1<<12
	regular, ofPages, ring, plugin   = 1 << 0, 1<<6 | 1<<9, 1 << 13, 1 << 27
)

// Areas reads the mappings of a process from its mm-ID.img, in ascending order.
func Areas(path string) ([]Area, error) {
	var out []Area
	var thpDisabled bool
	err := records(path, mmMagic, func(_ int, b []byte) error {
		return fields(b, func(num protowire.Number, v uint64, msg []byte) error {
			thpDisabled = thpDisabled || num == 17 && v != 0
			if num != 14 {
				return nil
			}
			var a Area
			err := fields(msg, func(num protowire.Number, v uint64, _ []byte) error {
				switch num {
				case 1:
					a.Start = v
				case 2:
					a.End = v
				case 6:
					a.flags = v
				case 7:
					a.status = v
				case 9:
					const noHugePage = 15 // MADV_NOHUGEPAGE
					a.NoHuge = v&(1<<noHugePage) != 0
				}
				return nil
			})
			a.Lazy = a.flags&(private|anonymous|locked|huge) == private|anonymous && a.status&special == 0
			out = append(out, a)
			return err
		})
	})
	for i := range out {
		out[i].NoHuge = out[i].NoHuge || thpDisabled
	}
	return out, err
}

// Premapped tells where CRIU puts the mappings of a process before they get to their addresses: it reserves size bytes for all private ones, and maps them there
// in their order (premap_priv_vmas in its mem.c). offsets has no place for the others.
func Premapped(areas []Area) (offsets map[Area]uint64, size uint64) {
	offsets = map[Area]uint64{}
	at := uint64(0)
	for _, a := range areas {
		if a.status&ring == 0 && (a.status&regular == 0 || a.status&ofPages == 0) {
			continue
		}
		size += a.End - a.Start
		if a.flags&huge == 0 && a.status&plugin == 0 {
			offsets[a] = at
			at += a.End - a.Start
		}
	}
	return offsets, size
}

// Parents reads who the parent of each process is from pstree.img, all by their ids in the container.
func Parents(path string) (map[uint64]uint64, error) {
	out := map[uint64]uint64{}
	err := records(path, pstreeMagic, func(_ int, b []byte) error {
		var pid, parent uint64
		err := fields(b, func(num protowire.Number, v uint64, _ []byte) error {
			switch num {
			case 1:
				pid = v
			case 2:
				parent = v
			}
			return nil
		})
		out[pid] = parent
		return err
	})
	return out, err
}
