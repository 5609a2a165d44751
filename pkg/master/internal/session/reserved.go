package session

import (
	"encoding/json"
	"sync"

	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// reservedCache keeps the encoded [record.Reserved]. It is the same for all nodes, and takes a pass over all of them.
type reservedCache struct {
	mu  sync.Mutex
	st  *store.State
	raw []byte
}

// of returns it as of st, or later.
func (c *reservedCache) of(st *store.State) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.st != nil && st.Rev() <= c.st.Rev() {
		return c.raw, nil
	}
	if old := c.st; old == nil || differs(old.Nodes(), st.Nodes()) || differs(old.Masters(), st.Masters()) ||
		differs(old.Networks(), st.Networks()) || differs(old.Settings(), st.Settings()) {
		raw, err := json.Marshal(record.Reserved(st))
		if err != nil {
			return nil, err
		}
		c.raw = raw
	}
	c.st = st
	return c.raw, nil
}

func differs[T any](old, now store.Table[T]) bool {
	put, gone := now.Since(old)
	return len(put)+len(gone) > 0
}
