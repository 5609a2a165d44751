package master

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// SurveyStorage implements the Node service.
func (a *agent) SurveyStorage(ctx context.Context, r *vzpb.SurveyStorageRequest) (*vzpb.SurveyStorageResponse, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.surveyed == nil {
		return a.UnimplementedNodeServer.SurveyStorage(ctx, r)
	}
	raw, err := json.Marshal(a.surveyed)
	return &vzpb.SurveyStorageResponse{Json: raw}, err
}

// backups gives the container of n1 so many backups.
func (w backupWorld) backups(n int64, edit func(*cluster.StoredBackup)) {
	c, all := w.container(w.ct["n1"]), make([]cluster.StoredBackup, n)
	for i := range all {
		all[i] = cluster.StoredBackup{BackupRef: cluster.BackupRef{ID: fmt.Sprintf("%08x", i), CTID: c.CTID, Taken: time.Now()}, Created: c.Created, VolumesKnown: true}
		edit(&all[i])
	}
	for _, a := range w.agents {
		a.do(func() { a.stored = all })
	}
}

func TestLimitsOfListedBackups(t *testing.T) {
	for name, list := range map[string]func(w backupWorld, n int64) (warnings []string){
		"backups in the list of a container's copies": func(w backupWorld, n int64) []string {
			w.backups(n, func(*cluster.StoredBackup) {})
			r, err := w.c.ListCopies(w.ctx, &vzpb.ListCopiesRequest{Name: w.ct["n1"]})
			w.succeeds(nil, err)
			return decodeJSON[cluster.ContainerCopies](w.t, r.Json).Warnings
		},
		"size of a list of backups": func(w backupWorld, n int64) []string {
			list := func(padding int) *vzpb.ListBackupsResponse {
				w.backups(1, func(b *cluster.StoredBackup) { b.Name = strings.Repeat("x", 1+padding) })
				r, err := w.c.ListBackups(w.ctx, &vzpb.BackupQuery{Repository: "r"})
				w.succeeds(nil, err)
				return r
			}
			return list(int(n) - len(list(0).Json)).Warnings
		},
	} {
		limittest.Try(t, name, func(t *testing.T, n int64) (err error) {
			inBackupWorld(t, func(w backupWorld) {
				if warnings := list(w, n); len(warnings) > 0 {
					err = fmt.Errorf("%q", warnings)
				}
			})
			return err
		})
	}
}

// allPorts are as many as the forwards of two networks.
func allPorts() (ports cluster.Ports) {
	for i := range 2 * cluster.MaxForwards {
		ports = append(ports, cluster.Port{Network: fmt.Sprint("network", i%2), Protocol: "tcp", Port: 10000 + i, TargetPort: 10000 + i})
	}
	return ports
}

func TestBackupWithManyPortsIsListed(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		w.backups(1, func(b *cluster.StoredBackup) { b.Ports = new(allPorts()) })
		w.succeeds(w.c.ListBackups(w.ctx, &vzpb.BackupQuery{Repository: "r"}))
	})
}

func TestArchiveWithManyPortsKeepsItsSchedule(t *testing.T) {
	inBackupWorld(t, func(w backupWorld) {
		had, _ := json.Marshal(cluster.Belongings{Schedule: cluster.BackupSchedule{Repository: "r", Schedule: "@daily"}, Ports: new(allPorts())})
		stream, err := w.c.RestoreBackup(w.ctx)
		w.succeeds(nil, err)
		w.succeeds(nil, stream.Send(&vzpb.RestoreBackupRequest{Part: &vzpb.RestoreBackupRequest_Header_{Header: &vzpb.RestoreBackupRequest_Header{
			OpKey: w.opKey(), Name: "web", BelongingsJson: had, SpecJson: spec()}}}))
		w.settle(2 * time.Second)
		if c, _ := w.state().FindContainer("web"); c.Backups.Schedule != "@daily" {
			w.t.Errorf("%+v: %.300s", c.Backups, c.Task.Warning)
		}
	})
}

func TestRecoveryOfAFullNode(t *testing.T) {
	withClient(t, 1, []string{"n1", "n2"}, func(w *world, c vzpb.ClusterClient) {
		w.stop("n1")
		w.settle(time.Minute)
		w.stopped(500)
		w.succeeds(c.RecoverNode(w.ctx, &vzpb.RecoverNodeRequest{OpKey: w.opKey(), Node: "n1", DryRun: true}))
	})
}

// Their records together are far larger than one.
func TestLimitOfUnexplainedDirectories(t *testing.T) {
	limittest.Try(t, "directories of a shared storage that `verify` looks into", func(t *testing.T, n int64) (err error) {
		withClient(t, 1, []string{"n1"}, func(w *world, c vzpb.ClusterClient) {
			w.share()
			a := w.agents["n1"]
			a.do(func() { a.info.Features.Format = cluster.Format6 })
			for i := range n {
				d := cluster.StorageDirectory{CTID: fmt.Sprint(1000 + i), Path: fmt.Sprint("/mnt/nfs/", 1000+i), HasRoot: true}
				d.Container = &cluster.Container{CTID: d.CTID, Spec: cluster.Spec{Description: strings.Repeat("x", 1000)}}
				a.do(func() { a.surveyed = append(a.surveyed, d) })
			}
			if w.settle(3 * time.Second); w.finds(c, "storage-unchecked") {
				err = errors.New("not all were checked")
			}
		})
		return err
	})
}
