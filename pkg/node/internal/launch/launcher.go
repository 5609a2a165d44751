package launch

import (
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/helper"
)

const (
	// readyPatience is how long a launcher may take to react before another takes its place. The starts that it has begun go on.
	readyPatience = 10 * time.Second
	// startPatience is how long the creation of an init may take, also among a thousand others.
	startPatience = 5 * time.Minute
)

// Launcher is the agent's side of the launcher. It starts that process when one is needed.
type Launcher struct {
	log                          *slog.Logger
	program                      func() (path string, whyNotHelper error)
	readyPatience, startPatience time.Duration

	mu      sync.Mutex
	current *process // nil: the next start makes one
}

// New starts nothing.
func New(log *slog.Logger) *Launcher {
	return &Launcher{log: log, program: helper.Path, readyPatience: readyPatience, startPatience: startPatience}
}

// session is one start's connection to a launcher.
type session struct {
	process        *process
	conn, handover *net.UnixConn
}

func (s *session) setDeadline(patience time.Duration) {
	deadline := time.Now().Add(patience)
	_, _ = s.conn.SetDeadline(deadline), s.handover.SetDeadline(deadline) // both are open
}

// open returns a session in which a launcher has reacted. One that has died or hung while it was idle fails no start.
func (l *Launcher) open() (*session, error) {
	s, err := l.try(l.readyPatience)
	if err != nil {
		l.log.Info("the launcher does not react; starting another", "err", err)
		return l.try(l.startPatience)
	}
	return s, nil
}

func (l *Launcher) try(patience time.Duration) (*session, error) {
	conn, theirConn, err := connect(unix.SOCK_STREAM)
	if err != nil {
		return nil, err
	}
	defer theirConn.Close()
	handover, theirHandover, err := connect(unix.SOCK_SEQPACKET)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	defer theirHandover.Close()
	s := &session{conn: conn, handover: handover}
	if s.process, err = l.take(); err != nil {
		return nil, errors.Join(err, conn.Close(), handover.Close())
	}
	s.setDeadline(patience)
	if err = s.process.pass(patience, theirConn, theirHandover); err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	if err != nil {
		l.close(s, false)
		return nil, err
	}
	return s, nil
}

// take returns the current launcher, with one more session.
func (l *Launcher) take() (p *process, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.current == nil {
		program, why := l.program()
		if why != nil {
			l.log.Info("containers start a little more slowly without vznode-helper of the agent's version", "err", why)
		}
		if l.current, err = startProcess(program); err != nil {
			return nil, err
		}
	}
	l.current.sessions++
	return l.current, nil
}

// close ends a session. After a failure the launcher gets no more, so that whatever the failure has left in it goes with the last.
func (l *Launcher) close(s *session, succeeded bool) {
	s.conn.Close()
	s.handover.Close()
	l.mu.Lock()
	defer l.mu.Unlock()
	s.process.sessions--
	if !succeeded || s.process != l.current {
		l.retire(s.process)
	}
}

// Retire ends the launcher, after the starts that are under way.
func (l *Launcher) Retire() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.current != nil {
		l.retire(l.current)
	}
}

func (l *Launcher) retire(p *process) {
	if l.current == p {
		l.current = nil
	}
	if p.sessions == 0 {
		p.kill()
	}
}
