package api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/provision"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// pathSurveyPatience outlasts an agent's wait for a file system.
const pathSurveyPatience = 4 * time.Second

// surveyPaths asks one node, or all of a spec's pool, for its directories and devices. Nodes report only those of existing containers.
// If the one has a bare shared directory, the others tell whether that is a mount point.
func (s *Server) surveyPaths(ctx context.Context, spec cluster.Spec, only string) placement.Survey {
	found := s.askForPaths(ctx, spec, only)
	if slices.ContainsFunc(spec.SharedDirectories(), func(path string) bool { return cluster.FindPath(found[only], path).Bare }) {
		maps.Copy(found, s.askForPaths(ctx, spec, ""))
	}
	return found
}

// surveyChange is surveyPaths for a request that changes c's shared directories.
func (s *Server) surveyChange(ctx context.Context, c cluster.Container, from cluster.Spec, r *vzpb.SetContainerRequest) placement.Survey {
	spec, err := changedSpec(c, from, r)
	if err != nil || c.Node == "" || slices.Equal(spec.SharedDirectories(), c.Spec.SharedDirectories()) || mayAttach(ctx, record.Label(c), c.Spec, spec) != nil {
		return nil
	}
	return s.surveyPaths(ctx, spec, c.Node)
}

func (s *Server) askForPaths(ctx context.Context, spec cluster.Spec, only string) placement.Survey {
	if len(spec.Binds)+len(spec.Devices) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pathSurveyPatience)
	defer cancel()
	req := &vzpb.SurveyPathsRequest{}
	for _, p := range spec.Requirements().Paths {
		req.Paths = append(req.Paths, p.Path)
	}
	nodes := slices.Collect(s.store.View().Nodes().Where(func(n *cluster.Node) bool {
		return answersSurveys(n) && (n.Name == only || only == "" && n.Labels[cluster.PoolLabel] == spec.Rules.Pool)
	}))
	out := placement.Survey{}
	call := func(c vzpb.NodeClient) (*vzpb.SurveyPathsResponse, error) { return c.SurveyPaths(ctx, req) }
	askNodes(ctx, s, nodes, call, func(node string, have []cluster.HostPath, err error) {
		if err == nil {
			out[node] = session.BoundedPaths(have)
		}
	})
	return out
}

// acceptBinds makes the directories that a container's node has now those of its shared bind mounts.
func (s *Server) acceptBinds(ctx context.Context, r *vzpb.SetContainerRequest) (*vzpb.ContainerResponse, error) {
	if len(r.Fields)+len(r.Edits) > 0 || r.Rename != "" || r.DryRun {
		return nil, rpcerr.Invalid("accept_binds", "true", "it goes with no other change, and has no dry run", "send two requests")
	}
	st, _, err := s.fresh(ctx)
	if err := cmp.Or(err, auth.Require(ctx, cluster.RoleAdmin, "bind mounts give a container access to its host")); err != nil {
		return nil, err
	}
	was, _ := st.FindContainer(r.Name)
	survey := s.surveyPaths(ctx, was.Spec, was.Node)
	var replaced []string
	out, err := s.amend(ctx, "SetContainer", r, r.Name, func(tx *store.Tx, c *cluster.Container, now time.Time) error {
		if err := cmp.Or(record.RequireFormat(tx.State(), cluster.Format6, "--bind-accept"), record.Unlocked(tx, *c), record.Usable(*c), record.DiskSettled(*c)); err != nil {
			return err
		}
		var found []cluster.HostPath
		replaced = nil
		for _, path := range c.Spec.SharedDirectories() {
			p, ok := survey.Identity(c.Node, path)
			if p.ID == "" {
				return rpcerr.RefuseForNow("container %s: its node %s does not answer, or is not upgraded; try again when it can look at %s", record.Label(*c), c.Node, path)
			}
			if !p.IsDirectory() {
				return rpcerr.Refuse("container %s: %v", record.Label(*c), c.PathBlockers(p))
			}
			before := cluster.FindPath(c.Directories, path)
			if !ok && before.ID != p.ID {
				return placement.RefuseMountPoint(*c, path)
			}
			if found = append(found, p); before.UnmetBy(p) != "" {
				replaced = append(replaced, path+" is another directory than before")
			}
		}
		if len(found) == 0 {
			return rpcerr.Refuse("container %s: it has no shared bind mount, so there is nothing to accept", record.Label(*c))
		}
		provision.SetDirectories(c, found)
		c.Changed = now
		return nil
	})
	return warn(out, cluster.CodeOtherHostPath, replaced...), err
}
