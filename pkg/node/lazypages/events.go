package lazypages

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/sys/uffd"
)

// lateEvents is how long a read waits while events are held, so that other threads can tell of their changes before one that has moved is let go.
const lateEvents = 500 * time.Microsecond

// listen reads what the kernel has to say: threads that miss pages, and changes of the mappings. fork takes over what was forked off. With
// again, somebody still waits, and there is nothing more to be read.
func (s *space) listen(fork func(parent *space, fd int) error) (again bool, err error) {
	defer s.reclaim.enter()()
	s.use.Lock()
	defer s.use.Unlock()
	if s.fd() < 0 {
		return false, nil
	}
	for more := true; more; {
		if err = s.settle(); err == nil {
			more, err = s.read(fork)
		}
		if err == nil && !s.unsettled() {
			err = s.retry()
		}
		if err != nil {
			return false, err
		}
	}
	return len(s.missed) > 0 || s.unsettled(), nil
}

// unsettled tells that events are held: the spans are not where the mappings are.
func (s *space) unsettled() bool { return len(s.changes.held) > 0 }

// settle applies the held events if none is in flight.
func (s *space) settle() error {
	if !s.unsettled() && len(s.changes.open)+len(s.removals.loose) == 0 {
		return nil
	}
	for begun := time.Now(); uffd.FD(s.fd()).Changing(); {
		if !s.unsettled() || time.Since(begun) > lateEvents {
			return nil
		}
		_, _, _ = unix.Syscall(unix.SYS_SCHED_YIELD, 0, 0, 0)
	}
	s.changes.open, s.removals.loose = nil, nil
	return s.release()
}

// release applies the held events.
func (s *space) release() error {
	if !s.unsettled() {
		return nil
	}
	for _, c := range s.changes.release() {
		if err := s.apply(c.event, c.args); err != nil {
			return err // with the mark set
		}
	}
	s.mark.n.Add(^uint32(0))
	return nil
}

func (s *space) apply(event uint8, args [3]uint64) error {
	s.change(event, args)
	return s.tell(word{Op: opChanged, Memory: s.id, Event: event, Args: args}, -1)
}

// read reads one event.
func (s *space) read(fork func(parent *space, fd int) error) (more bool, err error) {
	if s.changes.doubtful() {
		// The thread of an event that is ready sleeps until that is read, so it cannot be overlooked.
		if ready, _ := unix.Poll([]unix.PollFd{{Fd: int32(s.fd()), Events: unix.POLLIN}}, 0); ready <= 0 {
			return false, nil
		}
		places, err := leaving(s.cgroup)
		if err != nil {
			return false, err
		}
		s.changes.see(places)
	}
	buf := make([]byte, uffd.MessageSize)
	s.mark.n.Add(1)
	n, err := unix.Read(s.fd(), buf)
	if errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EINTR) {
		s.mark.n.Add(^uint32(0))
		return errors.Is(err, unix.EINTR), nil
	}
	if err != nil || n < uffd.MessageSize {
		return false, fmt.Errorf("read userfaultfd: %d bytes, %w", n, err)
	}
	switch event, args := uffd.Decode(buf); event {
	case uffd.EventFault:
		s.missed = append(s.missed, args[1]&^(pageSize-1))
	case uffd.EventFork:
		if err = s.release(); err == nil {
			err = fork(s, int(uint32(args[0])))
		}
	default:
		err = s.follow(event, args)
	}
	if err != nil {
		return false, err // with the mark set
	}
	s.mark.n.Add(^uint32(0))
	return true, nil
}

// follow applies or holds a change of the mappings.
func (s *space) follow(event uint8, args [3]uint64) error {
	held, missing := s.unsettled(), false
	switch event {
	case uffd.EventRemove:
		s.removals.note(uffd.FD(s.fd()), args[0], args[1])
	case uffd.EventRemap:
		missing = s.lacks(args[0], args[2]) || s.lacks(args[1], args[2])
		if s.removals.arrived(args[1], args[1]+args[2]) && (missing || held) {
			return errUnregistered
		}
	}
	if !s.changes.add(event, args, missing) {
		return s.apply(event, args)
	}
	if !held && s.unsettled() {
		s.mark.n.Add(1) // until the keeper has them
	}
	return nil
}

// lacks tells whether pages are missing in a range.
func (s *space) lacks(start, length uint64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.hot.within(start, start+length))+len(s.cold.within(start, start+length)) > 0
}
