package guest

import (
	"fmt"
	"io"
	"runtime/debug"
	"testing"

	"github.com/vzcluster/vzcluster/internal/limittest"
)

func TestLimits(t *testing.T) {
	limittest.Try(t, "each output of `exec -j`", func(_ *testing.T, n int64) error {
		var l limited
		if _, _ = l.Write(make([]byte, n)); l.cut {
			return fmt.Errorf("%d bytes are kept", l.Len())
		}
		return nil
	})
	limittest.Try(t, "pipe that `file push` reads", func(_ *testing.T, n int64) error {
		defer debug.FreeOSMemory()
		_, err := readPipe(io.LimitReader(unwritten{}, n))
		return err
	})
}

// unwritten has endless bytes, and touches no memory for them.
type unwritten struct{}

func (unwritten) Read(p []byte) (int, error) { return len(p), nil }
