package api

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/migration"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// CheckContainer implements the Cluster service.
func (s *Server) CheckContainer(ctx context.Context, r *vzpb.CheckContainerRequest) (*vzpb.CheckContainerResponse, error) {
	c, n, err := s.onNode(ctx, r.Name)
	if err != nil {
		return nil, err
	}
	var found cluster.Blockers
	var warning string
	if c.Migration != "" {
		found = cluster.Blockers{{Code: cluster.CodeUnchecked, Reason: "it is being migrated", Remedy: "wait for migration " + c.Migration, Transient: true}}
	} else if what := c.Transition(); what != "" {
		found = cluster.Blockers{{Code: cluster.CodeUnchecked, Reason: "it is " + what, Remedy: "try again", Transient: true}}
	} else if c.State == cluster.ContainerRunning {
		found, warning, err = s.blockers(ctx, n, c)
	}
	if status.Code(err) == codes.Unimplemented {
		found = cluster.Blockers{{Code: cluster.CodeUnchecked, Reason: "the agent of " + n.Name + " is too old to check it", Remedy: "upgrade the agent"}}
	} else if err != nil {
		found = cluster.Blockers{{Code: cluster.CodeUnchecked, Reason: status.Convert(unreachable(n, err)).Message(), Remedy: "try again", Transient: true}}
	}
	if c.Migration == "" {
		refused, err := s.checkTarget(ctx, c, r.To)
		if err != nil {
			return nil, err
		}
		refused = slices.DeleteFunc(refused, func(b cluster.Blocker) bool { // the agent's findings may be the same in other words
			return b.Code == blockerTarget && r.To == "" && len(found) > 0 || slices.ContainsFunc(found, func(f cluster.Blocker) bool { return f.Code == b.Code })
		})
		found = append(found, refused...)
	}
	return withJSON(&vzpb.CheckContainerResponse{IdentityWarning: warning}, append(append(cluster.Blockers{}, found...), c.Remembered()...))
}

// blockers asks a container's node. The standing answer learns of it.
func (s *Server) blockers(ctx context.Context, n cluster.Node, c cluster.Container) (found cluster.Blockers, warning string, err error) {
	t, err := s.leader()
	if err != nil {
		return nil, "", err
	}
	return t.Outlook.Blockers(ctx, n, c)
}

const blockerTarget = "target"

// checkTarget makes the checks of Migrate, in a transaction that is never committed. Without a target it reports only what rules out all
// other nodes for good.
func (s *Server) checkTarget(ctx context.Context, c cluster.Container, to string) (found cluster.Blockers, err error) {
	request := &vzpb.MigrateRequest{OpKey: rand.Text(), Name: c.CTID, To: to, DryRun: true}
	_, _, _, err = s.reserve(ctx, "Migrate", request, func(t *Term, tx *placement.Txn, now time.Time) (string, error) {
		if _, ok := tx.Nodes().Get(to); !ok && to != "" {
			return "", rpcerr.UnknownNode(to)
		}
		if found = tx.Immovable(c); len(found) > 0 || to == "" && tx.State().Nodes().Len() < 2 {
			return "", record.ErrDryRun
		}
		if _, err := t.Queue.Check(tx, c, migration.Request{Target: to}, now); err != nil && (to != "" || !rpcerr.Retryable(err)) {
			found = cluster.Blockers{{Code: blockerTarget, Reason: rpcerr.Message(err), Remedy: "correct that, or choose another node", Transient: rpcerr.Retryable(err)}}
		}
		return "", record.ErrDryRun
	})
	if errors.Is(err, record.ErrDryRun) {
		return found, nil
	}
	return nil, err
}
