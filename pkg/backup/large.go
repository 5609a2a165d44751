package backup

import (
	"bufio"
	"errors"
	"runtime"
	"time"

	"github.com/klauspost/compress/zstd"
)

// A reader needs a few MiB, unless its archive was compressed anew with a large window, or has a file of very many extents. A small archive can ask
// for either, so a process reads one such at a time.
var large = make(chan struct{}, 1)

const (
	// usualWindow is the most that zstd uses without --long or --ultra.
	usualWindow = 8 << 20
	largeWait   = time.Minute
)

var errBusy = errors.New("it needs much memory, and another such archive is being read; try again later, or decompress it first")

// share is a reader's claim on that.
type share struct{ held bool }

func (s *share) take() error {
	if s.held {
		return nil
	}
	select {
	case large <- struct{}{}:
		s.held = true
		runtime.GC() // what the last one took
		return nil
	case <-time.After(largeWait):
		return errBusy
	}
}

func (s *share) release() {
	if s.held {
		s.held = false
		<-large
	}
}

// hasUsualWindow looks at the first frame.
func hasUsualWindow(in *bufio.Reader) bool {
	var h zstd.Header
	head, _ := in.Peek(zstd.HeaderMaxSize) // a shorter one is refused later
	return h.Decode(head) != nil || h.WindowSize <= usualWindow && (!h.SingleSegment || h.FrameContentSize <= usualWindow)
}
