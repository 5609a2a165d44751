package firewall

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry"
	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// The kernel's lists of nftables objects can lack some without an error. This file looks for such gaps.

var (
	errIncomplete = errors.New("the kernel has not listed all of it")
	errChanging   = fmt.Errorf("%w: a set keeps changing", errIncomplete)
)

// mostReads bounds how often one table or set is read.
const mostReads = 4

// read fills in the table's contents. Only while a running container or a host changes its rules may they be incomplete without an error.
func (t *table) read(g *carry.Guest) (err error) {
	var generation nlmsg.Attrs
	for try := 0; try < mostReads && !errors.Is(err, errChanging); try++ {
		*t, generation = table{Family: t.Family, Attrs: t.Attrs}, rulesGeneration(g)
		if err = t.readOnce(g); !errors.Is(err, errIncomplete) {
			return err
		}
	}
	if now := rulesGeneration(g); g.Running() && now != nil && generation != nil && !bytes.Equal(now, generation) {
		return nil
	}
	return err
}

// rulesGeneration changes with each transaction. It is nil if the kernel does not tell.
func rulesGeneration(g *carry.Guest) nlmsg.Attrs {
	c, err := g.Netlink(unix.NETLINK_NETFILTER)
	if err != nil {
		return nil
	}
	request := new(table).message(unix.NFT_MSG_GETGEN, 0, nil)
	if all, _ := c.Ask(request, len(request.Header)); len(all) > 0 {
		return all[0].Attrs.Get(unix.NFTA_GEN_ID)
	}
	return nil
}

// checkCounts compares what was listed with what the kernel counts: a list ends at an object that does not fit a datagram (see [nlmsg.ReadSize]).
// A table is used by its objects, but for anonymous sets. A chain is used by its rules, by the verdicts that lead to it, and by its binding.
func (t *table) checkCounts(tableUses uint64, chainUses map[string]uint64) error {
	counted := map[string]uint64{}
	follow := func(data nlmsg.Attrs) { counted[data.Get(unix.NFTA_DATA_VERDICT).Text(unix.NFTA_VERDICT_CHAIN)]++ }
	var objects uint64
	for _, o := range t.Objects {
		if o.Command != unix.NFT_MSG_NEWSET || o.Attrs.BigEndian(unix.NFTA_SET_FLAGS)&unix.NFT_SET_ANONYMOUS == 0 {
			objects++
		}
		if o.Command == unix.NFT_MSG_NEWCHAIN && o.Attrs.BigEndian(chainFlags)&chainBinding != 0 {
			counted[o.Attrs.Text(unix.NFTA_CHAIN_NAME)]++
		}
	}
	if objects < tableUses {
		return fmt.Errorf("%w: a chain or flowtable has very many devices", errIncomplete)
	}
	for _, r := range t.Rules {
		counted[r.Attrs.Text(unix.NFTA_RULE_CHAIN)]++
		for e := range r.Attrs.Get(unix.NFTA_RULE_EXPRESSIONS).All {
			if e.Value.Text(unix.NFTA_EXPR_NAME) == "immediate" {
				follow(e.Value.Get(unix.NFTA_EXPR_DATA).Get(unix.NFTA_IMMEDIATE_DATA))
			}
		}
	}
	for _, part := range t.Elements {
		for e := range part.Get(unix.NFTA_SET_ELEM_LIST_ELEMENTS).All {
			follow(e.Value.Get(unix.NFTA_SET_ELEM_DATA))
		}
	}
	expiring := slices.ContainsFunc(t.Objects, object.expiringVerdicts)
	for _, o := range t.Objects {
		name, base := o.Attrs.Text(unix.NFTA_CHAIN_NAME), o.Attrs.Get(unix.NFTA_CHAIN_HOOK) != nil // no verdict leads to a base chain
		if o.Command == unix.NFT_MSG_NEWCHAIN && counted[name] < chainUses[name] && (base || !expiring) {
			return fmt.Errorf("%w, at chain %q: a rule has very many matches", errIncomplete, name)
		}
	}
	return nil
}

// expiringVerdicts tells a map whose elements may still use a chain when they have expired and are no longer listed.
func (o object) expiringVerdicts() bool {
	return o.Command == unix.NFT_MSG_NEWSET && o.Attrs.BigEndian(unix.NFTA_SET_DATA_TYPE) == unix.NFT_DATA_VERDICT &&
		o.Attrs.BigEndian(unix.NFTA_SET_FLAGS)&unix.NFT_SET_TIMEOUT != 0
}

// someElements lists those of a set once. The kernel continues a list after as many elements as it has given, so it skips some if it has removed
// expired ones or resized the set between two datagrams.
func (t *table) someElements(g *carry.Guest, set nlmsg.Attrs) (elements []nlmsg.Attr, err error) {
	parts, err := t.list(g, unix.NFT_MSG_NEWSETELEM, set)
	for _, m := range parts {
		elements = slices.AppendSeq(elements, m.Attrs.Get(unix.NFTA_SET_ELEM_LIST_ELEMENTS).All)
	}
	return elements, err
}

// allElements takes a list that may have filled a datagram only when it has all that lasts of the one before it.
func (t *table) allElements(g *carry.Guest, set nlmsg.Attrs) (elements []nlmsg.Attr, err error) {
	if g.Running() { // a check, or a host: they are only tried out
		return t.someElements(g, set)
	}
	var since time.Time
	for try := range mostReads {
		before, begun, size := elements, time.Now(), 0
		elements, err = t.someElements(g, set)
		for _, e := range elements {
			size += len(e.Raw)
		}
		if err != nil || try == 0 && size < nlmsg.SureSize/2 || try > 0 && hasAll(elements, before, time.Since(since)) {
			return elements, err
		}
		since = begun
	}
	return elements, fmt.Errorf("%w (%q)", errChanging, set.Text(unix.NFTA_SET_ELEM_LIST_SET))
}

// hasAll tells whether a list has each element of an earlier one that has not expired in the time between them.
func hasAll(list, earlier []nlmsg.Attr, between time.Duration) bool {
	const keyEnd, ticks = 10, 50 * time.Millisecond // NFTA_SET_ELEM_KEY_END; the kernel's clock is coarse
	key := func(e nlmsg.Attr) string {
		return string(e.Value.Only(unix.NFTA_SET_ELEM_KEY, keyEnd, unix.NFTA_SET_ELEM_FLAGS))
	}
	has := make(map[string]bool, len(list))
	for _, e := range list {
		has[key(e)] = true
	}
	return !slices.ContainsFunc(earlier, func(e nlmsg.Attr) bool {
		expired := e.Value.Get(unix.NFTA_SET_ELEM_EXPIRATION) != nil && e.Value.BigEndian(unix.NFTA_SET_ELEM_EXPIRATION) <= uint64((between+ticks).Milliseconds())
		return !expired && !has[key(e)]
	})
}
