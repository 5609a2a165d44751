package usage

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/internal/guestnet"
	"github.com/vzcluster/vzcluster/pkg/node/internal/sandbox"
)

const (
	// A guest's network is inspected this often while the guest uses CPU time, and else every idleInspection: a lease can expire.
	busyInspection = 2 * time.Second
	idleInspection = time.Minute
	// inspectionShare stretches the interval for a guest with very many routes.
	inspectionShare = 200
	// bootGrace is how long a guest may take to get a lease, and to start its resolver.
	bootGrace = 15 * time.Second
)

// inspector follows the network inside one container. It works in the background, since a guest's files may not answer.
type inspector struct {
	made time.Time

	mu      sync.Mutex
	running bool
	next    time.Time // not before
	at      time.Time // of the last inspection
	cpu     uint64    // that the guest had used by then
	suspect []string  // was missing then
	result  *cluster.GuestNetwork
}

// latest returns the last result, and starts an inspection if one is due. What is missing counts when two in a row have found so.
func (in *inspector) latest(cpu uint64, changed time.Time, inspect func() (cluster.GuestNetwork, error)) *cluster.GuestNetwork {
	in.mu.Lock()
	defer in.mu.Unlock()
	now := time.Now()
	if in.running || now.Before(in.next) || cpu == in.cpu && in.suspect == nil && in.at.After(changed) && now.Sub(in.at) < idleInspection {
		return in.result
	}
	in.running = true
	go func() {
		g, err := inspect()
		in.mu.Lock()
		defer in.mu.Unlock()
		in.running, in.next = false, time.Now().Add(min(max(busyInspection, inspectionShare*time.Since(now)), idleInspection/6))
		if err != nil { // it has ended, or changes its network just now
			return
		}
		found := g.Missing
		g.Missing = nil
		for _, text := range found {
			if slices.Contains(in.suspect, text) {
				g.Missing = append(g.Missing, text)
			} else {
				in.next = now
			}
		}
		in.at, in.cpu, in.suspect = now, cpu, found
		if g.Leases == nil && g.Missing == nil {
			in.result = nil
		} else if !reflect.DeepEqual(&g, in.result) {
			in.result = &g
		}
	}()
	return in.result
}

// guestNetwork returns what is known of the network in a running container.
func (ms *Meters) guestNetwork(m *Meter, cpu uint64) *cluster.GuestNetwork {
	n := m.spec.Net
	if len(n.AllAddresses())+len(n.Nameserver)+len(n.Search) == 0 {
		return nil
	}
	stored, ok := ms.inspectors.Load(m.ctid)
	if !ok {
		stored, _ = ms.inspectors.LoadOrStore(m.ctid, &inspector{made: time.Now()})
	}
	in := stored.(*inspector)
	booted := in.made.Add(bootGrace)
	booting, changed := time.Now().Before(booted), m.made // a new meter may have new parameters
	if !booting && booted.After(changed) {
		changed = booted
	}
	return in.latest(cpu, changed, func() (g cluster.GuestNetwork, err error) {
		_, _, pid, err := ms.boxes.Running(m.ctid)
		if err != nil || pid == 0 {
			return g, cmp.Or(err, sandbox.ErrNotRunning)
		}
		if g, err = m.interfaces().Inspect(pid); err != nil {
			return g, err
		}
		for _, f := range n.All() {
			if f.DHCP() && !booting && !slices.ContainsFunc(g.Addresses(f), func(a string) bool { return cluster.AddrOf(a).Is4() }) {
				g.Missing = append(g.Missing, "DHCP lease on "+f.Name)
			}
		}
		if len(n.Nameserver)+len(n.Search) == 0 {
			return g, nil
		}
		names, err := guestnet.MissingNames(fmt.Sprintf("/proc/%d/root", pid), m.owner, n.Nameserver, n.Search, booting)
		g.Missing = append(g.Missing, names...)
		return g, err
	})
}
