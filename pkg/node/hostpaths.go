package node

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/internal/hostpath"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// pathPeriod is how often the agent looks at the directories and devices that the cluster's containers need.
const pathPeriod = 2 * time.Second

type pathWatch struct {
	inspector hostpath.Inspector
	asked     []string
	stop      context.CancelFunc
}

// watchPaths keeps the node's report on the paths of a directive current. Only the session calls it.
func (a *Agent) watchPaths(paths []string) {
	w := &a.paths
	if slices.Equal(paths, w.asked) {
		return
	}
	if w.stop != nil {
		w.stop()
	}
	ctx, stop := context.WithCancel(a.ctx)
	w.asked, w.stop = paths, stop
	a.tasks.Go(func() error {
		for ctx.Err() == nil {
			found := w.inspector.Inspect(ctx, paths, false)
			a.mu.Lock()
			if ctx.Err() == nil && !slices.Equal(found, a.info.Paths) {
				a.info.Paths = found
				a.wake()
			}
			a.mu.Unlock()
			select {
			case <-ctx.Done():
			case <-time.After(pathPeriod):
			}
		}
		return nil
	})
}

// SurveyPaths implements the Node service.
func (s *server) SurveyPaths(ctx context.Context, r *vzpb.SurveyPathsRequest) (*vzpb.SurveyPathsResponse, error) {
	raw, err := json.Marshal(s.a.paths.inspector.Inspect(ctx, r.Paths, true))
	return &vzpb.SurveyPathsResponse{Json: raw}, err
}
