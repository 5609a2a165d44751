package criu

import (
	"os"

	"golang.org/x/sys/unix"
)

// keepMaster keeps the descriptor that came with a message. CRIU sends one only with the notification orphan-pts-master.
func (w *Worker) keepMaster(oob []byte) {
	msgs, _ := unix.ParseSocketControlMessage(oob)
	for _, m := range msgs {
		fds, _ := unix.ParseUnixRights(&m)
		for _, fd := range fds {
			_ = unix.SetNonblock(fd, true) // cannot fail on an open descriptor
			if old := w.master.Swap(os.NewFile(uintptr(fd), "ptmx")); old != nil {
				old.Close()
			}
		}
	}
}

// TakeMaster returns the master of the restored pseudo terminal whose master was outside the container, nil if there is none. The
// caller closes it. The restore needs the option OrphanPtsMaster.
func (w *Worker) TakeMaster() *os.File { return w.master.Swap(nil) }
