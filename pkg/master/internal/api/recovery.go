package api

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/lifecycle"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/recovery"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// PlanRecovery implements the Cluster service.
func (s *Server) PlanRecovery(ctx context.Context, r *vzpb.PlanRecoveryRequest) (*vzpb.PlanRecoveryResponse, error) {
	t, st, err := s.freshTerm(ctx)
	if err != nil {
		return nil, err
	}
	plan := cluster.RecoveryPlan{Node: r.Node}
	var ctids []string
	for c := range st.ContainersOn(r.Node) {
		ctids = append(ctids, c.CTID)
	}
	storages := s.surveyStorages(ctx, ctids...)
	plan.Reports, err = t.planner(nil, storages).Lost(st, r.Node)
	from, invalid := choices(st, r)
	if err := cmp.Or(err, record.RequireFormat(st, cluster.Format5, "recovering a node"), invalid); err != nil {
		return nil, err
	}
	backups, unread := s.backupsOf(ctx, st, from, slices.DeleteFunc(slices.Collect(st.ContainersOn(r.Node)), func(c cluster.Container) bool {
		return c.Spec.AllShared() && from[c.CTID] == "" && len(recovery.Usable(t.planner(nil, storages).Copies(st, c))) > 0
	})...)
	cluster.Diagnostic{Code: cluster.CodeUnavailable}.AddTo(&plan.Warnings, &plan.WarningDiagnostics, unread...)
	if waiting := slices.Collect(st.Containers().Where(func(c *cluster.Container) bool { return c.Adopt && c.Node != r.Node })); len(waiting) > 0 && !plan.Reports {
		w := diag.Say(cluster.CodeWaiting, "since the restore of the records, %d containers of other nodes wait for this one too; %s ends that",
			len(waiting), cluster.NodeRef(r.Node).Do("node remove --force"))
		w.Diagnostic.AddTo(&plan.Warnings, &plan.WarningDiagnostics, w.Text)
	}
	arriving := map[string]cluster.Container{}
	leeway, err := t.leeway(ctx, st, r.Relax)
	if err != nil {
		return nil, err
	}
	err = t.Allocator.Preview(ctx, func(tx *placement.Txn) error {
		p := t.planner(backups, storages)
		p.AcceptOlder, p.Leeway = r.AcceptOlder, leeway
		p.Allowed = func(c cluster.Container, t recovery.Takeover) error {
			arriving[c.CTID] = t.Planned()
			return cmp.Or(mayOrder(ctx, "Failover", c), mayUnpin(ctx, c, t))
		}
		plan.Steps = p.Plan(tx, r.Node, from)
		return nil
	})
	if err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	planned := make([]cluster.Container, len(plan.Steps))
	for i, step := range plan.Steps {
		if r.TryStarts && step.Problem == "" {
			planned[i] = arriving[step.CTID]
		}
	}
	for i, tried := range s.tryStarts(ctx, planned) {
		step := &plan.Steps[i]
		if step.Warn(cluster.CodeUnchecked, tried.unchecked...); tried.refusal != nil {
			step.Problem, step.Diagnostic = rpcerr.Message(tried.refusal), diag.Of(tried.refusal)
		}
	}
	return withJSON(&vzpb.PlanRecoveryResponse{}, plan)
}

// choices reads which copies an operator has named, by CTID.
func choices(st *store.State, r *vzpb.PlanRecoveryRequest) (map[string]string, error) {
	from := map[string]string{}
	for _, choice := range r.From {
		name, id, _ := strings.Cut(choice, "=")
		switch c, _ := st.FindContainer(name); {
		case id == "":
			return nil, rpcerr.Invalid("from", choice, "not CTID=COPY", "for example 101=backup; 'copies CTID' lists the copies")
		case c.Node != r.Node:
			return nil, rpcerr.Invalid("from", choice, "node "+r.Node+" has no such container", "leave it out")
		case from[c.CTID] != "":
			return nil, rpcerr.Invalid("from", choice, "that container is named twice", "choose one copy")
		default:
			from[c.CTID] = id
		}
	}
	return from, nil
}

// planner plans with what is known now.
func (t *Term) planner(backups []cluster.StoredBackup, storages []recovery.Storage) recovery.Planner {
	seen, _ := t.Registry.Snapshot()
	return recovery.Planner{HA: t.HA, Lifecycle: &lifecycle.Controller{Timeouts: t.HA.Timeouts}, Backups: backups, Storages: storages, Seen: seen, Now: time.Now()}
}

// ListCopies implements the Cluster service.
func (s *Server) ListCopies(ctx context.Context, r *vzpb.ListCopiesRequest) (*vzpb.ListCopiesResponse, error) {
	t, st, err := s.freshTerm(ctx)
	if err != nil {
		return nil, err
	}
	c, ok := st.FindContainer(r.Name)
	if _, held := s.held()[r.Name]; !ok && held {
		return nil, rpcerr.NotFound("container %s: only nodes know of it; %s makes its record from theirs", r.Name, cluster.ContainerRef(r.Name).Do("adopt"))
	} else if !ok {
		return nil, rpcerr.UnknownContainer(r.Name)
	}
	backups, failures := s.backupsOf(ctx, st, nil, c)
	out := cluster.ContainerCopies{CTID: c.CTID, Name: c.Name, Copies: []cluster.ContainerCopy{}, Warnings: failures}
	if st = s.store.View(); len(backups) > maxListedCopies {
		backups, out.Warnings = backups[:maxListedCopies], append(out.Warnings, fmt.Sprintf("only the newest %d backups are listed", maxListedCopies))
	}
	if now, still := st.Containers().Get(c.CTID); still { // reading the repositories takes a while
		c = now
	}
	for _, cp := range t.planner(backups, s.surveyStorages(ctx, c.CTID)).Copies(st, c) {
		out.Copies = append(out.Copies, cp.ContainerCopy)
	}
	return withJSON(&vzpb.ListCopiesResponse{}, out)
}

const maxListedCopies = 1000

// backupsOf lists the backups of containers, the newest first, and why some repositories were not read. from is as for [recovery.Planner.Plan].
func (s *Server) backupsOf(ctx context.Context, st *store.State, from map[string]string, containers ...cluster.Container) (all []cluster.StoredBackup, failures []string) {
	var ctids []string
	for _, c := range containers {
		ctids = append(ctids, c.CTID, c.LastBackup.CTID)
	}
	if len(ctids) == 0 {
		return nil, nil
	}
	for _, name := range knownRepositories(st) {
		some, err := s.storedBackups(ctx, st, name, "", ctids...)
		if all = append(all, some...); err != nil {
			failures = append(failures, rpcerr.Message(err))
		}
	}
	slices.SortFunc(all, cluster.NewestBackupFirst)
	for _, c := range containers {
		_, id, _ := strings.Cut(from[c.CTID], "/")
		i := slices.IndexFunc(all, func(b cluster.StoredBackup) bool { return b.Of(c) && strings.HasPrefix(b.ID, id) })
		if i >= 0 && (c.Adopt || c.Missing || id != "") {
			_ = s.openStored(ctx, st, "", &all[i]) // the plan says what is not known
		}
	}
	return all, failures
}

// restoreLost has another node make a lost node's container from a backup. It needs no fence: nothing starts before the import has ended.
func (s *Server) restoreLost(ctx context.Context, r *vzpb.RestoreStoredRequest, was cluster.Container, b cluster.StoredBackup) (*vzpb.ContainerResponse, error) {
	if was.Adopt || was.Missing {
		_ = s.openStored(ctx, s.store.View(), "", &b) // if it cannot be read, the restore fails
	}
	storages := s.surveyStorages(ctx, was.CTID)
	t, err := s.leader()
	if err != nil {
		return nil, err
	}
	restore := func(tx *placement.Txn) (_ string, err error) {
		c, _ := tx.Containers().Get(was.CTID)
		p := t.planner(nil, storages)
		if p.Leeway, err = t.leeway(ctx, tx.State(), r.Relax); err != nil {
			return "", err
		}
		_, works := p.Lost(tx.State(), r.LostNode)
		if err := cmp.Or(stillThere(was, c), works); err != nil {
			return "", err
		}
		if c.Node != r.LostNode {
			return "", rpcerr.Refuse("container %s: it is on %s, not on %s; nothing was restored", record.Label(c), c.Node, r.LostNode)
		}
		planned, err := p.Restore(tx, c, b, r.On)
		if err := cmp.Or(err, mayUnpin(ctx, c, planned)); err != nil {
			return "", err
		}
		return c.CTID, p.Store(tx, planned, true)
	}
	var st *store.State
	var ctid string
	err = s.makingRoom(ctx, t, func() (planned, err error) {
		st, ctid, _, err = s.reserve(ctx, restoreMethod, r, func(_ *Term, tx *placement.Txn, _ time.Time) (ctid string, _ error) {
			ctid, planned = restore(tx)
			return ctid, planned
		})
		return planned, err
	})
	if err != nil {
		return nil, err
	}
	return s.containerNow(st, ctid)
}

// recovering refuses to remove a node to which a container returns if its recovery fails.
func recovering(all iter.Seq[cluster.Container], node string) error {
	for c := range all {
		if c.Recovering() && c.Task.Lost.Node == node {
			return rpcerr.RefuseForNow("node %s: its container %s is being recovered; wait until that has ended", node, record.Label(c))
		}
	}
	return nil
}
