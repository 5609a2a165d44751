package firewall

import (
	"maps"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/node/internal/carry/nlmsg"
)

// incompleteChain names a chain of which the kernel has not listed every rule, or returns "". The list of rules ends without an error at one that
// does not fit a datagram (see [nlmsg.ReadSize]), but the kernel counts each chain's uses: its rules, and the verdicts that lead to it.
func (t *table) incompleteChain() string {
	left := maps.Clone(t.chainUses)
	follow := func(data nlmsg.Attrs) {
		if chain := data.Get(unix.NFTA_DATA_VERDICT).Text(unix.NFTA_VERDICT_CHAIN); left[chain] > 0 {
			left[chain]--
		}
	}
	for _, r := range t.Rules {
		if chain := r.Attrs.Text(unix.NFTA_RULE_CHAIN); left[chain] > 0 {
			left[chain]--
		}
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
		if o.Command != unix.NFT_MSG_NEWCHAIN || expiring && o.Attrs.Get(unix.NFTA_CHAIN_HOOK) == nil { // no verdict leads to a chain with a hook
			continue
		}
		var binding uint64
		if o.Attrs.BigEndian(chainFlags)&chainBinding != 0 {
			binding = 1
		}
		if name := o.Attrs.Text(unix.NFTA_CHAIN_NAME); left[name] > binding {
			return name
		}
	}
	return ""
}

// expiringVerdicts tells a map whose elements may still use a chain when they have expired and are no longer listed.
func (o object) expiringVerdicts() bool {
	return o.Command == unix.NFT_MSG_NEWSET && o.Attrs.BigEndian(unix.NFTA_SET_DATA_TYPE) == unix.NFT_DATA_VERDICT &&
		o.Attrs.BigEndian(unix.NFTA_SET_FLAGS)&unix.NFT_SET_TIMEOUT != 0
}
