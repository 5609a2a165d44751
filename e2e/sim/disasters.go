package sim

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/store/snapfile"
)

var errNoDisk = errors.New("the roots' disk is not mounted")

// rootsDisk is what a host lacks without the disk of its roots. Records, journals and snapshots are on another.
type rootsDisk struct {
	roots   map[*record]uint64
	staged  map[string]*record
	standby map[string]standby
	kept    map[cluster.CopyName]uint64
	has     []version
}

// loseHost switches a host off for good.
func (w *World) loseHost(m *machine) {
	if !m.lost.Swap(true) {
		w.powerOff(m)
		w.lineage.perish(m.versions())
	}
}

// withoutDisk reboots a host without its roots. They return after a while; if that is 0, it has an empty disk instead.
func (w *World) withoutDisk(m *machine, while time.Duration) {
	if m.lost.Load() || m.lacksDisk() {
		return
	}
	w.powerOff(m)
	w.apart()
	d := m.takeDisk(m.versions(), while > 0)
	if w.later(3*time.Second, func() { w.boot(m) }); while == 0 {
		w.lineage.perish(d.has)
		return
	}
	w.later(while, func() {
		w.events.add("-- the disk of %s is back", m.name)
		if len(d.staged) > 0 { // only the start of an agent looks at those
			w.kill(m)
			w.later(restartPause, func() { w.boot(m) })
		}
		m.returnDisk()
	})
}

func (m *machine) lacksDisk() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.away != nil
}

func (m *machine) takeDisk(has []version, returns bool) *rootsDisk {
	m.mu.Lock()
	defer m.mu.Unlock()
	d := &rootsDisk{map[*record]uint64{}, m.staged, m.standby, m.kept, has}
	for ctid, r := range m.disk {
		if r.storage == "" {
			d.roots[r], m.rootless[ctid] = m.version(ctid), r
			m.w.must(os.RemoveAll(m.root(ctid)))
		}
		delete(m.disk, ctid)
	}
	m.staged, m.standby, m.kept = map[string]*record{}, map[string]standby{}, map[cluster.CopyName]uint64{}
	if returns {
		m.away, m.refuses = d, map[string]error{"round": errNoDisk}
	} else {
		m.w.must(os.RemoveAll(m.stage("")))
	}
	return d
}

func (m *machine) returnDisk() {
	m.mu.Lock()
	defer m.mu.Unlock()
	d := m.away
	m.away, m.refuses, m.staged, m.standby, m.kept = nil, nil, d.staged, d.standby, d.kept
	for r, count := range d.roots {
		if m.rootless[r.ctid] == nil { // its record was given up meanwhile
			m.setAside(r.stored, r.epoch, count)
			continue
		}
		m.w.must(m.put(r.stored, count))
		m.disk[r.ctid] = r
		delete(m.rootless, r.ctid)
	}
}

// image is all that the masters have agreed on.
func (w *World) image() (all map[string]store.KV) {
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	_ = w.log.Observer().Follow(ctx, func(b store.Batch) { // it ends by cancel
		if b.Reset {
			all = maps.Clone(b.Put)
			cancel()
		}
	})
	return all
}

// restoreMasters has all masters begin again with the saved image, as 'vzmaster restore' does.
func (w *World) restoreMasters() error {
	meta, _ := w.records.View().Meta()
	data, err := snapfile.Reborn(w.saved, meta.TermBase)
	if err != nil {
		return err
	}
	for _, h := range w.masters {
		w.killMaster(h)
	}
	time.Sleep(5 * time.Second)
	for _, h := range w.masters {
		w.log.Heal(h.index)
	}
	w.log.Elect(0)
	ctx, cancel := context.WithCancel(w.ctx)
	defer cancel()
	w.must(w.log.Member(0).Lead(ctx, func(ctx context.Context, _ uint64) error {
		defer cancel()
		err = w.replaceImage(ctx, data)
		return nil
	}))
	for _, h := range w.masters {
		w.bootMaster(h)
		w.apart()
	}
	return err
}

func (w *World) replaceImage(ctx context.Context, data map[string]store.KV) error {
	both := w.image()
	maps.Copy(both, data)
	for keys := range slices.Chunk(sortedKeys(both), 50) {
		t := store.Txn{Put: map[string][]byte{}}
		for _, key := range keys {
			if kv, ok := data[key]; ok {
				t.Put[key] = kv.Value
			} else {
				t.Del = append(t.Del, key)
			}
		}
		if _, err := w.log.Member(0).Commit(ctx, t); err != nil {
			return err
		}
	}
	return nil
}
