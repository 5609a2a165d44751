package session

import (
	"encoding/json"
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// PruneReport is a repository's prune as its agent reports it.
type PruneReport struct {
	ID       uint64
	Result   *cluster.PruneResult // nil: it runs
	Progress *vzpb.Progress
	LockWait vzpb.LockWait
}

func decodePrunes(all []*vzpb.PruneReport) (out map[string]PruneReport, err error) {
	if len(all) > maxReported {
		return nil, fmt.Errorf("more than %d prunes", maxReported)
	}
	for _, p := range all {
		r := PruneReport{ID: p.Prune, Progress: p.Progress, LockWait: p.LockWait}
		if len(p.ResultJson) > 0 {
			r.Result = new(cluster.PruneResult)
			if err := json.Unmarshal(p.ResultJson, r.Result); err != nil {
				return nil, fmt.Errorf("prune %d: %w", p.Prune, err)
			}
			r.Result.Error = record.ClipText(r.Result.Error)
		}
		if out == nil {
			out = map[string]PruneReport{}
		}
		out[p.Repository] = r
	}
	return out, nil
}

// PruneOf returns what p's node has reported of it, or the zero value.
func (s Snapshot) PruneOf(p cluster.Prune) PruneReport {
	if r := s.Nodes[p.Node]; r != nil && r.Prunes[p.Repository].ID == p.ID {
		return r.Prunes[p.Repository]
	}
	return PruneReport{}
}

// prunesOf encodes a node's open prunes.
func prunesOf(st *store.State, node string) (all [][]byte, err error) {
	for r := range st.Repositories().Where(func(r *cluster.Repository) bool { return r.Prune.Open && r.Prune.Node == node }) {
		b, err := json.Marshal(r.Prune)
		if err != nil {
			return nil, err
		}
		all = append(all, b)
	}
	return all, nil
}
