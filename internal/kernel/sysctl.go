package kernel

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
)

// From an open file of /proc/sys to its variable, and to the table that it was registered with.
const (
	sysctlEntry   Field = "proc_inode.sysctl_entry"
	sysctlData    Field = "ctl_table.data"
	sysctlSize    Field = "ctl_table.maxlen"
	sysctlHandler Field = "ctl_table.proc_handler"
	sysctlHeader  Field = "proc_inode.sysctl"
	headerEnded   Field = "ctl_table_header.unregistering"
)

var sysctlFields = []Field{procInode, sysctlEntry, sysctlData, sysctlSize, sysctlHandler, sysctlHeader, headerEnded}

// plainHandlers answer a read with the numbers in the entry's variable, and look at nothing else. They differ in what a write does.
var plainHandlers = strings.Fields(`
	proc_dointvec proc_dointvec_minmax proc_douintvec proc_douintvec_minmax proc_dou8vec_minmax proc_doulongvec_minmax
	devinet_conf_proc devinet_sysctl_forward ipv4_doint_and_flush neigh_proc_dointvec neigh_proc_dointvec_zero_intmax
	addrconf_sysctl_forward addrconf_sysctl_disable addrconf_sysctl_proxy_ndp addrconf_sysctl_ignore_routes_with_linkdown addrconf_sysctl_disable_policy`)

// Sysctl is an open file of /proc/sys, and what a read has returned.
type Sysctl struct {
	FD   int
	Text string
}

// Sysctls tells which settings would still read the same. It compares the kernel's variables, so it does not matter who changes them, or how.
type Sysctls struct {
	*sysctlReader
	words     []uint64 // the addresses to read; those of the tables come last
	variables []span   // by file; empty: it has to be read
	tables    []span
}

// span is some bytes in the words that are read, and what they were.
type span struct {
	first int
	was   []byte
}

func (s span) same(memory []byte) bool {
	return len(s.was) > 0 && bytes.Equal(memory[s.first:s.first+len(s.was)], s.was)
}

// WatchSysctls takes files that stay open while it is used. It makes no change in the kernel, so nothing needs to be closed.
func WatchSysctls(files []Sysctl) (*Sysctls, error) {
	r, err := loadSysctlReader()
	if err != nil {
		return nil, err
	}
	s := &Sysctls{sysctlReader: r, variables: make([]span, len(files))}
	var tables []address
	for i, f := range files {
		inode := r.outer(r.along(r.ownFile(f.FD), fileInode), procInode)
		entry, table := r.along(inode, sysctlEntry), r.along(inode, sysctlHeader)
		if entry == 0 || table == 0 {
			return nil, fmt.Errorf("descriptor %d is no sysctl", f.FD)
		}
		const mostBytes = 32
		if size := r.along(entry, sysctlSize); size <= mostBytes && slices.Contains(r.plain, r.along(entry, sysctlHandler)) {
			// A variable may have changed since the read, so its bytes count only if they spell the text.
			if variable := s.add(r.along(entry, sysctlData), int(size)); spells(variable.was, f.Text) {
				s.variables[i] = variable
			}
		}
		if !slices.Contains(tables, table) {
			tables = append(tables, table)
		}
	}
	for _, table := range tables {
		ended := s.add(table+address(r.layout[headerEnded].offset), int(r.layout[headerEnded].size))
		clear(ended.was)
		s.tables = append(s.tables, ended)
	}
	return s, nil
}

// add reads some bytes, now and in each Verify.
func (s *Sysctls) add(at address, size int) span {
	first := len(s.words)
	var memory []byte
	for word := at &^ 7; word < at+address(size); word += 8 {
		s.words = append(s.words, uint64(word))
		memory = binary.NativeEndian.AppendUint64(memory, s.number(word, field{0, 8}))
	}
	if size == 0 {
		return span{}
	}
	return span{8*first + int(at&7), memory[at&7:][:size]}
}

// spells tells whether a line has the numbers that are in a variable.
func spells(variable []byte, line string) bool {
	numbers := strings.Fields(line)
	if len(numbers) == 0 || len(variable)%len(numbers) != 0 {
		return false
	}
	size := len(variable) / len(numbers)
	for i, text := range numbers {
		n, err := strconv.ParseInt(text, 10, 64)
		if err != nil || size > 8 || !bytes.Equal(variable[i*size:][:size], binary.LittleEndian.AppendUint64(nil, uint64(n))[:size]) {
			return false
		}
	}
	return true
}

// Verify tells for each file whether its text holds. It is nil if the kernel has withdrawn one of them, or if s is nil.
func (s *Sysctls) Verify() (holds []bool) {
	if s == nil {
		return nil
	}
	memory := make([]byte, 0, 8*len(s.words))
	for part := range slices.Chunk(s.words, batchWords) {
		var batch [batchWords]uint64
		for i := range batch {
			batch[i] = part[min(i, len(part)-1)] // a null address would take a fault
		}
		if !run(s.reader, batch[:]) {
			return nil
		}
		for _, word := range batch[:len(part)] {
			memory = binary.NativeEndian.AppendUint64(memory, word)
		}
	}
	// A variable is freed only after its table has ended, so this also vouches for what was read before.
	if slices.ContainsFunc(s.tables, func(t span) bool { return !t.same(memory) }) {
		return nil
	}
	holds = make([]bool, len(s.variables))
	for i, variable := range s.variables {
		holds[i] = variable.same(memory)
	}
	return holds
}

// batchWords is how many addresses one run replaces by the words that are there.
const batchWords = 128

type sysctlReader struct {
	*view
	reader *ebpf.Program
	plain  []address // those of plainHandlers
}

var loadSysctlReader = sync.OnceValues(func() (*sysctlReader, error) {
	v, err := loadView()
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(Prepare(), v.noSysctls); err != nil {
		return nil, err
	}
	r := &sysctlReader{view: v}
	if r.plain, err = functions(plainHandlers); err != nil {
		return nil, err
	}
	code := asm.Instructions{asm.Mov.Reg(asm.R6, asm.R1)}
	for i := range int16(batchWords) {
		code = slices.Concat(code,
			asm.Instructions{asm.LoadMem(asm.R7, asm.R6, 8*i, asm.DWord)}, Read(asm.R0, asm.R7, 0, asm.DWord), asm.Instructions{asm.StoreMem(asm.R6, 8*i, asm.R0, asm.DWord)})
	}
	r.reader, err = callable("vz_sysctls", code)
	return r, err
})

// functions returns the addresses of those that this kernel has.
func functions(names []string) (found []address, err error) {
	const result, text = -8, -128 // on the stack
	code := asm.Instructions{asm.Mov.Reg(asm.R6, asm.R1)}
	for i, name := range names {
		for at, c := range []byte(name + "\x00") {
			code = append(code, asm.StoreImm(asm.RFP, int16(text+at), int64(c), asm.Byte))
		}
		code = append(code,
			asm.Mov.Imm(asm.R3, 0), asm.StoreMem(asm.RFP, result, asm.R3, asm.DWord),
			asm.Mov.Reg(asm.R1, asm.RFP), asm.Add.Imm(asm.R1, text), asm.Mov.Imm(asm.R2, int32(len(name)+1)), asm.Mov.Reg(asm.R4, asm.RFP), asm.Add.Imm(asm.R4, result),
			asm.FnKallsymsLookupName.Call(), asm.LoadMem(asm.R0, asm.RFP, result, asm.DWord), asm.StoreMem(asm.R6, int16(8*i), asm.R0, asm.DWord))
	}
	p, err := callable("vz_symbols", code)
	if err != nil {
		return nil, err
	}
	defer p.Close()
	words := make([]uint64, len(names))
	run(p, words) // else they stay 0
	for _, word := range words {
		if word != 0 {
			found = append(found, address(word))
		}
	}
	if len(found) == 0 {
		return nil, errors.New("this kernel hides the addresses of its functions, as with kernel.kptr_restrict=2")
	}
	return found, nil
}
