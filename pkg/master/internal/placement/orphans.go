package placement

import (
	"net/netip"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store/snapfile"
)

// orphanClaims are the slots and addresses of the containers in the nodes' own records, which restored masters may lack.
func (tx *Txn) orphanClaims(held map[string]session.HeldCopy) (slots map[int]bool, addresses []netip.Addr) {
	if meta, _ := tx.State().Meta(); meta.TermBase < snapfile.Jump {
		return nil, nil
	}
	slots = map[int]bool{}
	for _, h := range held {
		if h.Record == nil {
			continue
		}
		if slot, ok := slotOf(*h.Record); ok {
			slots[slot] = true
		}
		addresses = append(addresses, addressesOf(h.Record.Spec.Net)...)
	}
	return slots, addresses
}

// CheckOrphan refuses a node's record if another container has a part of its identity, unless that one's record is obsolete too.
func (tx *Txn) CheckOrphan(c cluster.Container, obsolete func(ctid string) bool) error {
	slot, hasSlot := slotOf(c)
	macs, addresses := macsOf(c.Spec.Net), addressesOf(c.Spec.Net)
	for ctid, other := range tx.a.taken.by {
		var what, remedy string
		switch {
		case hasSlot && other.slot == slot:
			what, remedy = "range of IDs", "replace it by a clone"
		case c.Name != "" && other.name == c.Name:
			what, remedy = "name", "rename it"
		case overlap(other.macs, macs) || overlap(other.addrs, addresses):
			what, remedy = "IP or MAC address", "give it another"
		}
		if what != "" && ctid != c.CTID && !obsolete(ctid) {
			return rpcerr.Refuse("container %s has the same %s; destroy that one, or %s", tx.a.label(ctid), what, remedy)
		}
	}
	return tx.CheckNetworks(c, c.Spec.Net)
}

// CheckRange refuses the files of a copy, as c has them, if their range of IDs is not that of c's record and another container has it.
func (tx *Txn) CheckRange(c cluster.Container) error {
	slot, _ := slotOf(c)
	if c.IDBase == 0 || tx.a.taken.by[c.CTID].slot == slot {
		return nil
	}
	for ctid, other := range tx.a.taken.by {
		if other.slot == slot {
			return rpcerr.Refuse("container %s has the same range of IDs; destroy that one, or replace it by a clone", tx.a.label(ctid))
		}
	}
	return nil
}

func overlap[T comparable](a, b []T) bool {
	return slices.ContainsFunc(a, func(one T) bool { return slices.Contains(b, one) })
}
