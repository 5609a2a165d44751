package sim

import (
	"context"
	"errors"
	"sync"
)

// errKilled is what a dead process gets from everything outside of it.
var errKilled = errors.New("this process was killed")

// service is a host's master or agent. Faults that come later start and end it from goroutines of their own.
type service struct {
	serviceMu sync.Mutex
	latest    *process // nil: none has run
	unwind    func()
}

func (s *service) proc() *process {
	s.serviceMu.Lock()
	defer s.serviceMu.Unlock()
	return s.latest
}

func (s *service) setProc(p *process) {
	s.serviceMu.Lock()
	defer s.serviceMu.Unlock()
	s.latest = p
}

// stopper returns what has the latest process unwind, and waits for that.
func (s *service) stopper() func() {
	s.serviceMu.Lock()
	defer s.serviceMu.Unlock()
	return s.unwind
}

func (s *service) setStopper(stop func()) {
	s.serviceMu.Lock()
	defer s.serviceMu.Unlock()
	s.unwind = stop
}

// process is one life of a master or an agent. When it is killed its goroutines still have to find their ends, but nothing that they do has
// an effect any more: neither the network, nor the disk, nor the engine takes anything from a dead process. A paused one has none until it
// goes on; its timers run, so that everything they would do comes at once then.
type process struct {
	host string

	mu      sync.Mutex
	dead    bool
	paused  bool
	changed chan struct{} // closed when dead or paused changes
}

func newProcess(host string) *process { return &process{host: host, changed: make(chan struct{})} }

func (p *process) isDead() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.dead
}

func (p *process) isPaused() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.paused
}

// kill ends the process; false: it was dead.
func (p *process) kill() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.dead {
		return false
	}
	p.dead, p.paused = true, false
	p.wake()
	return true
}

func (p *process) pause(yes bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.paused = yes && !p.dead
	p.wake()
}

func (p *process) wake() {
	close(p.changed)
	p.changed = make(chan struct{})
}

// gate is passed before each effect: it waits while the process is paused.
func (p *process) gate(ctx context.Context) error {
	for {
		p.mu.Lock()
		dead, paused, changed := p.dead, p.paused, p.changed
		p.mu.Unlock()
		switch {
		case dead:
			return errKilled
		case !paused:
			return ctx.Err()
		}
		<-changed
	}
}
