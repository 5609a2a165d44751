package session

import (
	"encoding/json"
	"fmt"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// TaskReport is a container's task as its agent reports it.
type TaskReport struct {
	ID       uint64
	Result   *cluster.TaskResult // nil: it runs
	Progress *vzpb.Progress
	LockWait vzpb.LockWait
}

func decodeTasks(all []*vzpb.TaskReport) (out map[string]TaskReport, err error) {
	if len(all) > maxCopies {
		return nil, fmt.Errorf("more than %d tasks", maxCopies)
	}
	for _, t := range all {
		r := TaskReport{ID: t.Task, Progress: t.Progress, LockWait: t.LockWait}
		if len(t.ResultJson) > 0 {
			r.Result = new(cluster.TaskResult)
			if err := json.Unmarshal(t.ResultJson, r.Result); err != nil {
				return nil, fmt.Errorf("task of %.20q: %w", t.Ctid, err)
			}
			r.Result.Error, r.Result.Warning, r.Result.ResticID = record.ClipText(r.Result.Error), record.ClipText(r.Result.Warning), record.ClipText(r.Result.ResticID)
			r.Result.Template = record.ClipText(r.Result.Template)
			r.Result.Diagnostic = diagnose(r.Result.Diagnostic.Code, t.Ctid)
		}
		if out == nil {
			out = map[string]TaskReport{}
		}
		out[t.Ctid] = r
	}
	return out, nil
}

// TaskOf returns what was reported of c's task, or the zero value.
func (r *Report) TaskOf(c cluster.Container) TaskReport {
	if r == nil || r.Tasks[c.CTID].ID != c.Task.ID {
		return TaskReport{}
	}
	return r.Tasks[c.CTID]
}
