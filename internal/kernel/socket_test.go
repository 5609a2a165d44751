package kernel

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

func ownSocket(t *testing.T, fd int) Socket {
	t.Helper()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	t.Cleanup(func() { unix.Close(fd) })
	check(t, Prepare())
	s, ok := SocketOf(fd)
	if !ok {
		t.Fatal("the socket is not found")
	}
	return s
}

func TestSocketFields(t *testing.T) {
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_DGRAM, 0)
	check(t, err)
	s := ownSocket(t, fd)
	for _, f := range []Field{PendingError, ErrorQueue, SendQueue, PortProgram, FragmentSize, AnycastGroups, FlowLabels, OlderFlowLabels, MulticastDevice} {
		if n := s.Number(f); n != 0 {
			t.Errorf("a new socket has %s %d", f, n)
		}
	}
	info := make([]byte, unix.SizeofInet6Pktinfo)
	info[15], info[16] = 9, 1
	check(t, unix.SetsockoptInt(fd, unix.SOL_IPV6, unix.IPV6_MTU, 1300))
	check(t, unix.SetsockoptString(fd, unix.SOL_IPV6, unix.IPV6_PKTINFO, string(info)))
	if size, got := s.Number(FragmentSize), s.Bytes(PacketInfo, len(info)); size != 1300 || !slices.Equal(got, info) {
		t.Errorf("IPV6_MTU is %d and IPV6_PKTINFO %v", size, got)
	}
}

func TestMessages(t *testing.T) {
	pair, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_DGRAM, 0)
	check(t, err)
	defer unix.Close(pair[0])
	s := ownSocket(t, pair[1])
	counter, err := unix.Eventfd(0, unix.EFD_SEMAPHORE)
	check(t, err)
	defer unix.Close(counter)
	file, err := unix.Open(filepath.Join(t.TempDir(), "sent"), unix.O_CREAT|unix.O_RDWR, 0o600)
	check(t, err)
	defer unix.Close(file)
	check(t, unix.Flock(file, unix.LOCK_EX))
	_, err = unix.FcntlInt(uintptr(file), unix.F_SETOWN, os.Getpid())
	check(t, err)
	_, err = unix.Write(pair[0], nil)
	check(t, err)
	check(t, unix.SetsockoptInt(pair[0], unix.SOL_SOCKET, unix.SO_PASSCRED, 1)) // which also gives it a name
	check(t, unix.Sendmsg(pair[0], []byte("x"), unix.UnixRights(counter, file), nil, 0))
	all := slices.Collect(s.Messages())
	if len(all) != 2 || !all[0].Empty || all[0].Credentials || all[1].Empty || !all[1].Credentials || !all[1].SenderNamed || len(all[1].Files) != 2 {
		t.Fatalf("%+v", all)
	}
	if a, b := all[1].Files[0], all[1].Files[1]; !a.Semaphore || a.Flocked || a.Signals || b.Name != "sent" || !b.Flocked || b.Locked || !b.Signals || b.Deleted || b.Mode != unix.S_IFREG|0o600 {
		t.Errorf("%+v, %+v", a, b)
	}
}
