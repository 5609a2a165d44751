package criu

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// taskImage is the name of one that CRIU writes when it is done with a task, and never touches again.
var taskImage = regexp.MustCompile(`^(core|mm|fs|ids|fdinfo|pagemap)-[0-9]+\.img$`)

// TaskImages tells of a task's images soon after they are written, while the dump goes on with the next task.
type TaskImages struct {
	events        int           // not in the runtime's poller, which would wake for each
	stopped, stop *os.File      // a pipe
	wake          chan struct{} // closed with stop
	ended         chan error
}

// closeLater is how long a watch outlives its use. To end it the kernel takes 10 ms and more, and a processor for two of them, which are better spent when
// the tasks run again.
const closeLater = time.Second

// gather is how long images collect between two looks: to wake up for one costs more than to send it.
const gather = 4 * time.Millisecond

// WatchTaskImages calls f with the path of each such image in dir, one after the other, until Stop is called or f fails.
func WatchTaskImages(dir string, f func(path string) error) (*TaskImages, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("watch images: %w", err)
	}
	t := &TaskImages{events: fd, wake: make(chan struct{}), ended: make(chan error, 1)}
	if _, err = unix.InotifyAddWatch(fd, dir, unix.IN_CLOSE_WRITE|unix.IN_MOVED_TO|unix.IN_ONLYDIR); err == nil {
		t.stopped, t.stop, err = os.Pipe()
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("watch images: %w", err), unix.Close(fd))
	}
	go func() {
		t.ended <- t.run(dir, f)
		time.Sleep(closeLater)
		t.stopped.Close()
		unix.Close(fd)
	}()
	return t, nil
}

// Stop returns when f is not called any more, with f's error if it had one. Images that it was not told of by then there may be.
func (t *TaskImages) Stop() error {
	t.stop.Close()
	close(t.wake)
	return <-t.ended
}

func (t *TaskImages) run(dir string, f func(string) error) error {
	buf := make([]byte, 16<<10)
	told := map[string]bool{} // an image that f has edited is closed again
	fds := []unix.PollFd{{Fd: int32(t.stopped.Fd())}, {Fd: int32(t.events), Events: unix.POLLIN}}
	for ; ; t.rest() {
		n, err := unix.Poll(fds, -1)
		if err == unix.EINTR {
			continue
		}
		if fds[0].Revents != 0 {
			return nil
		}
		if err == nil {
			n, err = unix.Read(t.events, buf)
		}
		if err != nil {
			return fmt.Errorf("watch images: %w", err)
		}
		for at := 0; at+unix.SizeofInotifyEvent <= n; {
			e := (*unix.InotifyEvent)(unsafe.Pointer(&buf[at]))
			at += unix.SizeofInotifyEvent
			name := string(bytes.TrimRight(buf[at:at+int(e.Len)], "\x00"))
			at += int(e.Len)
			if told[name] || !taskImage.MatchString(name) { // or more happened than the kernel remembers: they come with the others
				continue
			}
			told[name] = true
			if err := f(filepath.Join(dir, name)); err != nil {
				return err
			}
		}
	}
}

func (t *TaskImages) rest() {
	select {
	case <-t.wake:
	case <-time.After(gather):
	}
}
