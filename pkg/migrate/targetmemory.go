package migrate

import (
	"bytes"
	"context"
	"errors"
	"sync"

	"github.com/vzcluster/vzcluster/internal/prefill"
	"github.com/vzcluster/vzcluster/pkg/internal/hidden"
	"github.com/vzcluster/vzcluster/pkg/migrate/memory"
	"github.com/vzcluster/vzcluster/pkg/migrate/pagestore"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// comingMemory is the container's memory, as far as it has come beforehand.
type comingMemory struct {
	mu       sync.Mutex
	session  []byte // of the sender whose pages these are
	store    *pagestore.Store
	receiver *memory.Receiver
	room     func(stored, shared uint64) error // tells why there is none for the container any more
	looked   uint64                            // how much was stored when it was last asked
	more     chan struct{}                     // a batch has come, or a round has ended
}

// open makes a store for a sender, or keeps the one that it has filled before the streams were cut. It returns the last complete round.
func (m *comingMemory) open(path string, limit uint64, session []byte) (round uint32, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.store != nil && bytes.Equal(m.session, session) {
		return m.receiver.Complete(), nil
	}
	if err := m.remove(path); err != nil {
		return 0, err
	}
	if m.store, err = pagestore.Create(path, limit); err != nil {
		return 0, err
	}
	if m.receiver, err = memory.NewReceiver(m.store); err != nil {
		return 0, err
	}
	m.session, m.looked = bytes.Clone(session), 0
	return 0, nil
}

// take takes a batch; from any stream.
func (m *comingMemory) take(b *vzpb.MemoryBatch) error {
	r := m.now()
	if r == nil {
		return errors.New("memory has come before the first stream was answered")
	}
	if err := r.Apply(b); err != nil {
		return err
	}
	m.signal()
	return m.grown()
}

func (m *comingMemory) signal() {
	select {
	case m.more <- struct{}{}:
	default:
	}
}

// roomEvery is after how many more bytes somebody looks whether there is still room.
const roomEvery = 64 << 20

func (m *comingMemory) grown() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.store == nil {
		return nil
	}
	stored := m.store.Bytes()
	if stored < m.looked+roomEvery {
		return nil
	}
	m.looked = stored
	return m.room(stored, m.store.SharedBytes())
}

// end waits for the rest of a round.
func (m *comingMemory) end(ctx context.Context, e *vzpb.MemoryRoundEnd) error {
	defer m.signal()
	return m.now().End(ctx, e)
}

// now is the present receiver. There is one before any stream is answered.
func (m *comingMemory) now() *memory.Receiver {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.receiver
}

// coming is the store as it is now; nil: no memory has come beforehand.
func (m *comingMemory) coming() *pagestore.Store {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.store
}

// sized tells whether enough has come for the engine to choose how it restores. A round's duplicates are stored only at its end.
func (m *comingMemory) sized() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.receiver != nil && (m.receiver.Complete() > 0 || prefill.Pays(m.store.Private()))
}

// seal returns the store when everything is in it.
func (m *comingMemory) seal() (*pagestore.Store, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.store, m.store.Seal()
}

// unseal has the store take pages again.
func (m *comingMemory) unseal() error {
	store, _ := hidden.ExtensionOf[interface{ Unseal() error }](m.coming())
	return store.Unseal()
}

// reopen opens what an earlier life of this agent has sealed.
func (m *comingMemory) reopen(path string) (*pagestore.Store, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.store != nil {
		return m.store, nil
	}
	s, err := pagestore.Open(path)
	if err != nil {
		return nil, err
	}
	if err := s.Verify(); err != nil {
		s.Close()
		return nil, err
	}
	m.store = s
	return s, nil
}

// remove removes the store, also one of an earlier life of this agent.
func (m *comingMemory) remove(path string) error {
	if m.receiver != nil {
		m.receiver.Close()
	}
	var err error
	if m.store != nil {
		err = m.store.Remove()
	} else {
		err = pagestore.Remove(path)
	}
	m.receiver, m.store = nil, nil
	return err
}
