// Package backups has the commands that back containers up, restore and clone them.
package backups

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/follow"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/tasks"
	"github.com/vzcluster/vzcluster/internal/batch"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func BackupCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var output string
	var which follow.Selection
	repo := &vzpb.RepositoryRequest{Keep: &vzpb.Retention{}}
	cmd := &cobra.Command{
		Use:   "backup " + follow.SelectionUse + " {--output FILE|DIR | --repository NAME}",
		Short: "back a container up, while it runs, to a file or a restic repository",
		Long: `back up a container's files and parameters as of one moment. A running one is copied while it runs, and pauses only for the last changes.
FILE is a .tar.zst that tar can read and 'restore-backup' can restore; it must not exist, and appears only when it is complete.
With --repository the container's node runs restic, which stores only what the repository does not have yet.
Several containers are backed up one after the other. --output is then a directory, which gets a file NAME.tar.zst for each.
` + follow.SeveralHelp,
		Example: "  vzctl-cluster backup web1 --output web1.tar.zst\n  vzctl-cluster backup web1 --repository offsite --keep-last 10\n  vzctl-cluster backup --tag shop --repository offsite",
		Args:    which.Operands,
		RunE: func(cmd *cobra.Command, args []string) error {
			if (output == "") == (repo.Repository == "") {
				return app.Hinted(cmd, "give either --output or --repository")
			}
			name, single := which.One(args)
			if output != "" {
				if flag := app.FirstChanged(cmd, "output", "tag", "node"); flag != "" {
					return app.Hinted(cmd, "--"+flag+" is for --repository")
				}
				if single {
					return backupToFile(cmd.Context(), a, name, output)
				}
				if st, err := os.Stat(output); err != nil || !st.IsDir() {
					return app.Hinted(cmd, "for several containers, --output must be an existing directory")
				}
				return backupToDir(cmd.Context(), a, &o, which.Request(&o, args, &vzpb.RunBatchRequest{Action: cluster.BatchBackup}), output)
			}
			if err := cluster.ValidateRepository(repo.Repository); err != nil {
				return specflags.Usage(err)
			}
			if err := requirePolicies(cmd.Context(), a, len(repo.Exclude) > 0); err != nil {
				return err
			}
			if single {
				repo.OpKey, repo.Name = o.Key(), name
				return tasks.Run(cmd.Context(), a, &o, vzpb.ClusterClient.BackupToRepository, repo)
			}
			return backupAll(cmd.Context(), a, &o, which.Request(&o, args, &vzpb.RunBatchRequest{Action: cluster.BatchBackup, Backup: repo}))
		},
		ValidArgsFunction: lookup.CompleteContainers(a),
	}
	cmd.Flags().StringVarP(&output, "output", "o", "", "the `FILE` to write; - is stdout")
	which.Register(cmd)
	registerRepository(cmd.Flags(), repo)
	if !a.BacksUpList {
		cmd.AddCommand(backupListCommand(a))
	}
	return o.Task(cmd)
}

func backupAll(ctx context.Context, a *app.Invocation, o *app.Order, r *vzpb.RunBatchRequest) error {
	return follow.Each(ctx, a, o, r, follow.Several{Done: "backed up", Live: true, Show: func(a *app.Invocation, o *app.Order, it cluster.BatchItem, _ []byte) error {
		op, unknown := a.API().Patient().Outcome(ctx, o.Key())
		d, err := lookup.Container(ctx, a, it.CTID)
		if err := cmp.Or(unknown, err); err != nil {
			return err
		}
		if d.Task, err = client.TaskOf(op, d.Container); o.Detach || err != nil && it.State == cluster.JobDone {
			return follow.Done(a, o, d, "backup", "was backed up")
		} else if err != nil {
			return err
		}
		return tasks.Finish(ctx, a, o, d)
	}})
}

// backupToDir is no job: the archives come to this program.
func backupToDir(ctx context.Context, a *app.Invocation, o *app.Order, r *vzpb.RunBatchRequest, dir string) error {
	b, err := batch.Plan(ctx, a.Leader(), r)
	if err != nil {
		return err
	}
	tally := follow.Tally{Several: follow.Several{Done: "backed up"}}
	for _, it := range b.Items {
		tally.Do(a, it, b.KeyOf(it), func(a *app.Invocation) error {
			return backupToFile(ctx, a, it.CTID, filepath.Join(dir, cmp.Or(it.Name, it.CTID)+".tar.zst"))
		})
	}
	return tally.Result(a, o, false)
}

// backupDoc is a backup file in JSON.
type backupDoc struct {
	File  string        `json:"file"`
	CTID  string        `json:"ctid"`
	Bytes uint64        `json:"bytes"`
	Pause time.Duration `json:"pause"`
}

func backupToFile(ctx context.Context, a *app.Invocation, name, file string) error {
	receive := func(to io.Writer) (cluster.Container, error) {
		m := a.NewMeter()
		defer m.Close()
		return a.API().BackupArchive(ctx, name, to, m.Show)
	}
	if file == "-" {
		if a.JSON || app.IsTerminal(a.Out) {
			return cli.Errorf(cli.Usage, "--output - writes the archive to stdout, which must be a pipe or a file and cannot have JSON too")
		}
		_, err := receive(a.Out)
		return err
	}
	if _, err := os.Lstat(file); err == nil {
		return cli.Errorf(cli.Usage, "%s exists already; choose another name", file)
	}
	part, err := os.CreateTemp(filepath.Dir(file), filepath.Base(file)+".*.part")
	if err != nil {
		return cli.Errorf(cli.Usage, "--output: %v", err)
	}
	defer os.Remove(part.Name())
	defer part.Close()
	c, err := receive(part)
	if err != nil {
		return err
	}
	end, err := part.Seek(0, io.SeekCurrent)
	size := uint64(end)
	if err := errors.Join(err, part.Sync(), part.Close()); err != nil {
		return notWritten(err)
	}
	if err := publish(part.Name(), file); err != nil {
		return notWritten(err)
	}
	return a.Result(backupDoc{file, c.CTID, size, c.Task.Pause}, "container %s was backed up to %s (%s%s)", cli.Title(&c), file, cli.HumanSize(size), tasks.PauseText(c.Task))
}

func notWritten(err error) error { return cli.Errorf(cli.Conflict, "no backup was written: %v", err) }

// publish gives a complete file its name, durably, and replaces no other.
func publish(part, file string) error {
	err := os.Link(part, file)
	if err != nil && !errors.Is(err, fs.ErrExist) { // the file system has no hard links
		err = os.Rename(part, file)
	}
	if dir, derr := os.Open(filepath.Dir(file)); err == nil && derr == nil {
		_ = dir.Sync() // not every file system can
		dir.Close()
	}
	return err
}
