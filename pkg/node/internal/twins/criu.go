package twins

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"net"

	"golang.org/x/sys/unix"
)

// Feature is that of our build of CRIU.
const Feature = "twins"

// As in criu/vz/twins.c.
const (
	orderImages int32 = iota
	orderCall
	orderThread
	orderArguments
	orderConnection
	orderOpen
	orderSettle
	orderResume

	socketName = "twins.socket"
)

// ErrOrder says that CRIU has ended, or is about to.
var ErrOrder = errors.New("criu has not carried out the order")

type order struct {
	What, TID      int32
	Result, Failed int64
	Words          [8]uint64
}

// holder is the CRIU that traces the twins. After an order that has failed it kills them.
type holder struct{ conn net.Conn }

func (h holder) order(what int32, tid int, data []byte, words ...uint64) (int64, error) {
	o := order{What: what, TID: int32(tid)}
	copy(o.Words[:], words)
	packet, err := binary.Append(nil, binary.NativeEndian, &o)
	if err == nil {
		_, err = h.conn.Write(append(packet, data...))
	}
	if err == nil {
		err = binary.Read(h.conn, binary.NativeEndian, &o)
	}
	if err == nil && o.Failed != 0 {
		err = unix.Errno(o.Failed)
	}
	if err != nil {
		return 0, fmt.Errorf("%w %d: %w", ErrOrder, what, err)
	}
	return o.Result, nil
}

// tracee is a thread of a twin.
type tracee struct {
	holder
	of  *twin
	tid int // on this host
}

// Call has it make a system call.
func (t tracee) Call(number uintptr, args ...uintptr) (uintptr, error) {
	at, err := t.of.instruction()
	if err != nil {
		return 0, err
	}
	words := []uint64{at, uint64(number)}
	for _, arg := range args {
		words = append(words, uint64(arg))
	}
	const lastErrno = 4095
	result, err := t.order(orderCall, t.tid, nil, words...)
	if result < 0 && result >= -lastErrno {
		return 0, unix.Errno(-result)
	}
	return uintptr(result), err
}

// Detach leaves it to CRIU.
func (tracee) Detach() error { return nil }

func (t tracee) do(number uintptr, args ...uint64) error {
	words := make([]uintptr, len(args))
	for i, arg := range args {
		words[i] = uintptr(arg)
	}
	if _, err := t.Call(number, words...); err != nil {
		return fmt.Errorf("system call %d in %s: %w", number, t.of.name(), err)
	}
	return nil
}

// instruction finds a syscall instruction in the vDSO, which no update touches.
func (t *twin) instruction() (uint64, error) {
	if t.syscall != 0 {
		return t.syscall, nil
	}
	vdso := t.vdso()
	code := make([]byte, vdso.GetEnd()-vdso.GetStart())
	_, err := unix.ProcessVMReadv(t.hosts[0], []unix.Iovec{{Base: &code[0], Len: uint64(len(code))}}, []unix.RemoteIovec{{Base: uintptr(vdso.GetStart()), Len: len(code)}}, 0)
	at := bytes.Index(code, []byte{0x0f, 0x05})
	if err != nil || at < 0 {
		return 0, fmt.Errorf("no system call in the vDSO of %s: %v", t.name(), err)
	}
	t.syscall = vdso.GetStart() + uint64(at)
	return t.syscall, nil
}
