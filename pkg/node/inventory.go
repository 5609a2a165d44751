package node

import (
	"context"
	"encoding/json"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// userDataBudget bounds the only large part of the records in one report.
const userDataBudget = 1 << 20

// takeInventory reads the records that the masters may need. found are the copies of the same look.
func (a *Agent) takeInventory(found []Copy) ([]cluster.CopyRecord, error) {
	if a.rt.inventory == nil {
		return nil, nil
	}
	here, stopped := make(map[string]bool, len(found)), map[string]bool{}
	for _, c := range found {
		if here[c.CTID] = true; c.State == cluster.CopyStopped {
			stopped[c.CTID] = true
		}
	}
	records, err := a.rt.inventory.Records(func(role cluster.CopyRole, ctid string) bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		switch role {
		case cluster.HeldWithoutRoot:
			return !here[ctid]
		case cluster.HeldInPart:
			return stopped[ctid]
		case cluster.HeldAsReplica:
			return a.directed && !slices.ContainsFunc(a.replicaOrders.Hold, func(c cluster.Container) bool { return c.CTID == ctid })
		case cluster.HeldAsContainer:
			_, owned := a.wanted[ctid]
			return a.directed && !owned && a.workers.of(ctid).job == nil && a.workers.of(ctid).task == nil // else its record may still change
		}
		return true
	})
	records = append(records, a.arrivals()...)
	left := userDataBudget
	for i, r := range records {
		if r.Container == nil {
			continue
		}
		if size := len(r.Container.Spec.UserData); size <= left {
			left -= size
		} else {
			r.Container.Spec.UserData, records[i].Cut = "", true
		}
	}
	return records, err
}

// arrivals describes the complete copies that migrations have brought here, and that restored masters have yet to rule on.
func (a *Agent) arrivals() (all []cluster.CopyRecord) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for m := range a.workers.migrations {
		at := m.begin.Attempt
		if _, named := a.desired[at.ID]; a.directed && !named && m.target != nil && m.active() && m.target.Status().Digest != "" {
			c := at.Arrived()
			c.Node, c.Epoch = a.cfg.Name, at.Epoch+1
			all = append(all, cluster.CopyRecord{CopyName: cluster.CopyName{CTID: c.CTID, Epoch: c.Epoch}, Role: cluster.HeldArriving, Container: &c})
		}
	}
	slices.SortFunc(all, func(a, b cluster.CopyRecord) int { return strings.Compare(a.CTID, b.CTID) })
	return all
}

// inventoryReport is called with mu held.
func (a *Agent) inventoryReport() ([]byte, error) {
	if a.rt.inventory == nil {
		return nil, nil
	}
	out := cluster.Inventory{Records: a.records, Down: map[string]uint64{}}
	for ctid, w := range a.wanted {
		if slices.ContainsFunc(a.workers.of(ctid).moves, func(m *migration) bool { return !m.over && !a.emptyHanded(m) }) {
			continue
		}
		if _, have := a.liveCopy(ctid); !have && a.looked && a.workers.of(ctid).job == nil && shouldHave(w.c) {
			out.Lacks = append(out.Lacks, cluster.CopyName{CTID: ctid, Epoch: w.c.Epoch})
		}
		if _, failing := a.failures[ctid]; failing && w.c.Want == cluster.WantStopped && a.isDown(ctid) {
			out.Down[ctid] = w.c.RunGen
		}
	}
	slices.SortFunc(out.Lacks, func(a, b cluster.CopyName) int { return strings.Compare(a.CTID, b.CTID) })
	return json.Marshal(out)
}

// isDown tells whether a container has no processes, and nothing is under way that would start it.
func (a *Agent) isDown(ctid string) bool {
	live, _ := a.liveCopy(ctid)
	j := a.workers.of(ctid).job
	return a.looked && (j == nil || !j.starts) && a.workers.of(ctid).task == nil && live.State != cluster.CopyRunning && live.State != cluster.CopyFrozen
}

// emptyHanded tells whether a committed migration's target has lost both the processes and the files that it had received. If the files
// return, only [Agent.coldStart] can start them.
func (a *Agent) emptyHanded(m *migration) bool {
	if m.target == nil || m.latest == nil || m.starting || len(a.copies[m.ctid()]) > 0 {
		return false
	}
	planned := m.latest.Migration
	return planned.Phase.Decided() && (!cluster.Live(planned.Mode) || planned.TargetBoot != "" && planned.TargetBoot != a.boot)
}

// shouldHave tells whether a container's node has had its files, and has no order to get them.
func shouldHave(c cluster.Container) bool {
	return (c.State == cluster.ContainerStopped || c.State == cluster.ContainerRunning) && (c.Missing || !c.Spec.AllShared()) && !c.Replica.Promote
}

// rootless finds what is left of a copy whose root is missing. Called with mu held.
func (a *Agent) rootless(ctid string) (cluster.CopyRecord, bool) {
	for _, r := range a.records {
		if r.CTID == ctid && r.Role == cluster.HeldWithoutRoot {
			return r, true
		}
	}
	return cluster.CopyRecord{}, false
}

// nextHalt stops a container that has lost its root while it ran.
func (a *Agent) nextHalt(c cluster.Container) *action {
	if r, _ := a.rootless(c.CTID); !r.Runs || c.Want != cluster.WantStopped {
		return nil
	}
	return &action{"stop", orderRemove, 0, bind(a.rt.inventory.Halt, c)}
}

// nextRebuild gives a root without a record the masters' one.
func (a *Agent) nextRebuild(c cluster.Container) *action {
	if a.rt.inventory == nil || c.State == cluster.ContainerCreating || a.failed(c.CTID, orderRun, c.RunGen) {
		return nil
	}
	return &action{"rebuild", orderRun, c.RunGen, bind(a.rt.inventory.Rebuild, c)}
}

// SurveyStorage implements the Node service.
func (s *server) SurveyStorage(ctx context.Context, r *vzpb.SurveyStorageRequest) (*vzpb.SurveyStorageResponse, error) {
	if s.a.rt.inventory == nil {
		return nil, status.Error(codes.Unimplemented, "this node's runtime takes no inventory")
	}
	found, err := s.a.rt.inventory.Survey(ctx, r.Storage, r.Ctids)
	if err != nil {
		return nil, err
	}
	raw, err := json.Marshal(found)
	return &vzpb.SurveyStorageResponse{Json: raw}, err
}
