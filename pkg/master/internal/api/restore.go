package api

import (
	"cmp"
	"context"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/internal/frontend/importer"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const restoreMethod = "RestoreFromRepository"

// RestoreFromRepository implements the Cluster service.
func (s *Server) RestoreFromRepository(ctx context.Context, r *vzpb.RestoreStoredRequest) (*vzpb.ContainerResponse, error) {
	st, _, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	if op, done := st.Operations().Get(r.OpKey); done && op.Method == restoreMethod && op.Hash == requestHash(r) { // whatever the repository has by now
		if gone, _ := st.Gone().Get(op.Object); gone.Failure != "" {
			return nil, restoreFailed(gone)
		}
		return s.containerNow(st, op.Object)
	}
	q := &vzpb.BackupQuery{Repository: r.Repository, Name: r.Name, At: r.At, Id: r.Id}
	switch {
	case !r.Replace && r.LostNode != "":
		return nil, rpcerr.Invalid("lost_node", r.LostNode, "a new container has none", "set replace")
	case !r.Replace:
		return s.restoreNew(ctx, st, r, q)
	case r.As != "" || len(r.SpecJson) > 0 || r.On != "" && r.LostNode == "":
		return nil, rpcerr.Invalid("replace", "true", "the container keeps its name, its node and its parameters", "leave out as, on and spec")
	}
	c, ok := st.FindContainer(r.Name)
	if !ok {
		return nil, rpcerr.NotFound("container %.80q: there is none to replace; leave --replace out", r.Name)
	}
	if err := mayOrder(ctx, restoreMethod, c); err != nil {
		return nil, err
	}
	b, err := s.chooseBackup(ctx, st, q)
	if err != nil {
		return nil, err
	}
	if r.LostNode != "" {
		return s.restoreLost(ctx, r, c, b)
	}
	return s.openTask(ctx, restoreMethod, r, c.CTID, func(tx *store.Tx, is cluster.Container) (t cluster.Task, err error) {
		switch n, _ := tx.Nodes().Get(is.Node); {
		case n.State == cluster.NodeOffline:
			err = diag.Mark(cluster.CodeNodeOffline, cluster.NodeRef(n.Name),
				rpcerr.RefuseForNow("container %s: its node %s is offline; if the host is lost, 'node recover %[2]s' restores it on another", record.Label(is), n.Name))
		case is.Missing:
			err = rpcerr.Refuse("container %s: node %s does not have its files; 'failover %s --from backup:%s/%.8s' restores them", record.Label(is), n.Name, is.CTID, b.Repository, b.ID)
		case !n.KnowsRepository(b.Repository):
			err = rpcerr.Refuse("container %s: its node %s does not know the repository %s, or is not upgraded; give it %[3]s.env", record.Label(is), n.Name, b.Repository)
		}
		return record.RestoreTask(cluster.TaskRestoreSnapshot, b), cmp.Or(stillThere(c, is), err, record.Unprotected(is, "replace its files"))
	})
}

// stillThere refuses a container that has taken the CTID while the repository was read.
func stillThere(was, is cluster.Container) error {
	if !is.Created.Equal(was.Created) {
		return rpcerr.NotFound("container %s: it was destroyed meanwhile", record.Label(was))
	}
	return nil
}

func restoreFailed(g cluster.Gone) error {
	return rpcerr.Refuse("container %s: its restore failed: %s", g.CTID, g.Failure)
}

func (s *Server) restoreNew(ctx context.Context, st *store.State, r *vzpb.RestoreStoredRequest, q *vzpb.BackupQuery) (*vzpb.ContainerResponse, error) {
	if c, exists := st.FindContainer(r.Name); exists && r.As == "" {
		return nil, diag.Mark(cluster.CodeExists, cluster.ContainerRef(c.CTID),
			status.Errorf(codes.AlreadyExists, "container %s exists already (on %s); give --replace, or --as for a copy beside it", record.Label(c), c.Node))
	}
	b, err := s.describeBackup(ctx, st, q)
	if err != nil {
		return nil, err
	}
	spec := r.SpecJson
	if len(spec) == 0 {
		if spec, err = record.Encode(backup.Manifest{CTID: b.CTID, Name: b.Name, Spec: *b.Spec}.RestoredSpec(r.As != "")); err != nil {
			return nil, err
		}
	}
	call, err := s.importCall(ctx, restoreMethod, r.OpKey, r, []string{cmp.Or(r.As, b.Name, b.CTID)}, r.On, spec)
	if err != nil {
		return nil, err
	}
	w := &call.Requests[0]
	if err := cmp.Or(w.Spec.ValidateNew(*b.Spec), refuseLosses(ctx, *b.Spec, w.Spec)); err != nil {
		return nil, rpcerr.ToStatus(err)
	}
	if r.RequireGrants {
		if err := importer.RequireGrants(*b.Spec, w.Spec, r.Grant); err != nil {
			return nil, rpcerr.RefuseWith(diag.Message{Text: err.Error(), Diagnostic: diag.Of(err)})
		}
	}
	if r.As == "" && b.Name != "" {
		if err := cmp.Or(cluster.ValidateCTID(b.CTID), cluster.ValidateName(b.Name)); err != nil {
			return nil, rpcerr.ToStatus(err)
		}
		w.CTID = b.CTID
	}
	w.Task = record.RestoreTask(cluster.TaskImport, b)
	if err := restoreBelongings(ctx, st, w, cluster.Belongings{Schedule: b.Schedule, Ports: b.Ports}, r.As != ""); err != nil {
		return nil, err
	}
	if err := s.create(ctx, call); err != nil {
		return nil, err
	}
	return s.containerNow(call.State, call.Object)
}
