//go:build !amd64

package blocked

import "golang.org/x/sys/unix"

// Restart has nothing to do: no call of this architecture is known.
func (Calls) Restart(int) bool { return false }

func (Calls) fail(int, unix.Errno) bool { return false }
