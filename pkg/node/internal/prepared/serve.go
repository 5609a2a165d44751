package prepared

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/criu"
)

// CRIU's questions, from criu/vz/prepared.c. Each is two numbers: one of these, and a device. The answer is a byte, with a descriptor if there is one.
// The byte is 1 if CRIU is to ask no more.
const (
	askUser = iota
	askIPC
	askTmpfs
	tellUnpacked // with the root of a tmpfs
	askNet
	askMounts // the last of the namespaces
	askTrees  // has an answer of its own
)

// Serve answers the CRIU that restores from the images in dir, until Close. unpacked is called when CRIU has unpacked a tmpfs, made here or not, and before it
// makes that read-only or uses its files. It must leave none of them open. An error ends the restore, and is given to failed. unpacked is nil if no
// tmpfs has files to be filled.
func (s *Set) Serve(dir string, unpacked func(device uint32, root int) error, failed func(error)) error {
	listener, err := criu.ListenAmongImages(dir, criu.PreparedSocket, 0o600)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	s.endServe = func() { cancel(); listener.Close(); <-ended }
	go func() {
		defer close(ended)
		c, err := listener.AcceptUnix()
		if err != nil {
			return
		}
		defer c.Close()
		context.AfterFunc(ctx, func() { c.Close() })
		for err == nil {
			err = s.answer(c, unpacked)
		}
		if err != errOver {
			failed(err)
		}
	}()
	return nil
}

var errOver = errors.New("CRIU asks no more")

func (s *Set) answer(c *net.UnixConn, unpacked func(device uint32, root int) error) error {
	question, control := make([]byte, 8), make([]byte, unix.CmsgSpace(4))
	n, controls, _, _, err := c.ReadMsgUnix(question, control)
	if err != nil || n != len(question) {
		return errOver
	}
	device := binary.NativeEndian.Uint32(question[4:])
	m := s.mounts[device]
	var give *os.File
	data, rights := []byte{0}, []byte(nil)
	switch binary.NativeEndian.Uint32(question) {
	case askUser:
		give = s.user
	case askIPC:
		give = s.ipc
	case askNet:
		give = s.net
	case askMounts:
		if give = s.mount; unpacked == nil && !s.anyLifted() {
			data[0] = 1
		}
	case askTrees:
		data, rights = s.trees.answer()
	case askTmpfs:
		if m != nil {
			give = m.root
		}
	case tellUnpacked:
		if controls < unix.CmsgLen(4) {
			return errors.New("CRIU has not passed a tmpfs")
		}
		root := int(binary.NativeEndian.Uint32(control[unix.CmsgLen(0):]))
		if unpacked != nil {
			err = unpacked(device, root)
		}
		if err == nil && m != nil && m.lifted {
			err = m.limit(0)
		}
		s.dropTmpfs(device)
		if unix.Close(root); err != nil {
			return fmt.Errorf("unpack tmpfs: %w", err)
		}
	}
	if give != nil {
		rights = unix.UnixRights(int(give.Fd()))
	}
	if _, _, err := c.WriteMsgUnix(data, rights, nil); err != nil {
		return errOver
	}
	return nil
}
