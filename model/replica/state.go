package replica

import (
	"fmt"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const hosts = 3

var names = [hosts]string{"0", "1", "2"}

func index(name string) uint8 { return name[0] - '0' }

// files are one copy.
type files struct {
	epoch  uint8 // 0: there is none
	writes uint8 // a bit for each that it has
	at     uint8 // of a replica: the clock at its instant
}

// held is how a host reports f as its replica.
func (f files) held(clock uint8) cluster.HeldReplica {
	return cluster.HeldReplica{CopyName: cluster.CopyName{Epoch: cluster.Epoch(f.epoch)}, Complete: f.epoch != 0, Age: time.Duration(clock-f.at) * tick}
}

type host struct {
	live, standby, staged files
	runs                  bool
	cut                   bool
	source                bool // live is the frozen copy of a migration
}

type state struct {
	record uint16 // in records
	hosts  [hosts]host
	// committed: the migration from source is, and its target has not reported the container.
	committed      bool
	source         uint8
	clock          uint8 // writes so far
	shown          uint8 // those that the container has told its clients of, and not lost since
	faults, orders uint8 // that may still come
	broken         uint8 // in promises
}

var promises = [...]string{"", "P1: two copies run", "P2: a copy was deleted that is newer than the survivor", "P3: a failover has lost too much"}

// records numbers the container's records, so that a state has no pointers.
type records struct {
	mu  sync.RWMutex
	all []*cluster.Container
	ids map[string]uint16
}

func (r *records) get(id uint16) *cluster.Container {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.all[id]
}

func (r *records) put(c cluster.Container) uint16 {
	key := fmt.Sprint(c.Node, c.Epoch, c.Replica, c.KeepBelow)
	for _, k := range c.Kept {
		key += fmt.Sprint(" ", k.Node, k.Epoch, k.Standby, k.From)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	id, ok := r.ids[key]
	if !ok {
		id = uint16(len(r.all))
		r.ids[key], r.all = id, append(r.all, new(c))
	}
	return id
}
