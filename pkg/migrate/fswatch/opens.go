package fswatch

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/internal/fanotify"
)

const (
	opensFor  = 2 * time.Second // every open on the file system costs an event
	mostOpens = 128
)

// opens follows for a short time after a look which files are opened. Whatever is open at the next look is one of those, or was open
// before. So the look under a freeze need not search the places that cost most.
type opens struct {
	tree   tree
	events *fanotify.Group
	since  time.Time // zero: they are not followed
}

// restart comes before a whole look. If it fails, the next one is whole too.
func (o *opens) restart() {
	if o.events == nil {
		o.events, _ = fanotify.New(0)
	}
	if o.events == nil || o.events.Drain(func(fanotify.Event) {}) != nil || o.events.Mark(o.tree.root, unix.FAN_MARK_FILESYSTEM, unix.FAN_OPEN) != nil {
		o.stop()
		return
	}
	o.since = time.Now()
}

func (o *opens) stop() {
	if o.events != nil {
		go o.events.Close() // takes some milliseconds
	}
	o.events, o.since = nil, time.Time{}
}

func (o *opens) expire() {
	if time.Since(o.since) > opensFor {
		o.stop()
	}
}

// take returns the files that were opened since restart, or nil if they are many or not known.
func (o *opens) take() map[inode]struct{} {
	if o.since.IsZero() {
		return nil
	}
	o.since = time.Time{}
	handles, known := map[fanotify.Handle]bool{}, true
	err := o.events.Drain(func(e fanotify.Event) {
		if known = known && e.Mask&unix.FAN_Q_OVERFLOW == 0; known && !e.Own {
			s, err := fanotify.Parse(e.Info)
			handles[s.File] = true
			known = err == nil && s.File != "" && len(handles) <= mostOpens
		}
	})
	if err != nil || !known {
		return nil
	}
	files := map[inode]struct{}{}
	for h := range handles {
		var st unix.Stat_t
		fd, err := h.Open(o.tree.root)
		if err == nil {
			err = unix.Fstat(fd, &st)
			unix.Close(fd)
			files[inode{st.Dev, st.Ino}] = struct{}{}
		}
		if err != nil && err != unix.ESTALE {
			return nil
		}
	}
	return files
}
