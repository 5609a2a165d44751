package backups

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/internal/frontend/importer"
	"github.com/vzcluster/vzcluster/pkg/backup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// storedFlags are those of 'restore-backup' for a backup in a repository.
type storedFlags struct {
	query   vzpb.BackupQuery
	replace bool
	order   app.Order
}

var storedFlagNames = []string{"repository", "at", "id", "replace", "op-key"}

func (s *storedFlags) register(f *pflag.FlagSet) {
	registerBackupQuery(f, &s.query)
	f.StringVar(&s.query.Id, "id", "", "the backup with this `ID`, as 'backup list' shows it")
	f.BoolVar(&s.replace, "replace", false, "replace the files of the existing container")
	s.order.Register(f)
}

func restoreStored(a *app.Invocation, cmd *cobra.Command, s *storedFlags, options importer.Options) error {
	if name := app.FirstChanged(cmd, append([]string{"start"}, storedFlagNames...)...); s.replace && name != "" {
		return app.Hinted(cmd, "--"+name+" is for a new container; with --replace it keeps its parameters")
	}
	ctx, o := cmd.Context(), &s.order
	resp, err := client.Query(ctx, a.API().Untimed(), vzpb.ClusterClient.GetBackup, &s.query)
	b := cluster.StoredBackup{Spec: &cluster.Spec{}}
	if err := cmp.Or(err, client.Decode(resp.GetJson(), &b)); err != nil {
		return err
	}
	req := &vzpb.RestoreStoredRequest{OpKey: o.Key(), Repository: b.Repository, Name: s.query.Name, Id: b.ID, Replace: s.replace, As: options.As, On: options.On}
	if s.replace {
		excluded := app.When(len(b.Excluded) > 0, ", and so is "+strings.Join(b.Excluded, ", "))
		err = a.Confirmed("Take container %s back to its backup of %s? What it has written since is lost%s.", req.Name, app.Stamp(b.Taken), excluded)
	} else {
		m := importer.Importer{Options: options, Client: a.API(), Warn: a.Warn}
		req.SpecJson, err = m.RestoredSpec(ctx, backup.Manifest{CTID: b.CTID, Name: b.Name, Spec: *b.Spec})
	}
	if err != nil {
		return err
	}
	begun, err := client.Submit(ctx, a.API().Untimed(), vzpb.ClusterClient.RestoreFromRepository, req)
	if err != nil {
		return err
	}
	d, err := lookup.ContainerOf(begun)
	if err == nil {
		d, err = follow.Restore(ctx, a, o, d)
	}
	if err != nil {
		return err
	}
	if d, err = setUpCopy(ctx, a, &options.Copy, d); err != nil {
		return err
	}
	if !s.replace && d.Backups.Schedule == "" && !d.Backups.Skipped {
		a.Warn("container %s has no backup schedule, since the backup names none; see 'backup-schedule set'", cli.Title(&d.Container))
	}
	return Restored(a, o, d, b.BackupRef)
}

func Restored(a *app.Invocation, o *app.Order, d lookup.ContainerDoc, from cluster.BackupRef) error {
	return follow.Done(a, o, d, "restore", fmt.Sprintf("was restored from the backup %.8s of %s and is %s on %s", from.ID, app.Stamp(from.Taken), d.State, d.Node))
}
