// Package hostfw keeps containers reachable on a host that has a firewall of its own, or finds out what that firewall drops.
//
// An accepting rule in one nftables table does not overrule a drop in another. So the agent adds chains to the filter tables of iptables,
// which Docker and ufw use and which are meant to be shared, and leaves other tables to their owners. It does not interpret the result:
// it copies the host's rules into a scratch network namespace and sends packets through them there.
package hostfw

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/firewall"
)

// Kind is a way that packets take through the host.
type Kind int

// The kinds. Each includes the answers.
const (
	Bridged   Kind = iota // between a container and another port of Device
	Outward               // routed from Device to Uplink
	Inward                // routed from Uplink to Device
	Forwarded             // likewise, after destination NAT
	Tunnel                // VXLAN between the host and its peers, on Uplink
	DNS                   // from a container on Device to the host's name server
)

// Path is traffic that containers need.
type Path struct {
	Kind           Kind
	Device, Uplink Device
	Near           netip.Addr   // a container's address; for a Tunnel and DNS the host's
	Far            []netip.Addr // those that it talks to
	// From, if it is valid, stands for a Tunnel's peers, of which Far is a sample.
	From netip.Prefix
}

// Device is a network device of the host. Rules may name it either way.
type Device struct {
	Name  string
	Index int
	// Filtered4 and Filtered6: it is a bridge whose frames pass the IP firewall (br_netfilter).
	Filtered4, Filtered6 bool
}

// Result is what the firewall does with some paths.
type Result struct {
	// Dropped says for each path what drops it, and the command that would let it pass; empty if it passes.
	Dropped []string
	// Untested says why some rules could not be tested; empty if all were.
	Untested string
}

// Keeper adds the agent's rules and tests the firewall, and repeats that after changes. The zero value is ready.
type Keeper struct {
	mu       sync.Mutex
	admitted attempt
	tested   attempt
	result   Result
	rest     time.Time // until which only new paths are tested, so that a firewall that keeps changing takes little CPU
}

type attempt struct {
	version [sha256.Size]byte
	paths   []Path
}

func (a attempt) same(o attempt) bool { return reflect.DeepEqual(a, o) }

// hostVersion changes with all that the test depends on.
func hostVersion() ([sha256.Size]byte, error) {
	version, err := firewall.HostVersion()
	if !picksUp() {
		version = sha256.Sum256(version[:])
	}
	return version, err
}

func ours(table string) bool { return strings.HasPrefix(table, "vzcluster-") }

// Sync makes the agent's rules those that admit the paths in open, and tests those in test.
func (k *Keeper) Sync(open, test []Path) (Result, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	version, err := hostVersion()
	if err == nil && !k.admitted.same(attempt{version, open}) {
		var host firewall.Host
		if host, err = firewall.ReadHost(ours); err == nil {
			for _, t := range host.Tables {
				err = errors.Join(err, admit(t, open))
			}
		}
		if err == nil { // a change by another program during ours shows in the next call
			k.admitted = attempt{version, open}
		}
		version, _ = hostVersion()
	}
	if k.tested.same(attempt{version, test}) || reflect.DeepEqual(k.tested.paths, test) && time.Now().Before(k.rest) {
		return k.result, err
	}
	start := time.Now()
	k.result, k.tested = Test(test, nil), attempt{version, test}
	k.rest = time.Now().Add(min(restFactor*time.Since(start), maxRest))
	if k.result.Untested != "" { // perhaps the rules were just being changed
		k.rest, k.tested.version = time.Now().Add(maxRest), attempt{}.version
	}
	return k.result, err
}

const (
	restFactor = 10
	maxRest    = 30 * time.Second
)

// Stale tells whether the firewall has changed since the last Sync, and the next would test it.
func (k *Keeper) Stale() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	version, err := hostVersion()
	return err == nil && version != k.tested.version && time.Now().After(k.rest)
}

// Test finds the paths that the host's firewall would drop if it had the agent's rules for those in open. It changes nothing on the host.
func Test(paths, open []Path) Result {
	r := Result{Dropped: make([]string, len(paths))}
	if len(paths) == 0 {
		return r
	}
	host, err := firewall.ReadHost(ours)
	if err == nil && len(host.Tables) > 0 {
		err = inReplica(paths, func(replica *replica) error { return r.test(replica, host, paths, open) })
	}
	if err != nil {
		r.Untested = fmt.Sprintf("%.200s", strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	return r
}

// test loads table after table, so that a path which stops passing is dropped by the last one.
func (r *Result) test(replica *replica, host firewall.Host, paths, open []Path) error {
	for _, p := range paths {
		if passes, err := replica.passes(p); err != nil || !passes {
			return errors.Join(errors.New("the test packets do not pass even without rules"), err)
		}
	}
	errs := []error{host.LoadSets()}
	for _, t := range host.Tables {
		if err := t.Load(); err != nil {
			errs = append(errs, fmt.Errorf("table %s %s cannot be copied: %w", t.Family, t.Name, err))
			continue
		}
		if open != nil {
			errs = append(errs, admit(t, open))
		}
		for i, p := range paths {
			if r.Dropped[i] != "" {
				continue
			}
			what := "packets"
			passes, err := replica.passes(p)
			if passes {
				what = "TCP connections that have begun on another host,"
				passes, err = replica.continues(p)
			}
			if err != nil {
				return err
			}
			if !passes {
				r.Dropped[i] = explain(t, p, what)
			}
		}
	}
	return errors.Join(errs...)
}
