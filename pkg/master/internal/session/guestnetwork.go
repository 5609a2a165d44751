package session

import (
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// maxGuestEntries bounds each list of a [cluster.GuestNetwork].
const maxGuestEntries = 128

func guestNetwork(p *vzpb.GuestNetwork) *cluster.GuestNetwork {
	if p == nil {
		return nil
	}
	g := &cluster.GuestNetwork{}
	for _, l := range p.Leases[:min(len(p.Leases), maxGuestEntries)] {
		g.Leases = append(g.Leases, cluster.GuestAddress{Interface: record.ClipText(l.Interface), Address: record.ClipText(l.Address)})
	}
	for _, text := range p.Missing[:min(len(p.Missing), maxGuestEntries)] {
		g.Missing = append(g.Missing, record.ClipText(text))
	}
	return g
}
