package recovery

import (
	"fmt"
	"slices"
	"sync"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const hosts = 3

var names = [hosts]string{"0", "1", "2"}

func index(name string) uint8 { return name[0] - '0' }

// files are one copy. One write, at any moment, tells the newer copies from the older.
type files struct {
	epoch   uint8 // 0: there is none
	since   uint8 // the first epoch of their history
	written bool
}

type disk struct {
	live, standby files
	kept          [4]files
}

func (d *disk) all() [6]files {
	return [...]files{d.live, d.standby, d.kept[0], d.kept[1], d.kept[2], d.kept[3]}
}

func (d *disk) keep(f *files) {
	d.kept[slices.Index(d.kept[:], files{})], *f = *f, files{}
}

// order is what a host has heard of the record.
type order struct {
	epoch, specGen uint8 // 0: it is not the owner
	run, guard     bool
}

type host struct {
	disk
	heard                   order
	runs, source            bool // source: live is the frozen copy of a migration
	cut, gone, late, noTime bool
}

// mounted is what the host's agent finds.
func (h *host) mounted() disk {
	if h.late {
		return disk{}
	}
	return h.disk
}

type state struct {
	record uint32 // in records
	hosts  [hosts]host
	// The open migration. Until its commit the owner is frozen, and until its release the target has only staged files.
	frozen, committed bool
	target            uint8
	staged            files

	wrote, mayDie  bool
	faults, orders uint8 // that may still come
	broken         uint8 // in promises
}

var promises = [...]string{"", "W1: two copies run", "W2: a copy was deleted that has no successor"}

// exists tells whether any host has a whole copy, with the write if that is asked for.
func (s *state) exists(written bool) bool {
	for i := range s.hosts {
		for _, f := range s.hosts[i].all() {
			if f.epoch != 0 && (f.written || !written) {
				return true
			}
		}
	}
	return false
}

func (s *state) remove(f *files) {
	was := *f
	if *f = (files{}); was.epoch != 0 && !s.exists(was.written) {
		s.broken = 2
	}
}

// records numbers the container's records, so that a state has no pointers.
type records struct {
	mu  sync.RWMutex
	all []*cluster.Container
	ids map[string]uint32
}

func (r *records) get(id uint32) *cluster.Container {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.all[id]
}

func (r *records) put(c cluster.Container) uint32 {
	c.Failover = cluster.Failover{}
	key := fmt.Sprint(c.Node, c.Epoch, c.Replica, c.KeepBelow, c.Adopted, c.Want, c.Spec.HA, c.SpecGen, c.HAPending, c.Missing, c.Adopt, c.Migration)
	for _, k := range c.Kept {
		key += fmt.Sprint(" ", k.Node, k.Epoch, k.Standby, k.From)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	id, ok := r.ids[key]
	if !ok {
		id = uint32(len(r.all))
		r.ids[key], r.all = id, append(r.all, new(c))
	}
	return id
}
