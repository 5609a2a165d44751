package api

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/networks"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/outlook"
	"github.com/vzcluster/vzcluster/pkg/master/internal/peers"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/verify"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const maxFindingBytes = 8 << 20

// Verify implements the Cluster service.
func (s *Server) Verify(ctx context.Context, r *vzpb.VerifyRequest) (*vzpb.VerifyResponse, error) {
	st, seen, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	var findings []cluster.Finding
	if t := s.term.Load(); t != nil && (r.Limit > 0 || r.Ctid != "") && st.Containers().Len() > outlook.Small { // pages ask again and again
		if findings, err = t.verified.get(ctx, 30*time.Second, func() []cluster.Finding { return s.findings(ctx, st, seen) }); err != nil {
			return nil, rpcerr.ToStatus(err)
		}
		findings = slices.Clone(findings)
	} else {
		findings = s.findings(ctx, st, seen)
	}
	if r.Ctid != "" {
		findings = slices.DeleteFunc(findings, func(f cluster.Finding) bool { return f.Diagnostic.Object != cluster.ContainerRef(r.Ctid) })
	}
	slices.SortStableFunc(findings, cluster.Finding.Compare)
	out := &vzpb.VerifyResponse{Total: uint32(len(findings))}
	if r.Limit > 0 { // it must not hide an outage
		slices.SortStableFunc(findings, func(a, b cluster.Finding) int { return urgency(b) - urgency(a) })
		findings = findings[:min(r.Limit, out.Total)]
	}
	for out.Json, err = record.Encode(findings); len(out.Json) > maxFindingBytes; out.Json, err = record.Encode(findings) {
		slices.SortStableFunc(findings, func(a, b cluster.Finding) int { return urgency(b) - urgency(a) })
		kept := len(findings) * 3 / 4
		findings = append(findings[:kept], cluster.Finding{Code: "more-findings", Severity: cluster.Note, Object: "cluster",
			Text: fmt.Sprintf("%d less urgent findings are left out", int(out.Total)-kept), Do: "mend these, and verify again"}.Diagnosed())
	}
	return out, err
}

func (s *Server) findings(ctx context.Context, st *store.State, seen session.Snapshot) []cluster.Finding {
	a := s.outlook(ctx, st)
	all := verify.Check(s.verifySnapshot(ctx, st, a, seen, time.Now()))
	for _, f := range slices.Concat(s.fileFindings(ctx, st, seen), a.Findings(st, seen), s.firewallFindings(st), s.templateFindings(ctx, st, seen)) {
		all = append(all, f.Diagnosed())
	}
	return all
}

func urgency(f cluster.Finding) int {
	if f.Severity != cluster.Problem {
		return -1
	}
	return slices.Index([]string{cluster.CodeContainerDown, cluster.CodeNodeOffline}, f.Code)
}

// verifySnapshot puts together what the checks look at.
func (s *Server) verifySnapshot(ctx context.Context, st *store.State, a *outlook.Answer, seen session.Snapshot, now time.Time) verify.Snapshot {
	out := verify.Snapshot{Now: now, Since: seen.Since, Masters: peers.WithEnrolled(s.peers.List(ctx, st), st), Gone: map[string]cluster.Gone{}}
	meta, _ := st.Meta()
	out.Cluster = meta.ClusterID
	p := s.present(st, seen)
	for n := range st.Nodes().All() {
		one := verify.Node{Node: n, Live: p.live(n.Name, now)}
		if g, ok := s.peers.GossipOf(identity.Node, n.Name); ok {
			one.Gossip = &g
		}
		one.Standby = seen.Nodes[n.Name].Standby()
		out.Nodes = append(out.Nodes, one)
	}
	out.Counters, out.Guests = make(map[string]*cluster.Counters, st.Containers().Len()), map[string]*cluster.GuestNetwork{}
	out.Replicas, out.Containers = map[string]*cluster.ReplicaStatus{}, make([]cluster.Container, 0, st.Containers().Len())
	for c := range st.Containers().All() {
		out.Counters[c.CTID] = p.counters(c)
		if r := p.replica(c); r != nil {
			out.Replicas[c.CTID] = r
		}
		if u := seen.UsageOf(c); u != nil && u.Network != nil && p.nodeState(c.Node).Reporting() {
			out.Guests[c.CTID] = u.Network
		}
		out.Containers = append(out.Containers, c)
	}
	out.Migrations = slices.Collect(st.Migrations().Where(func(m *cluster.Migration) bool { return !m.Closed }))
	out.Networks, out.Hosts = networks.Status(st, ""), record.HostAddresses(st)
	out.Repositories, out.Expiries = slices.Collect(st.Repositories().Values()), slices.Collect(st.Expiries().Values())
	out.Targets = slices.Collect(st.NotifyTargets().Values())
	out.Format = st.FormatInForce()
	for g := range st.Gone().All() {
		if g.Created.IsZero() || !seen.Outlived(g) {
			out.Gone[g.CTID] = g
		}
	}
	for r := range st.Revocations().All() {
		if r.Kind != string(identity.User) {
			out.Removed = append(out.Removed, verify.Removal{Kind: r.Kind, Name: r.Name, When: r.At})
		}
	}
	for a := range st.Authorities().All() {
		if info, err := identity.InfoOf(a); err == nil {
			out.Authorities = append(out.Authorities, info)
		}
	}
	if ha, err := s.haStatus(ctx, st, a, seen, now); err == nil {
		out.HA = &ha
	}
	if s.peers.Gossip == nil {
		return out
	}
	out.Gossip = s.peers.Gossip.Members()
	if ring, ok := st.Keyrings().Get(cluster.KeyringID); ok {
		keys := confirmations(ring, st, seen, out.Masters, now.Add(-s.cfg.Leases.Silent()))
		out.Keys = &keys
	}
	return out
}
