package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

type api = vzpb.ClusterClient

// send makes one call as an operator.
func send[Req, Resp any](w *World, method func(api, context.Context, Req, ...grpc.CallOption) (Resp, error), r Req) (resp Resp, err error) {
	err = w.client.ask(w.client.key(), func(ctx context.Context, c api) (err error) {
		resp, err = method(c, ctx, r)
		return err
	})
	return resp, err
}

func (w *World) told(_ any, err error) error { return w.answer(err) }

// ctidOf also knows containers whose records are gone.
func (w *World) ctidOf(name string) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	for ctid, known := range w.names {
		if known == name {
			return ctid
		}
	}
	return name
}

func (w *World) snapshotRequest(a []string) *vzpb.ContainerSnapshotRequest {
	return &vzpb.ContainerSnapshotRequest{OpKey: w.client.key(), Name: a[0], Snapshot: a[1], Memory: slices.Contains(a, "memory")}
}

func init() { maps.Copy(commands, taskCommands) }

// taskCommands are the part of the language that needs "cluster tasks".
var taskCommands = map[string]command{
	"snapshot": {2, true, func(w *World, a []string) error {
		return w.told(send(w, api.CreateContainerSnapshot, w.snapshotRequest(a)))
	}},
	"rollback": {2, true, func(w *World, a []string) error {
		return w.told(send(w, api.RestoreContainerSnapshot, w.snapshotRequest(a)))
	}},
	"delete-snapshot": {2, true, func(w *World, a []string) error {
		w.lineage.mark("deleted", w.ctidOf(a[0]), a[1])
		return w.told(send(w, api.DeleteContainerSnapshot, w.snapshotRequest(a)))
	}},
	"suspend": {1, true, func(w *World, a []string) error {
		return w.told(send(w, api.SuspendContainer, &vzpb.TaskRequest{OpKey: w.client.key(), Name: a[0]}))
	}},
	"cancel": {1, true, func(w *World, a []string) error {
		return w.told(send(w, api.CancelTask, &vzpb.TaskRequest{OpKey: w.client.key(), Name: a[0]}))
	}},
	"backup": {1, true, func(w *World, a []string) error {
		return w.told(send(w, api.BackupToRepository, &vzpb.RepositoryRequest{OpKey: w.client.key(), Name: a[0], Repository: vaultName, Keep: &vzpb.Retention{Last: 1}}))
	}},
	"restore-backup": {1, true, func(w *World, a []string) error {
		return w.told(send(w, api.RestoreFromRepository, &vzpb.RestoreStoredRequest{OpKey: w.client.key(), Name: a[0], Repository: vaultName, Replace: true}))
	}},
	"set-ha": {2, true, func(w *World, a []string) error {
		return w.told(send(w, api.SetContainer, &vzpb.SetContainerRequest{OpKey: w.client.key(), Name: a[0], Fields: []string{cluster.FieldHA},
			SpecJson: fmt.Appendf(nil, `{"ha": %t}`, a[1] == "yes")}))
	}},
	"drop-kept": {1, true, func(w *World, a []string) error {
		for _, v := range w.versions() {
			if v.ctid == w.ctidOf(a[0]) {
				w.lineage.mark("dropped", v.ctid, v.count)
			}
		}
		return w.told(send(w, api.DropKept, &vzpb.DropKeptRequest{OpKey: w.client.key(), Name: a[0]}))
	}},
	"rescue": {1, true, func(w *World, a []string) error { w.rescue(w.ctidOf(a[0])); return nil }},
	"remove": {1, true, func(w *World, a []string) error { return w.answer(w.removeNode(a[0])) }},

	"lose-host": {1, true, func(w *World, a []string) error { w.loseHost(w.machine(a[0])); return nil }},
	"lose-disk": {1, true, func(w *World, a []string) error { w.withoutDisk(w.machine(a[0]), 0); return nil }},
	"late-disk": {2, true, func(w *World, a []string) error {
		d, err := time.ParseDuration(a[1])
		if err == nil {
			w.withoutDisk(w.machine(a[0]), d)
		}
		return err
	}},
	"save-masters":    {0, true, func(w *World, _ []string) error { w.saved = w.image(); return nil }},
	"restore-masters": {0, true, func(w *World, _ []string) error { return w.restoreMasters() }},
}
