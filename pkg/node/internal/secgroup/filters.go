// Package secgroup enforces security groups on the host's end of each of a container's interfaces.
//
// The rules are compiled to eBPF for two tc filters. Those live and die with their device: a reload of the host's firewall does not remove
// them, and neither does the end of the agent. TCP is judged by its SYN, and so has no state. Other traffic has a table of flows, which a
// migration carries.
package secgroup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/cilium/ebpf"
	"github.com/vishvananda/netlink"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/failpoint"
)

// Want is what a container's rules are made of. Without groups it has no filter.
type Want struct {
	Groups []string `json:"groups"`
	// Always are further rules, which close no direction.
	Always []string `json:"always,omitempty"`
}

// Filters are those of one host.
type Filters struct {
	dir     string                     // lasts as long as the containers that are running
	devices func(ctid string) []string // all names that the host's ends can have
	policy  atomic.Pointer[cluster.FirewallPolicy]
	due     chan struct{}

	mu      sync.Mutex
	all     map[string]*filter // nil until recall
	members members
	synced  *cluster.FirewallPolicy // that the members are of
}

// filter is that of one container.
type filter struct {
	want Want  // in force
	next *Want // that could not be put in force; Sync keeps trying
	state
	rules    []cluster.FirewallRule
	programs []*ebpf.Program // by direction; nil: those in force, if any, are an earlier agent's
	attached bool            // to all its devices
}

// New changes nothing on the host.
func New(dir string, devices func(ctid string) []string) *Filters {
	return &Filters{dir: dir, devices: devices, due: make(chan struct{}, 1)}
}

const (
	policyName = "policy"
	failRules  = "host.load-rules"
)

// Define takes the groups that the leader has sent. It does not block: see [Filters.Sync].
func (h *Filters) Define(p cluster.FirewallPolicy) {
	h.policy.Store(&p)
	wait.TrySend(h.due, struct{}{})
}

// Due signals that [Filters.Sync] has work.
func (h *Filters) Due() <-chan struct{} { return h.due }

// lock also takes over what an earlier agent has left.
func (h *Filters) lock() (unlock func()) {
	if h.mu.Lock(); h.all != nil {
		return h.mu.Unlock
	}
	h.all = map[string]*filter{}
	var last cluster.FirewallPolicy
	h.read(policyName, &last)
	h.policy.CompareAndSwap(nil, &last)
	entries, _ := os.ReadDir(h.dir) // made with the first filter
	for _, e := range entries {
		if ctid, _ := strings.CutSuffix(e.Name(), ".json"); cluster.AllDigits(ctid) {
			h.all[ctid] = &filter{}
			h.read(ctid, &h.all[ctid].want)
		}
	}
	return h.mu.Unlock
}

func (h *Filters) file(name string) string { return filepath.Join(h.dir, name+".json") }

// read leaves v empty if it cannot. A filter without groups or without their rules stays as it is.
func (h *Filters) read(name string, v any) {
	if raw, err := os.ReadFile(h.file(name)); err == nil {
		_ = json.Unmarshal(raw, v)
	}
}

func (h *Filters) write(name string, v any) error {
	raw, err := json.Marshal(v)
	if err == nil {
		err = os.MkdirAll(h.dir, 0o700)
	}
	if err == nil {
		err = os.WriteFile(h.file(name)+".new", raw, 0o600)
	}
	if err == nil {
		err = os.Rename(h.file(name)+".new", h.file(name))
	}
	return err
}

var errUnknown = errors.New("this node has not been given the security group")

func (w Want) rules(p *cluster.FirewallPolicy) (all []cluster.FirewallRule, _ error) {
	closesOut := false
	add := func(texts []string, always bool) error {
		for _, text := range texts {
			r, err := cluster.ParseFirewallRule(text)
			if err != nil { // of a newer release, perhaps
				return err
			}
			if closesOut = closesOut || r.Out && !always; closesOut || !r.Out {
				all = append(all, r)
			}
		}
		return nil
	}
	for _, name := range w.Groups {
		texts, known := p.Rules[name]
		if !known {
			return nil, fmt.Errorf("%w %s", errUnknown, name)
		}
		if err := add(texts, false); err != nil {
			return nil, fmt.Errorf("security group %s: %w", name, err)
		}
	}
	err := add(w.Always, true)
	return all, err
}

// Set gives a container its filter, on the devices that it has and for [Filters.Attaching]. After an error it has the rules that it had,
// until Sync succeeds.
func (h *Filters) Set(ctx context.Context, ctid string, want Want) error {
	defer h.lock()()
	f, had := h.all[ctid]
	switch {
	case len(want.Groups) == 0:
		return h.remove(ctid)
	case !had:
		f = &filter{}
		h.all[ctid] = f
	}
	if f.next = nil; f.has(want) {
		return nil // its rules are Sync's matter
	}
	if err := h.apply(ctx, ctid, f, want); err != nil {
		f.next = &want
		wait.TrySend(h.due, struct{}{})
		return fmt.Errorf("security groups: %w", err)
	}
	return nil
}

func (f *filter) has(want Want) bool {
	return f.attached && slices.Equal(f.want.Groups, want.Groups) && slices.Equal(f.want.Always, want.Always)
}

// apply changes nothing of what is in force before all that is likely to fail has succeeded.
func (h *Filters) apply(ctx context.Context, ctid string, f *filter, want Want) error {
	policy := h.policy.Load()
	rules, err := want.rules(policy)
	if err == nil {
		err = h.syncMembers(policy)
	}
	if err != nil {
		return err
	}
	same := func(a, b cluster.FirewallRule) bool { return a.String() == b.String() }
	if f.has(want) && slices.EqualFunc(rules, f.rules, same) {
		return nil
	}
	if err := h.open(ctid, f); err != nil {
		return err
	}
	var programs []*ebpf.Program
	defer func() { closeAll(programs) }() // the new ones, or those that they replace
	err = failpoint.Do(ctx, failRules, func() error {
		for _, dir := range []direction{inward, outward} {
			p, err := loadProgram(dir, rules, f.state, h.members.table)
			if err != nil {
				return err
			}
			programs = append(programs, p)
		}
		return nil
	})
	if err == nil {
		err = h.write(ctid, want)
	}
	if err != nil {
		return err
	}
	f.want, f.rules, f.programs, programs = want, rules, programs, f.programs
	err = h.eachDevice(ctid, f.attach)
	f.attached = err == nil
	return err
}

func (h *Filters) syncMembers(p *cluster.FirewallPolicy) error {
	if h.synced == p {
		return nil
	}
	named := map[string]bool{}
	for _, f := range h.all {
		for _, r := range f.rules {
			named[r.Group] = true
		}
	}
	err := h.members.sync(p.Members, func(group string) bool { return named[group] })
	if err == nil {
		h.synced = p
		_ = h.write(policyName, p) // an agent without it waits for the leader
	}
	return err
}

// open finds the state of the filter in force, or makes one.
func (h *Filters) open(ctid string, f *filter) error {
	err := h.eachDevice(ctid, func(l netlink.Link) (err error) {
		if f.flows == nil {
			f.state, err = stateOn(l)
		}
		return err
	})
	if err == nil && f.flows == nil {
		f.state, err = newState()
	}
	return err
}

// Sync brings all filters up to date with the policy. It returns why, by CTID, some have kept their former rules.
func (h *Filters) Sync(ctx context.Context) (problems map[string]string) {
	unlock := h.lock()
	ctids := slices.Collect(maps.Keys(h.all))
	unlock()
	for _, ctid := range ctids { // a restore must not wait for all of them
		if err := h.sync(ctx, ctid); err != nil {
			if problems == nil {
				problems = map[string]string{}
			}
			problems[ctid] = fmt.Sprintf("%.200s", strings.ReplaceAll(err.Error(), "\n", "; "))
		}
	}
	return problems
}

func (h *Filters) sync(ctx context.Context, ctid string) (err error) {
	defer h.lock()()
	switch f := h.all[ctid]; {
	case f == nil:
	case f.next != nil:
		if err = h.apply(ctx, ctid, f, *f.next); err == nil {
			f.next = nil
		}
	case len(f.want.Groups) > 0:
		if err = h.apply(ctx, ctid, f, f.want); errors.Is(err, errUnknown) {
			return nil // the container is about to leave that group, or restored masters lack it
		}
	}
	return err
}

// Remove takes a container's filter away. Idempotent.
func (h *Filters) Remove(ctid string) error {
	defer h.lock()()
	return h.remove(ctid)
}

func (h *Filters) remove(ctid string) error {
	f := h.all[ctid]
	if f == nil {
		return nil
	}
	f.attached = false
	if err := h.eachDevice(ctid, detach); err != nil {
		return fmt.Errorf("security groups: %w", err)
	}
	if err := os.Remove(h.file(ctid)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	f.close()
	closeAll(f.programs)
	delete(h.all, ctid)
	return nil
}

func closeAll(programs []*ebpf.Program) {
	for _, p := range programs {
		p.Close()
	}
}

// withState calls use for a container that has a filter.
func (h *Filters) withState(ctid string, use func(state) error) error {
	defer h.lock()()
	f := h.all[ctid]
	if f == nil || len(f.want.Groups) == 0 {
		return nil
	}
	if f.flows == nil {
		if err := h.open(ctid, f); err != nil {
			return err
		}
	}
	return use(f.state)
}

// Dropped is nil for a container without a filter, or if that cannot be read.
func (h *Filters) Dropped(ctid string) (d *cluster.FirewallDrops) {
	_ = h.withState(ctid, func(s state) (err error) {
		d, err = s.dropped()
		return err
	})
	return d
}

// Flows returns those of a container.
func (h *Filters) Flows(ctid string) (all []Flow, err error) {
	err = h.withState(ctid, func(s state) (err error) {
		all, err = s.readFlows()
		return err
	})
	return all, err
}

// AddFlows enters those that a container had elsewhere.
func (h *Filters) AddFlows(ctid string, all []Flow) error {
	if len(all) == 0 {
		return nil
	}
	return h.withState(ctid, func(s state) error { return s.addFlows(all) })
}

// Provider gives the runtime that embeds it its filters, and adds nothing to its exported methods.
type Provider struct{ h *Filters }

// Provide returns the provider of h.
func Provide(h *Filters) Provider { return Provider{h} }

func (p Provider) filters() *Filters { return p.h }

// Of returns a runtime's filters, or nil.
func Of(runtime any) *Filters {
	if p, ok := runtime.(interface{ filters() *Filters }); ok {
		return p.filters()
	}
	return nil
}
