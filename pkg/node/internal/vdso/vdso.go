// Package vdso finds threads that stand in the vDSO, the kernel's code in each process, where a restore would not give them that code back.
//
// Where the target's vDSO has the same symbols at the same offsets, CRIU puts it in the place of the old one, whatever its code. Otherwise the old
// one stays, without its data, as a proxy whose functions jump to the new one. That has another address after every restore.
package vdso

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/zeebo/xxh3"
	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/proc"
)

const name = "[vdso]"

// own is this kernel's; empty if it has none.
var own = sync.OnceValue(func() []byte {
	maps, _ := proc.Maps(os.Getpid()) // then none is found
	for m := range maps {
		if m.Path == name {
			return read(os.Getpid(), m.Start, int(m.End-m.Start))
		}
	}
	return nil
})

// Word is how an agent tells another of its vDSO. The code depends on the kernel's build, and on the processor.
func Word() string { return fmt.Sprintf("vdso:%016x", xxh3.Hash(own())) }

// Is tells whether code is that of this kernel's vDSO.
func Is(code []byte) bool { return len(code) > 0 && bytes.Equal(code, own()) }

// calls are those that the vDSO makes where its data has no answer. -1 is no call.
var calls = []int{-1, unix.SYS_CLOCK_GETTIME, unix.SYS_CLOCK_GETRES, unix.SYS_GETTIMEOFDAY, unix.SYS_GETRANDOM}

// Endangers takes the /proc/TID/syscall of a frozen thread. same tells that the target has this host's [Word].
func Endangers(tid int, line string, same bool) bool {
	fields := strings.Fields(line)
	if len(fields) < 3 {
		return false // it has exited
	}
	if call, err := strconv.Atoi(fields[0]); err != nil || !slices.Contains(calls, call) {
		return false
	}
	at, _ := strconv.ParseUint(fields[len(fields)-1], 0, 64) // 0 is in no mapping
	first := original(tid)
	if first == 0 {
		return false
	}
	if code := own(); bytes.Equal(read(tid, first, len(code)), code) {
		return !same && at-first < uint64(len(code))
	}
	const largest = 32 << 10  // a proxy may have merged with its neighbour
	maps, _ := proc.Maps(tid) // it has exited
	for m := range maps {
		if m.Start <= at && at < m.End {
			return m.Path == name || m.Path == "" && m.Start <= first && at-first < largest
		}
	}
	return false
}

// original is the address that a 64-bit program was given at its start; else 0.
func original(tid int) uint64 {
	const header = 33                 // AT_SYSINFO_EHDR
	text, _ := proc.Read(tid, "auxv") // it has exited
	for rest := []byte(text); len(rest) >= 16; rest = rest[16:] {
		if binary.NativeEndian.Uint64(rest) == header {
			return binary.NativeEndian.Uint64(rest[8:])
		}
	}
	return 0
}

// read returns as much as is mapped.
func read(tid int, at uint64, size int) []byte {
	if size == 0 {
		return nil
	}
	code := make([]byte, size)
	local := []unix.Iovec{{Base: &code[0]}}
	local[0].SetLen(size)
	n, _ := unix.ProcessVMReadv(tid, local, []unix.RemoteIovec{{Base: uintptr(at), Len: size}}, 0) // nothing is there
	return code[:max(n, 0)]
}
