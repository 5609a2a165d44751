package api

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// refuseApplication asks a node that has the template whether a new application container could run. It does not go by the reports, which
// may not list the template yet. If no node tells, the container's own finds that out when it creates it.
func (s *Server) refuseApplication(ctx context.Context, key string, spec cluster.Spec) error {
	st := s.store.View()
	t, ok := st.Templates().Get(spec.Template)
	if _, replay := st.Operations().Get(key); !spec.Application || !ok || replay {
		return nil
	}
	raw, err := record.Encode(cluster.Container{CTID: fmt.Sprint(cluster.MaxCTID), Spec: spec, Digest: t.Digest, Image: t.Image})
	if err != nil {
		return err
	}
	ctx, cancel := forPlan(ctx)
	defer cancel()
	for n := range st.Nodes().Where(func(n *cluster.Node) bool { return n.State.Reporting() && n.Info.Features.Format >= cluster.Format6 }) {
		_, err := askNode(ctx, s, n, func(agent vzpb.NodeClient) (*vzpb.CheckStartResponse, error) {
			return agent.CheckStart(ctx, &vzpb.CheckStartRequest{ContainerJson: raw, Part: vzpb.CheckStartRequest_APPLICATION})
		})
		switch status.Code(err) {
		case codes.OK:
			return nil
		case codes.FailedPrecondition:
			return diag.Mark(cluster.CodeStartRefused, cluster.Ref{Kind: "template", Name: t.Name},
				rpcerr.Refuse("a container of template %s would not start: %s", t.Name, record.ClipText(status.Convert(err).Message())))
		}
	}
	return nil
}

// RebuildContainer implements the Cluster service.
func (s *Server) RebuildContainer(ctx context.Context, r *vzpb.RebuildRequest) (*vzpb.ContainerResponse, error) {
	if c, ok := s.store.View().FindContainer(r.Name); ok {
		if err := s.refuseMissingTemplate(ctx, r.OpKey, cmp.Or(r.Template, c.Spec.Template)); err != nil {
			return nil, err
		}
	}
	return s.openTask(ctx, "RebuildContainer", r, r.Name, func(tx *store.Tx, c cluster.Container) (cluster.Task, error) {
		name := cmp.Or(r.Template, c.Spec.Template)
		t, known := tx.Templates().Get(name)
		n, _ := tx.Nodes().Get(c.Node)
		undo, replaces := c.FindSnapshot(cluster.UndoSnapshot)
		err := cmp.Or(record.RequireFormat(tx.State(), cluster.Format6, "rebuild"), record.Unprotected(c, "rebuild it"), record.Awake(c))
		switch {
		case err != nil:
		case !known:
			err = rpcerr.NotFound("template %q: unknown; %s shows the templates", cluster.Ref{Kind: "template", Name: name}, diag.Do("template list"))
		case c.Spec.Privileged && t.Importer == cluster.RoleOperator:
			err = record.UntrustedTemplate(t)
		case n.Info.Features.Format < cluster.Format6:
			err = rpcerr.Refuse("container %s: the agent of its node %s is too old for a rebuild; upgrade it", record.Label(c), c.Node)
		case replaces && !undo.RootOnly:
			err = rpcerr.Refuse("container %s: it has a snapshot %s, and a rebuild needs that name for the present root; delete it", record.Label(c), undo.Name)
		case !replaces && len(c.Snapshots) >= cluster.MaxSnapshots:
			err = rpcerr.Refuse("container %s: it has %d snapshots, which is the limit, and a rebuild makes one; delete one", record.Label(c), len(c.Snapshots))
		}
		to := &cluster.Rebuild{Template: t.Name, Digest: t.Digest, Force: r.Force}
		if c.Spec.Application {
			to.Image = t.Image
		}
		return cluster.Task{Kind: cluster.TaskRestoreSnapshot, Rebuild: to, Local: true}, err
	})
}
