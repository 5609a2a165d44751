package session

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/internal/wait"
)

// Whoever answers a report renews a lease, and the next leader has to know of it: he waits for a whole lease from his election on. So only a
// report that came before that may be answered. This master can't tell by its clock or its state: it may have been paused, and deposed without
// having noticed, with reports waiting in its sockets. It asks the other masters, each time, after the report has come.

// checkPause is how long a term rests between two rounds of asking. One round serves all reports that came before it began.
const checkPause = 20 * time.Millisecond

// leaderCheck is what a term knows of its own lasting.
type leaderCheck struct {
	mu     sync.Mutex
	next   chan struct{} // closed when the next round to begin has succeeded; nil: nobody waits for one
	wanted chan struct{} // has one element when somebody does
}

// ask returns a channel that is closed when it is certain that this master led at some time after the call.
func (p *leaderCheck) ask() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next == nil {
		p.next = make(chan struct{})
		p.wanted <- struct{}{}
	}
	return p.next
}

func (p *leaderCheck) take() chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	proven := p.next
	p.next = nil
	return proven
}

// checkLeadership has the masters confirm this leadership whenever somebody asks. It fails when they don't.
func (h *Hub) checkLeadership(ctx context.Context) error {
	for {
		select {
		case <-h.check.wanted:
		case <-ctx.Done():
			return ctx.Err()
		}
		proven := h.check.take()
		if _, err := h.store.Fresh(ctx); err != nil {
			return fmt.Errorf("the other masters do not confirm that this one leads: %w", err)
		}
		close(proven)
		if err := wait.Sleep(ctx, checkPause); err != nil {
			return err
		}
	}
}
