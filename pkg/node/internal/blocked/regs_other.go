//go:build !amd64

package blocked

import "golang.org/x/sys/unix"

// Restart has nothing to do: no call of this architecture is known.
func (Calls) Restart(int) bool { return false }

// Mend likewise.
func (Calls) Mend(int, *Registers) (changed, anew bool) { return false, false }

// Restarts knows of no call.
func Restarts(*Registers) bool { return false }

// Ended likewise.
func Ended(*Registers) bool { return false }

func (Calls) fail(int, unix.Errno) bool { return false }
