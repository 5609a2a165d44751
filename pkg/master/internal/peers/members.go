package peers

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/pki"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Members is who takes part in the agreement, and how that is changed. The embedded back end implements it. A Master without one
// stands on a store that others keep (etcd): a master is then a member when its record is there.
type Members interface {
	Servers() []store.Server
	Progress() store.Progress
	AddNonvoter(ctx context.Context, id, raftAddr string) error
	AddVoter(ctx context.Context, id, raftAddr string) error
	RemoveServer(ctx context.Context, id string) error
	TransferLeadership(ctx context.Context, id string) error

	// Presence is what this master has shown, or is about to show, to the others; false: its data directory is not open yet.
	Presence() (cluster.Presence, bool)
	// Remember notes in the data directory which cluster it belongs to and where its masters are.
	Remember(clusterID string, peers []string) error
}

// surveyTimeout is how long a master may take to say how it stands.
const surveyTimeout = 2 * time.Second

// presence is what this master says of itself. Without a data directory there is nothing that could be an old one or a copy.
func (m *Manager) presence() (cluster.Presence, bool) {
	if m.members == nil {
		return cluster.Presence{ID: m.cfg.ID, APIAddr: m.cfg.Advertise}, true
	}
	p, ok := m.members.Presence()
	p.ID, p.RaftAddr, p.APIAddr = m.cfg.ID, m.cfg.RaftAdvertise, m.cfg.Advertise
	return p, ok
}

// State is how this master sees itself.
func (m *Manager) State() cluster.MasterState {
	p, _ := m.presence()
	st := m.store.View()
	out := cluster.MasterState{Presence: p, Version: cluster.Version, Format: store.Format, Applied: uint64(st.Rev()), URL: m.cfg.URL}
	if meta, _ := st.Meta(); meta.ClusterID != "" {
		out.ClusterID = meta.ClusterID
	}
	out.Leader, _ = m.store.Leader()
	out.Certificate = m.cfg.Identity.Info()
	out.Contact, out.Sums, out.Alarms = m.Contact(), m.sums(), m.Alarms()
	out.Clock = time.Now()
	if own := m.addresses.Load(); own != nil {
		out.Addresses = *own
	}
	if m.Gossip != nil {
		out.Gossip, out.Keyring = m.Gossip.Self(), m.Gossip.Generation()
	}
	if m.members == nil {
		return out
	}
	progress := m.members.Progress()
	out.Term, out.Applied, out.LastIndex = progress.Term, progress.Applied, progress.LastIndex
	for _, s := range m.members.Servers() {
		out.Knows = append(out.Knows, s.ID)
	}
	return out
}

// survey asks the masters how they stand, all at once. One that does not answer has an Error.
func (m *Manager) survey(ctx context.Context, masters []cluster.Master) []cluster.MasterInfo {
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	out := make([]cluster.MasterInfo, len(masters))
	var wg sync.WaitGroup
	for i, rec := range masters {
		wg.Go(func() {
			out[i].Master = rec
			asked := time.Now().Round(0) // the wall clock, not how much time goes by
			st, err := m.stateOf(ctx, rec)
			if err != nil {
				out[i].Error = record.ClipText(err.Error())
				return
			}
			out[i].State = &st
			if !st.Clock.IsZero() {
				out[i].Drift = cluster.Drift(st.Clock, asked, time.Now().Round(0))
			}
		})
	}
	wg.Wait()
	return out
}

// stateOf asks one master.
func (m *Manager) stateOf(ctx context.Context, rec cluster.Master) (cluster.MasterState, error) {
	if rec.ID == m.cfg.ID {
		return m.State(), nil
	}
	var st cluster.MasterState
	conn, err := m.Conns.Master(rec.APIAddr)
	if err != nil {
		return st, err
	}
	r, err := vzpb.NewClusterClient(conn).MasterState(ctx, &vzpb.MasterStateRequest{})
	if err != nil {
		return st, err
	}
	if err := record.Decode(r.Json, &st); err != nil {
		return st, err
	}
	if st.ID != rec.ID {
		return st, fmt.Errorf("at %s there is the master %q", rec.APIAddr, st.ID)
	}
	return st, nil
}

// List puts the masters' records and the members of the agreement together, with what each says of itself.
func (m *Manager) List(ctx context.Context, st *store.State) []cluster.MasterInfo {
	records := slices.Collect(st.Masters().Values())
	var servers []store.Server
	if m.members != nil {
		servers = m.members.Servers()
	}
	for _, s := range servers {
		if !slices.ContainsFunc(records, func(r cluster.Master) bool { return r.ID == s.ID }) {
			records = append(records, cluster.Master{ID: s.ID, RaftAddr: s.RaftAddr}) // being added or removed
		}
	}
	infos := m.survey(ctx, records)
	leader, _ := m.store.Leader()
	last := uint64(0)
	for _, info := range infos {
		if info.State != nil {
			last = max(last, info.State.LastIndex)
		}
	}
	for i := range infos {
		info := &infos[i]
		info.Leader = leader != "" && info.APIAddr == leader
		info.Voter = m.members == nil || slices.ContainsFunc(servers, func(s store.Server) bool { return s.ID == info.ID && s.Voter })
		if info.State != nil && last > info.State.LastIndex {
			info.Lag = last - info.State.LastIndex
		}
	}
	slices.SortFunc(infos, func(a, b cluster.MasterInfo) int { return strings.Compare(a.ID, b.ID) })
	return infos
}

// Voters counts who decides about the records: the masters, or the members of an etcd.
func (m *Manager) Voters(ctx context.Context) (int, error) {
	if m.members != nil {
		n := 0
		for _, s := range m.members.Servers() {
			if s.Voter {
				n++
			}
		}
		return n, nil
	}
	if l, ok := m.log.(interface {
		Voters(ctx context.Context) (int, error)
	}); ok {
		ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
		defer cancel()
		return l.Voters(ctx)
	}
	return m.store.View().Masters().Len(), nil
}

// Contact is when this master last heard from the leader, or led for certain; zero: never.
func (m *Manager) Contact() time.Time {
	if m.term.Load() == nil {
		if m.members != nil {
			return m.members.Progress().Contact
		}
		if log, ok := m.log.(interface{ Contact() time.Time }); ok {
			return log.Contact()
		}
	}
	if ns := m.confirmed.Load(); ns != 0 {
		return time.Unix(0, ns)
	}
	return time.Time{}
}

// Confirm asks a quorum whether this master still leads, and waits until it has everything that was acknowledged.
func (m *Manager) Confirm(ctx context.Context) (*store.State, error) {
	now := time.Now()
	st, err := m.store.Fresh(ctx)
	if err == nil {
		m.confirmed.Store(now.UnixNano())
	}
	return st, err
}

// etcdSilence is after how long without an answer a master takes its records to be behind. It asks etcd every second.
const etcdSilence = 2 * time.Second

// InTouch tells whether this master would hear of a change now: it leads, or follows a leader.
func (m *Manager) InTouch() bool {
	if m.term.Load() != nil {
		return true
	}
	if log, ok := m.log.(interface{ Contact() time.Time }); ok && m.members == nil { // an election in etcd outlasts the connection to it
		return time.Since(log.Contact()) < etcdSilence
	}
	_, led := m.store.Leader()
	return led
}

// WithEnrolled adds those to a list of members who have a master's certificate without being one.
func WithEnrolled(infos []cluster.MasterInfo, st *store.State) []cluster.MasterInfo {
	for _, name := range pki.EnrolledMasters(st) {
		if !slices.ContainsFunc(infos, func(m cluster.MasterInfo) bool { return m.ID == name }) {
			infos = append(infos, cluster.MasterInfo{Master: cluster.Master{ID: name}, NotJoined: true, Error: "it has a master's certificate, but has not joined"})
		}
	}
	slices.SortFunc(infos, func(a, b cluster.MasterInfo) int { return strings.Compare(a.ID, b.ID) })
	return infos
}
