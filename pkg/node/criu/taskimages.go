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
var taskImage = regexp.MustCompile(`^(core|mm|fs|pagemap)-[0-9]+\.img$`)

// TaskImages tells of a task's images as soon as they are written, while the dump goes on with the next task.
type TaskImages struct {
	events *os.File
	ended  chan error
}

// closeLater is how long a watch outlives its use. To end it the kernel takes 10 ms and more, and a processor for two of them, which are better spent when
// the tasks run again.
const closeLater = time.Second

// WatchTaskImages calls f with the path of each such image in dir, one after the other, until Stop is called or f fails.
func WatchTaskImages(dir string, f func(path string) error) (*TaskImages, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("watch images: %w", err)
	}
	t := &TaskImages{events: os.NewFile(uintptr(fd), "inotify"), ended: make(chan error, 1)}
	if _, err := unix.InotifyAddWatch(fd, dir, unix.IN_CLOSE_WRITE|unix.IN_ONLYDIR); err != nil {
		return nil, errors.Join(fmt.Errorf("watch images: %w", err), t.events.Close())
	}
	go func() {
		t.ended <- t.run(dir, f)
		time.Sleep(closeLater)
		t.events.Close()
	}()
	return t, nil
}

// Stop returns when f is not called any more, with f's error if it had one. Images that it was not told of by then there may be.
func (t *TaskImages) Stop() error {
	_ = t.events.SetReadDeadline(time.Now()) // if f has failed it may be closed already
	return <-t.ended
}

func (t *TaskImages) run(dir string, f func(string) error) error {
	buf := make([]byte, 16<<10)
	told := map[string]bool{} // an image that f has replaced may be closed again, by a child that had the descriptor until its exec
	for {
		n, err := t.events.Read(buf)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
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
