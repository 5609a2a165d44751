package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/provision"
	"github.com/vzcluster/vzcluster/pkg/master/internal/control/schedule"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Whoever can write a backup chooses its belongings. So they pass the checks of the commands that set them, with the caller's rights.

// restoreFileBelongings is restoreBelongings for an archive that a client sends.
func restoreFileBelongings(ctx context.Context, st *store.State, w *provision.Request, h *vzpb.RestoreBackupRequest_Header) error {
	if len(h.BelongingsJson) == 0 {
		return nil
	}
	var had cluster.Belongings
	if err := json.Unmarshal(h.BelongingsJson, &had); err != nil {
		w.Notes = append(w.Notes, "the backup's schedule and forwarded ports were not restored, since they cannot be read: "+record.ClipText(err.Error()))
		return nil
	}
	if b := had.Schedule; b.Schedule != "" && !slices.Contains(knownRepositories(st), b.Repository) {
		had.Schedule = cluster.BackupSchedule{}
		w.Notes = append(w.Notes, fmt.Sprintf("its backup schedule %.80q was not restored, since no node knows the repository %.80q; see 'backup-schedule set'", b.Schedule, b.Repository))
	}
	err := restoreBelongings(ctx, st, w, had, h.Renamed)
	if b := w.Backups; b.Own() && !b.Skipped {
		w.Notes = append(w.Notes, fmt.Sprintf("it is backed up to %s at %q, as the backup says", b.Repository, b.Schedule))
	}
	return err
}

// restoreBelongings adds to the request for a new container what its original had beside its parameters.
func restoreBelongings(ctx context.Context, st *store.State, w *provision.Request, had cluster.Belongings, renamed bool) (err error) {
	was := had.Schedule.Settings()
	if st.FormatInForce() < cluster.Format6 {
		was.Set = time.Time{}
	}
	was.Exclude, err = exclusions(st, was.Exclude.List())
	for _, p := range had.Ports.List() {
		err = cmp.Or(err, p.Validate())
	}
	if err != nil {
		return rpcerr.Invalid("backup", "", "its schedule or forwarded ports were edited: "+rpcerr.Message(rpcerr.ToStatus(err)), "restore another")
	}
	w.Backups, w.Ports = schedule.Restored(st.BackupPolicies(), w.Spec, was, time.Now()), had.Ports.List()
	if was.Skipped && st.FormatInForce() >= cluster.Format5 {
		w.Backups = cluster.BackupSchedule{Skipped: true}
		w.Notes = append(w.Notes, "backup policies skip it, as the backup says; 'backup-schedule delete' ends that")
	}
	switch {
	case had.Ports == nil && mayHavePorts(st, w.Spec):
		w.Notes = append(w.Notes, "the backup does not record forwarded ports; if it had any, see 'network forward add'")
	case len(w.Ports) == 0:
	case auth.Require(ctx, cluster.RoleAdmin, "a forward publishes a port") != nil:
		w.PortsWithheld = "it needs an admin"
	case renamed:
		w.PortsWithheld = "a copy is not published"
	}
	return nil
}

func mayHavePorts(st *store.State, spec cluster.Spec) bool {
	return slices.ContainsFunc(spec.Net.Needs(), func(name string) bool {
		def, _ := st.Networks().Get(name)
		return len(def.NATAddresses) > 0
	})
}
