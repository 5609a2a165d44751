package checkpoint

import (
	"context"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/turn"
)

// rounds leaves a round of memory behind that outlasts its context, so that an abort can end the migration. Such a round may yet stop processes and
// take their marks of written pages. So it counts as the container's [look], and no dump begins before it has ended.
type rounds struct {
	memory.Source
	look *turn.Turn
	left chan struct{} // closed when what was left behind has ended; nil: nothing was
}

// Copy implements [memory.Source].
func (m *rounds) Copy(ctx context.Context, r *memory.Round) (memory.Sent, error) {
	before, ended := m.left, make(chan struct{})
	sent, err := wait.OrLeave(ctx, func() (memory.Sent, error) {
		defer close(ended)
		if before != nil {
			<-before
		}
		if ctx.Err() != nil {
			return memory.Sent{}, ctx.Err()
		}
		return m.Source.Copy(ctx, r)
	})
	select {
	case <-ended:
		m.left = nil
	default:
		m.left = ended
		go func() {
			m.look.Lock()
			defer m.look.Unlock()
			<-ended
		}()
	}
	return sent, err
}

// Forget implements [memory.Source].
func (m *rounds) Forget() { m.then(m.Source.Forget) }

// Close implements [memory.Source].
func (m *rounds) Close() { m.then(m.Source.Close) }

// then calls f at once, or after what was left behind.
func (m *rounds) then(f func()) {
	before, ended := m.left, make(chan struct{})
	if before == nil {
		f()
		return
	}
	m.left = ended
	go func() {
		defer close(ended)
		<-before
		f()
	}()
}
