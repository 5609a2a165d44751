package criu

import (
	"encoding/binary"
	"errors"
	"io"
	"iter"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

type noPages struct{}

func (noPages) Take(PageRun, *PageContent) error { return nil }
func (noPages) Hidden(bool, uint64) iter.Seq2[uint64, uint64] {
	return func(func(uint64, uint64) bool) {}
}

// CRIU has its answers beforehand, so it can have closed the connection before anything of what it has said is read.
func TestPagesAreReadLate(t *testing.T) {
	fds, err := unix.Socketpair(unix.AF_LOCAL, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(fds[0])
	said := binary.LittleEndian.AppendUint32(nil, psOpen)
	said = append(said, make([]byte, psHeader-4)...)
	binary.LittleEndian.PutUint64(said[24:], 7<<8|psProcess)
	said = binary.LittleEndian.AppendUint32(said, psClose)
	said = append(said, make([]byte, psHeader-4)...)
	if _, err := unix.Write(fds[1], said); err != nil {
		t.Fatal(err)
	}
	unix.Close(fds[1])
	dir := t.TempDir()
	if err := servePages(fds[0], dir, noPages{}); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "pagemap-7.img")); err != nil {
		t.Error(err)
	}
}

// CRIU reads its answers from the beginning of the socket, so later ones pile up. They must not fill it.
func TestManyProcesses(t *testing.T) {
	w := &Worker{}
	theirs, err := w.pageSocket()
	if err != nil {
		t.Fatal(err)
	}
	defer theirs.Close()
	defer w.pages.Close()
	if err := w.Begin(); err != nil {
		t.Fatal(err)
	}
	dir, served := t.TempDir(), make(chan error, 1)
	go func() { served <- servePages(int(w.pages.Fd()), dir, noPages{}) }()
	criu, limit := int(theirs.Fd()), unix.NsecToTimeval(int64(time.Minute))
	if err := errors.Join(unix.SetsockoptTimeval(criu, unix.SOL_SOCKET, unix.SO_SNDTIMEO, &limit), unix.SetsockoptTimeval(criu, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &limit)); err != nil {
		t.Fatal(err)
	}
	ask := func(command uint32, answer int) {
		t.Helper()
		_, err := theirs.Write(append(binary.LittleEndian.AppendUint32(nil, command), make([]byte, psHeader-4)...))
		if err == nil {
			_, err = io.ReadFull(theirs, make([]byte, answer))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for range 5 * psAnswers {
		ask(psOpen, 1)
	}
	ask(psClose, 4)
	if err := <-served; err != nil {
		t.Error(err)
	}
}
