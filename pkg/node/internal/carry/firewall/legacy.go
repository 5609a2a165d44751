package firewall

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"runtime"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/inject"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

var native = binary.NativeEndian

// legacyFamily describes the socket options of ip_tables.h, ip6_tables.h or arp_tables.h.
type legacyFamily struct {
	domain, level      int
	option             int // gets the info and replaces; the next one gets the entries and adds counters
	hooks              int
	nextAt, countersAt int // offsets in an entry
}

var legacyFamilies = map[string]legacyFamily{
	"ip_tables":  {unix.AF_INET, unix.SOL_IP, 64, 5, 90, 96},
	"ip6_tables": {unix.AF_INET6, unix.SOL_IPV6, 64, 5, 142, 152},
	"arp_tables": {unix.AF_INET, unix.SOL_IP, 96, 3, 166, 176},
}

const (
	nameSize    = 32
	counterSize = 16
)

type legacyTable struct {
	Family  string
	Info    []byte // name, valid hooks, hook entries, underflows, number of entries, size
	Entries []byte
}

func (t legacyTable) name() string { return unix.ByteSliceToString(t.Info) }

func (f legacyFamily) info(fd int, name string) ([]byte, error) {
	buf := make([]byte, nameSize+4+8*f.hooks+8)
	copy(buf[:nameSize-1], name)
	return carry.GetOption(fd, f.level, f.option, buf)
}

func readLegacy(g *carry.Guest) (all []legacyTable, err error) {
	for family := range legacyFamilies {
		names, err := proc.ReadFile(g.Proc("net/" + family + "_names"))
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return nil, err
		}
		for name := range strings.FieldsSeq(names) {
			t := legacyTable{Family: family}
			if err := t.read(g, name); err != nil {
				return nil, fmt.Errorf("%s table %q: %w", family, name, err)
			}
			all = append(all, t)
		}
	}
	slices.Reverse(all) // the newest is listed first
	return all, nil
}

func (t *legacyTable) read(g *carry.Guest, name string) error {
	f := legacyFamilies[t.Family]
	fd, err := g.Socket(f.domain, unix.SOCK_DGRAM, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if t.Info, err = f.info(fd, name); err != nil {
		return err
	}
	size := t.Info[len(t.Info)-4:]
	buf := slices.Concat(t.Info[:nameSize], size, make([]byte, 4+native.Uint32(size)))
	t.Entries = buf[nameSize+8:]
	_, err = carry.GetOption(fd, f.level, f.option+1, buf)
	return err
}

// entries yields the rules of a table.
func (f legacyFamily) entries(table []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for least := f.countersAt + counterSize; len(table) >= least; {
			size := min(max(int(native.Uint16(table[f.nextAt:])), least), len(table))
			if !yield(table[:size]) {
				return
			}
			table = table[size:]
		}
	}
}

// load has a task of the container replace the table, unless that is nil.
func (t legacyTable) load(fd int, task *inject.Task) error {
	f := legacyFamilies[t.Family]
	initial, err := f.info(fd, t.name()) // creates the table
	if err != nil {
		return err
	}
	if len(initial) != len(t.Info) {
		return errors.New("malformed")
	}
	countAt := len(t.Info) - 8
	oldCounters := make([]byte, counterSize*native.Uint32(initial[countAt:]))
	replacement := func(oldCounters uintptr) []byte {
		return slices.Concat(t.Info[:nameSize+4], t.Info[countAt:], t.Info[nameSize+4:countAt], initial[countAt:countAt+4],
			native.AppendUint64(nil, uint64(oldCounters)), t.Entries)
	}
	if task == nil {
		var pin runtime.Pinner
		pin.Pin(&oldCounters[0])
		defer pin.Unpin()
		err = carry.SetOption(fd, f.level, f.option, replacement(uintptr(unsafe.Pointer(&oldCounters[0]))))
	} else {
		err = task.WithCopy(oldCounters, func(address int) error {
			return task.SetLongOption(fd, f.level, f.option, replacement(uintptr(address)))
		})
	}
	if err != nil {
		return err
	}
	counters := slices.Concat(t.Info[:nameSize], t.Info[countAt:countAt+4], make([]byte, 4))
	for e := range f.entries(t.Entries) {
		counters = append(counters, e[f.countersAt:][:counterSize]...)
	}
	return carry.SetOption(fd, f.level, f.option+1, counters)
}

// loadInto writes the table into a container's network namespace.
func (t legacyTable) loadInto(g *carry.Guest, task *inject.Task) error {
	fd, err := g.Socket(legacyFamilies[t.Family].domain, unix.SOCK_DGRAM, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return t.load(fd, task)
}
