//go:build amd64

// Package wallclock gives one program a wrong wall clock.
//
// A host of the lab has no wall clock of its own, and a program in Go reads the kernel's without a system call. So the program is started
// without the page that makes this possible (the vDSO), and its calls of clock_gettime(CLOCK_REALTIME) are answered here: everything else about
// it is real.
package wallclock

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Argv returns a command line that runs argv with a clock that is off by as many seconds as the file offset says at each moment.
func Argv(offset string, argv []string) ([]string, error) {
	self, err := os.Executable()
	return append([]string{self, clockSupervisor, offset}, argv...), err
}

// Names under which this test binary is the program's supervisor, and what becomes the program.
const (
	clockSupervisor = "wallclock"
	clockProgram    = "wallclock-program"
)

func init() {
	if len(os.Args) < 4 {
		return
	}
	var err error
	switch os.Args[1] {
	case clockSupervisor:
		err = superviseClock(os.Args[2], os.Args[3:])
	case clockProgram:
		err = becomeProgram(os.Args[3:])
	default:
		return
	}
	fmt.Fprintln(os.Stderr, err)
	os.Exit(1)
}

const filterSocket = 3 // the program's end of the socket over which its filter's listener comes

// becomeProgram puts the filter on this thread and becomes the program.
func becomeProgram(argv []string) error {
	runtime.LockOSThread() // in init this is the main thread
	const (
		allow, notify = 0x7fff0000, 0x7fc00000
		newListener   = 1 << 3
		setFilter     = 1
	)
	load := uint16(unix.BPF_LD | unix.BPF_W | unix.BPF_ABS)
	equal := uint16(unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K)
	filter := []unix.SockFilter{
		{Code: load, K: 0}, // the call's number
		{Code: equal, K: unix.SYS_CLOCK_GETTIME, Jf: 3},
		{Code: load, K: 16}, // its first argument
		{Code: equal, K: unix.CLOCK_REALTIME, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: notify},
		{Code: unix.BPF_RET | unix.BPF_K, K: allow},
	}
	prog := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, setFilter, newListener, uintptr(unsafe.Pointer(&prog)))
	if errno != 0 {
		return fmt.Errorf("seccomp: %w", errno)
	}
	if err := unix.Sendmsg(filterSocket, []byte{0}, unix.UnixRights(int(fd)), nil, 0); err != nil {
		return fmt.Errorf("pass the listener on: %w", err)
	}
	unix.CloseOnExec(filterSocket)
	unix.CloseOnExec(int(fd))
	return syscall.Exec(argv[0], argv, os.Environ())
}

// superviseClock runs a program whose wall clock is off by as many seconds as the file says, and passes signals on to it.
func superviseClock(offset string, argv []string) error {
	runtime.LockOSThread() // ptrace knows threads
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	theirs := os.NewFile(uintptr(pair[1]), "socket")
	cmd := exec.Command("/proc/self/exe", append([]string{clockProgram, "-"}, argv...)...)
	cmd.Stdout, cmd.Stderr, cmd.ExtraFiles = os.Stdout, os.Stderr, []*os.File{theirs}
	cmd.SysProcAttr = &syscall.SysProcAttr{Ptrace: true, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return err
	}
	pid := cmd.Process.Pid
	if err := withoutVDSO(pid); err != nil {
		return fmt.Errorf("take the vDSO away: %w", err)
	}
	listener, err := receive(pair[0])
	if err != nil {
		return err
	}
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, syscall.SIGTERM, syscall.SIGINT)
	go func() {
		for s := range signals {
			_ = cmd.Process.Signal(s)
		}
	}()
	go answerClock(listener, offset)
	if err := cmd.Wait(); err != nil {
		return err
	}
	os.Exit(0)
	return nil
}

// withoutVDSO lets a traced process run until its second exec, hides the vDSO from what it has become, and lets go of it.
func withoutVDSO(pid int) error {
	for execs := 0; ; {
		var ws syscall.WaitStatus
		if _, err := syscall.Wait4(pid, &ws, 0, nil); err != nil {
			return err
		}
		if !ws.Stopped() {
			return fmt.Errorf("it ended: %v", ws)
		}
		sig := ws.StopSignal()
		if sig == syscall.SIGTRAP {
			if execs++; execs == 2 {
				break
			}
			sig = 0
		}
		if err := syscall.PtraceCont(pid, int(sig)); err != nil {
			return err
		}
	}
	var regs syscall.PtraceRegs
	if err := syscall.PtraceGetRegs(pid, &regs); err != nil {
		return err
	}
	at := uintptr(regs.Rsp)
	next := func() (uint64, error) {
		var b [8]byte
		_, err := syscall.PtracePeekData(pid, at, b[:])
		at += 8
		return binary.LittleEndian.Uint64(b[:]), err
	}
	if _, err := next(); err != nil { // argc
		return err
	}
	for range 2 { // argv and the environment, each up to its NULL
		for {
			v, err := next()
			if err != nil {
				return err
			}
			if v == 0 {
				break
			}
		}
	}
	const atIgnore, atSysinfoEhdr = 1, 33
	for {
		key, err := next()
		if err != nil || key == 0 {
			return errors.Join(err, errors.New("no vDSO in the auxiliary vector"))
		}
		if key == atSysinfoEhdr {
			var b [8]byte
			binary.LittleEndian.PutUint64(b[:], atIgnore)
			if _, err := syscall.PtracePokeData(pid, at-8, b[:]); err != nil {
				return err
			}
			return syscall.PtraceDetach(pid)
		}
		at += 8
	}
}

func receive(socket int) (int, error) {
	oob := make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := unix.Recvmsg(socket, make([]byte, 1), oob, 0)
	if err != nil {
		return 0, err
	}
	msgs, err := unix.ParseSocketControlMessage(oob[:n])
	if err != nil || len(msgs) != 1 {
		return 0, errors.Join(err, errors.New("no listener came"))
	}
	fds, err := unix.ParseUnixRights(&msgs[0])
	if err != nil {
		return 0, err
	}
	return fds[0], nil
}

// answerClock answers every reading of the wall clock: seccomp_unotify(2).
func answerClock(listener int, offset string) {
	const recv, send = 0xc0502100, 0xc0182101
	type notification struct {
		ID         uint64
		Pid, Flags uint32
		Nr         int32
		Arch       uint32
		IP         uint64
		Args       [6]uint64
	}
	type response struct {
		ID    uint64
		Val   int64
		Error int32
		Flags uint32
	}
	for {
		var n notification
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), recv, uintptr(unsafe.Pointer(&n))); errno != 0 {
			if errno == unix.EINTR || errno == unix.ENOENT {
				continue
			}
			return
		}
		b, _ := os.ReadFile(offset)
		shift, _ := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64)
		now := time.Now()
		var ts [16]byte
		binary.LittleEndian.PutUint64(ts[:8], uint64(now.Unix()+shift))
		binary.LittleEndian.PutUint64(ts[8:], uint64(now.Nanosecond()))
		r := response{ID: n.ID}
		mem, err := os.OpenFile(fmt.Sprintf("/proc/%d/mem", n.Pid), os.O_WRONLY, 0)
		if err == nil {
			_, err = mem.WriteAt(ts[:], int64(n.Args[1]))
			mem.Close()
		}
		if err != nil {
			r.Error = -int32(unix.EFAULT)
		}
		_, _, _ = unix.Syscall(unix.SYS_IOCTL, uintptr(listener), send, uintptr(unsafe.Pointer(&r))) // ENOENT: the caller is gone
	}
}
