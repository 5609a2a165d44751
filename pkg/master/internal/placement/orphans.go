package placement

import (
	"cmp"
	"net/netip"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store/snapfile"
)

// orphanClaims are the slots and addresses of the containers that nodes have and restored records lack. Those may be running.
func (tx *Txn) orphanClaims(held map[string]session.HeldCopy) (slots map[int]bool, addresses []netip.Addr) {
	if meta, _ := tx.State().Meta(); meta.TermBase < snapfile.Jump {
		return nil, nil
	}
	slots = map[int]bool{}
	for ctid, h := range held {
		if h.Record == nil {
			continue
		}
		if _, recorded := tx.a.taken.by[ctid]; recorded {
			continue
		}
		if slot, ok := slotOf(*h.Record); ok {
			slots[slot] = true
		}
		addresses = append(addresses, addressesOf(h.Record.Spec.Net)...)
	}
	return slots, addresses
}

// CheckOrphan refuses a node's record if another container has since got a part of its identity.
func (tx *Txn) CheckOrphan(c cluster.Container) error {
	slot, hasSlot := slotOf(c)
	for ctid, other := range tx.a.taken.by {
		if hasSlot && other.slot == slot && ctid != c.CTID {
			return rpcerr.Refuse("container %s has its range of IDs now; replace that one by a clone, which gets another range", tx.a.label(ctid))
		}
	}
	if err := cmp.Or(tx.CheckName(c.CTID, c.Name), tx.CheckAddresses(c.CTID, c.Spec.Net)); err != nil {
		clash, _, _ := strings.Cut(rpcerr.Message(err), ";")
		return rpcerr.Refuse("%s; give that container another first", clash)
	}
	return tx.CheckNetworks(c, c.Spec.Net)
}
