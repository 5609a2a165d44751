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

// Word is among what an agent carries if it makes twins. A released one lists the features of any CRIU.
const Word = "standby-restore"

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
	orderBirth
	orderEnd

	ordersName = "twins.socket"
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

// call gives an order that has it make a system call.
func (t tracee) call(what int32, id int, number uintptr, args []uint64) (int64, error) {
	if t.of.syscall == 0 {
		if err := t.of.findInstruction(t.of.vdso().GetStart()); err != nil {
			return 0, err
		}
	}
	words := [8]uint64{0: t.of.syscall, 1: uint64(number), 7: uint64(id)}
	copy(words[2:], args)
	return t.order(what, t.tid, nil, words[:]...)
}

// Call has it make a system call.
func (t tracee) Call(number uintptr, args ...uintptr) (uintptr, error) {
	words := make([]uint64, len(args))
	for i, arg := range args {
		words[i] = uint64(arg)
	}
	t.of.disturbed = t.of.disturbed || number == unix.SYS_SETRESUID || number == unix.SYS_SETRESGID
	const lastErrno = 4095
	result, err := t.call(orderCall, 0, number, words)
	if result < 0 && result >= -lastErrno {
		return 0, unix.Errno(-result)
	}
	return uintptr(result), err
}

// clone has it make a process or a thread with an id, and returns that on this host.
func (t tracee) clone(id int, flags uint64) (int, error) {
	host, err := t.call(orderBirth, id, unix.SYS_CLONE, []uint64{flags | unix.CLONE_PTRACE})
	return int(host), err
}

// end has it make a call that ends it.
func (t tracee) end(id int, number uintptr, args ...uint64) error {
	_, err := t.call(orderEnd, id, number, args)
	return err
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

// findInstruction finds a syscall instruction in the vDSO, which begins at start.
func (t *twin) findInstruction(start uint64) error {
	code := make([]byte, t.vdso().GetEnd()-t.vdso().GetStart())
	err := t.peek(start, code)
	at := bytes.Index(code, []byte{0x0f, 0x05})
	if err != nil || at < 0 {
		return fmt.Errorf("no system call in the vDSO of %s: %v", t.name(), err)
	}
	t.syscall = start + uint64(at)
	return nil
}
