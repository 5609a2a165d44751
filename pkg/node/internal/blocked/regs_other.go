//go:build !amd64

package blocked

// Restart has nothing to do: no call of this architecture is known.
func (Calls) Restart(int) bool { return false }
