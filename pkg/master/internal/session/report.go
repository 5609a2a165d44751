package session

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/load"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/migrate"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// CopyReport is one copy as an agent reports it.
type CopyReport struct {
	cluster.CopyInfo
	RunGen   uint64
	SpecGen  uint64
	ErrorGen uint64
	Usage    cluster.Usage
	Guarded  bool   // its node stops it when the lease ends
	Fenced   bool   // it did not end by itself: its host had to kill it
	Torn     bool   // that was since its memory could not be completed after a migration
	Omitted  string // see [cluster.Container.Omitted]
	Warning  cluster.Warning
	// Diagnostic is that of Error.
	Diagnostic cluster.Diagnostic
}

// SideReport is one side of a migration as an agent reports it.
type SideReport struct {
	Role     string
	Step     string
	CTID     string
	Epoch    cluster.Epoch
	Digest   string
	Error    string
	Stages   []cluster.StageTime
	Stats    cluster.MigrationStats
	Progress *vzpb.Progress
	// Advancing: see [migrate.Seen].
	Advancing bool
	// Health is what its check has found; nil: nothing yet.
	Health *cluster.MoveHealth
	// Uncarried: see [migrate.Status].
	Uncarried bool
	// Committed: it has read the commit. Agents before [cluster.Format6] do not tell.
	Committed bool
	// Diagnostic is that of Error.
	Diagnostic cluster.Diagnostic
}

// Over tells whether the side has taken its last step.
func (s SideReport) Over() bool {
	if s.Role == RoleSource {
		return s.Step == string(cluster.SourceThawed) || s.Step == string(cluster.SourceDestroyed)
	}
	return s.Step == string(cluster.TargetRunning) || s.Step == string(cluster.TargetDiscarded)
}

// The roles in a migration, on the wire.
const (
	RoleSource = "source"
	RoleTarget = "target"
)

// Report is a decoded Report. It is never changed after decode, so snapshots share it.
type Report struct {
	At         time.Time // when it was handled here
	Back       time.Time // At of the node's first report in this session, or after a pause
	Seq        uint64
	BootID     string
	Starts     uint64
	Info       cluster.NodeInfo
	Copies     []CopyReport
	Migrations map[string]SideReport            // by migration id
	Tasks      map[string]TaskReport            // by CTID
	Prunes     map[string]PruneReport           // by repository
	Gateways   map[uint64]cluster.GatewayReport // by network ID
	Firewall   cluster.FirewallReport
	Replicas   Replicas
	Inventory  Inventory
	Templates  map[string]bool // digests
	MaxTerm    uint64
	Host       cluster.HostNow
	Parked     bool               // it is parked, or asks to be
	Released   bool               // it is
	Used       *cluster.HostUsage // nil: not measured
	// ListsRemains: a replica that it no longer reports is gone. Earlier agents stop when they begin to delete it.
	ListsRemains bool

	Unsent string // why the node gets no directive; empty: it does

	ByCTID  map[string][]int // indexes into Copies
	essence string           // equal for two reports that differ only in usage and progress
}

// Bounds of a report: an agent may not fill the leader's memory.
const (
	maxCopies   = 20000
	maxReported = 2000
)

// decode checks and decodes what an agent sent.
func decode(r *vzpb.Report, now time.Time) (*Report, error) {
	out := &Report{At: now, Seq: r.Seq, BootID: r.BootId, Starts: r.AgentStarts, MaxTerm: r.MaxTerm, Parked: r.Parked, Released: r.Released,
		ListsRemains: r.ListsRemains, Migrations: map[string]SideReport{}, Templates: map[string]bool{}}
	if r.BootId == "" || len(r.BootId) > 128 {
		return nil, fmt.Errorf("boot_id: 1 to 128 bytes, not %d", len(r.BootId))
	}
	if len(r.Copies) > maxCopies || len(r.Migrations) > maxReported || len(r.Templates) > maxReported {
		return nil, fmt.Errorf("more than %d copies, %d migrations or %d templates", maxCopies, maxReported, maxReported)
	}
	if err := json.Unmarshal(r.InfoJson, &out.Info); err != nil {
		return nil, fmt.Errorf("info_json: %w", err)
	}
	out.Info.Net.Addresses = out.Info.Net.Addresses.Bounded()
	out.Info.Paths = BoundedPaths(out.Info.Paths)
	if len(out.Info.Features.CPUFlags) == 0 {
		out.Info.Features.CPUFlags = nil // as it comes back from the store
	}
	if len(out.Info.Features.CPUID) == 0 {
		out.Info.Features.CPUID = nil
	}
	if len(r.HostJson) > 0 {
		if err := json.Unmarshal(r.HostJson, &out.Host); err != nil {
			return nil, fmt.Errorf("host_json: %w", err)
		}
	}
	for _, c := range r.Copies {
		if cluster.ValidateCTID(c.Ctid) != nil {
			return nil, fmt.Errorf("copy of %.20q: not a CTID", c.Ctid)
		}
		out.Copies = append(out.Copies, CopyReport{
			CopyInfo: cluster.CopyInfo{CTID: c.Ctid, Epoch: cluster.Epoch(c.Epoch), State: cluster.CopyState(c.State), Pid: int(c.Pid), Error: record.ClipText(c.Error)},
			RunGen:   c.RunGen, SpecGen: c.SpecGen, ErrorGen: c.ErrorGen, Usage: usage(c.Usage), Guarded: c.Guarded, Fenced: c.Fenced, Torn: c.Torn,
			Omitted: record.ClipText(c.Omitted), Warning: cluster.Warning{RunGen: c.WarningGen, Text: record.ClipText(c.Warning), Diagnostic: diagnose(c.WarningCode, c.Ctid)},
			Diagnostic: diagnose(c.ErrorCode, c.Ctid),
		})
	}
	out.Index()
	for _, m := range r.Migrations {
		s, err := decodeSide(m)
		if err != nil {
			return nil, fmt.Errorf("migration %.20q: %w", m.Id, err)
		}
		out.Migrations[m.Id] = s
	}
	var err error
	if out.Tasks, err = decodeTasks(r.Tasks); err != nil {
		return nil, err
	}
	if out.Prunes, err = decodePrunes(r.Prunes); err != nil {
		return nil, err
	}
	if out.Gateways, err = decodeGateways(r.GatewaysJson); err != nil {
		return nil, err
	}
	if out.Firewall, err = decodeFirewall(r.FirewallJson); err != nil {
		return nil, err
	}
	if out.Replicas, err = decodeReplicas(r.ReplicasJson); err != nil {
		return nil, err
	}
	if out.Inventory, err = decodeInventory(r.InventoryJson); err != nil {
		return nil, err
	}
	for _, d := range r.Templates {
		out.Templates[d] = true
	}
	if h := r.Host; h != nil {
		out.Used = &cluster.HostUsage{CPUNanos: h.CpuNs, MemoryBytes: h.MemoryBytes, NetBytes: h.NetBytes, DiskBytes: h.DiskBytes, CPUWaitNanos: h.CpuWaitNs,
			MemoryTotal: h.MemoryTotalBytes, DiskCapacity: h.DiskCapacityBps, NetCapacity: h.NetCapacityBps}
		if h.MemoryPressure > 0 { // and so a number
			out.Used.MemoryPressure = min(h.MemoryPressure, 1)
		}
	}
	out.essence = essence(r) + out.Replicas.essence()
	return out, nil
}

func decodeSide(m *vzpb.MigrationReport) (SideReport, error) {
	if m.Role != RoleSource && m.Role != RoleTarget {
		return SideReport{}, fmt.Errorf("role %.20q", m.Role)
	}
	s := SideReport{Role: m.Role, Step: m.Step, CTID: record.ClipText(m.Ctid), Epoch: cluster.Epoch(m.Epoch), Digest: record.ClipText(m.Digest), Error: record.ClipText(m.Error), Progress: m.Progress, Advancing: m.Advancing, Uncarried: m.Uncarried}
	s.Diagnostic, s.Health, s.Committed = diagnose(m.ErrorCode, m.Ctid), decodeHealth(m.Role, m.HealthJson), m.Committed
	if len(m.StatsJson) > 0 {
		if err := json.Unmarshal(m.StatsJson, &s.Stats); err != nil {
			return SideReport{}, fmt.Errorf("stats_json: %w", err)
		}
		s.Stats.IdentityWarning, s.Stats.NoTwins = record.ClipText(s.Stats.IdentityWarning), record.ClipText(s.Stats.NoTwins)
	}
	if len(m.Stages) > 200 {
		return SideReport{}, fmt.Errorf("%d stages", len(m.Stages))
	}
	for _, st := range m.Stages {
		s.Stages = append(s.Stages, cluster.StageTime{Stage: record.ClipText(st.Stage), Start: time.Unix(0, st.StartUnixNs).UTC(), Duration: time.Duration(st.DurationNs)})
	}
	return s, nil
}

// essence is what must differ for a report to be news. The order of the lists means nothing.
func essence(r *vzpb.Report) string {
	r = proto.CloneOf(r)
	r.Seq, r.MaxTerm, r.Host, r.HostJson = 0, 0, nil, nil
	r.ReplicasJson = nil
	for _, c := range r.Copies {
		c.Usage, c.ExecSessions = oomKills(c.Usage), 0
	}
	for _, m := range r.Migrations {
		m.Progress, m.StatsJson, m.Advancing = nil, nil, false
	}
	slices.SortFunc(r.Copies, func(a, b *vzpb.CopyReport) int {
		return cmp.Or(strings.Compare(a.Ctid, b.Ctid), cmp.Compare(a.Epoch, b.Epoch), strings.Compare(a.State, b.State))
	})
	slices.SortFunc(r.Migrations, func(a, b *vzpb.MigrationReport) int { return strings.Compare(a.Id, b.Id) })
	for _, t := range r.Tasks {
		t.Progress = nil
	}
	slices.SortFunc(r.Tasks, func(a, b *vzpb.TaskReport) int { return strings.Compare(a.Ctid, b.Ctid) })
	for _, p := range r.Prunes {
		p.Progress = nil
	}
	slices.SortFunc(r.Prunes, func(a, b *vzpb.PruneReport) int { return strings.Compare(a.Repository, b.Repository) })
	slices.Sort(r.Templates)
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(r)
	if err != nil {
		return fmt.Sprintf("%p", r) // never equal: always news
	}
	return string(b)
}

// Index makes looking for a container's copies cheap: each loop does it for every container.
func (r *Report) Index() *Report {
	r.ByCTID = make(map[string][]int, len(r.Copies))
	for i, c := range r.Copies {
		r.ByCTID[c.CTID] = append(r.ByCTID[c.CTID], i)
	}
	return r
}

// Find returns the copy that counts as the container itself: the newest that is neither frozen, staged nor retired.
func (r *Report) Find(ctid string) (CopyReport, bool) {
	var best CopyReport
	found := false
	if r == nil {
		return best, false
	}
	for _, i := range r.ByCTID[ctid] {
		c := r.Copies[i]
		switch c.State {
		case cluster.CopyFrozen, cluster.CopyStaged, cluster.CopyRetired:
			continue
		}
		if !found || c.Epoch > best.Epoch {
			best, found = c, true
		}
	}
	return best, found
}

// CopiesOf lists every copy of one container.
func (r *Report) CopiesOf(ctid string) []cluster.CopyInfo {
	var out []cluster.CopyInfo
	if r == nil {
		return nil
	}
	for _, i := range r.ByCTID[ctid] {
		out = append(out, r.Copies[i].CopyInfo)
	}
	return out
}

// Seen is what the coordinator's plan needs to know of one side of m.
func (r *Report) Seen(n cluster.Node, m cluster.Migration, role string) migrate.Seen {
	s := migrate.Seen{State: n.State, BootID: n.BootID}
	if r == nil {
		return s
	}
	// The report is newer than the record if the host has just booted.
	s.Report, s.BootID, s.Copies = r.At, r.BootID, r.CopiesOf(m.CTID)
	if side, ok := r.Migrations[m.ID]; ok && side.Role == role {
		s.Attempt, s.Step, s.Digest, s.Error, s.Advancing = true, side.Step, side.Digest, side.Error, side.Advancing
	}
	return s
}

func usage(u *vzpb.Usage) cluster.Usage {
	return cluster.Usage{CPUNanos: u.GetCpuNs(), MemoryBytes: u.GetMemoryBytes(), DiskBytes: u.GetDiskBytes(), Pids: u.GetPids(),
		NetRxBytes: u.GetNetRxBytes(), NetTxBytes: u.GetNetTxBytes(),
		ReadBytes: u.GetDiskReadBytes(), WriteBytes: u.GetDiskWriteBytes(), AnonBytes: u.GetAnonBytes(), Counters: counters(u.GetCounters()),
		Network: guestNetwork(u.GetNetwork()), Dropped: drops(u.GetDropped())}
}

// samples are the running containers' figures for the meter.
func (r *Report) samples() []load.Sample {
	var out []load.Sample
	for _, c := range r.Copies {
		if c.State == cluster.CopyRunning {
			out = append(out, load.Sample{CTID: c.CTID, Usage: c.Usage})
		}
	}
	return out
}

// nodeUsage sums up what the containers of a node use.
func (r *Report) nodeUsage() (u cluster.Usage, running int) {
	for _, c := range r.Copies {
		u.CPUNanos += c.Usage.CPUNanos
		u.MemoryBytes += c.Usage.MemoryBytes
		u.DiskBytes += c.Usage.DiskBytes
		u.Pids += c.Usage.Pids
		u.NetRxBytes += c.Usage.NetRxBytes
		u.NetTxBytes += c.Usage.NetTxBytes
		if c.State == cluster.CopyRunning {
			running++
		}
	}
	return u, running
}

// InfoEqual compares what agents say about their hosts.
func InfoEqual(a, b cluster.NodeInfo) bool {
	return a.Address == b.Address && a.Capacity == b.Capacity && a.Version == b.Version && slices.Equal(a.Storage, b.Storage) &&
		reflect.DeepEqual(a.Features, b.Features) && a.Certificate.Equal(b.Certificate) && a.Net.Equal(b.Net) && a.Tasks == b.Tasks &&
		slices.Equal(a.Repositories, b.Repositories) && a.Replicas == b.Replicas && slices.Equal(a.Paths, b.Paths) && a.Twins == b.Twins
}

// diagnose takes only the code from an agent, which thus cannot suggest an action on another's container.
func diagnose(code, ctid string) cluster.Diagnostic {
	if code == "" {
		return cluster.Diagnostic{}
	}
	return cluster.Diagnose(fmt.Sprintf("%.40s", code), cluster.ContainerRef(ctid))
}

// ChangeFailed reports whether the error is about a spec. Its generation alone could also be that of a start or stop.
func (c CopyReport) ChangeFailed() bool {
	return c.Diagnostic.OrLegacy(c.Error).Code == cluster.CodeChangeFailed
}
