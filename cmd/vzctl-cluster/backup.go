package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func (a *app) backupCommand() *cobra.Command {
	var o order
	var output string
	var which selection
	repo := &vzpb.RepositoryRequest{Keep: &vzpb.Retention{}}
	cmd := &cobra.Command{
		Use:   "backup " + selectionUse + " {--output FILE|DIR | --repository NAME}",
		Short: "back a container up, while it runs, to a file or a restic repository",
		Long: `back up a container's files and parameters as of one moment. A running one is copied while it runs, and pauses only for the last changes.
FILE is a .tar.zst that tar can read and 'restore-backup' can restore; it must not exist, and appears only when it is complete.
With --repository the container's node runs restic, which stores only what the repository does not have yet.
Several containers are backed up one after the other. --output is then a directory, which gets a file NAME.tar.zst for each.
` + severalHelp,
		Example: "  vzctl-cluster backup web1 --output web1.tar.zst\n  vzctl-cluster backup web1 --repository offsite --keep-last 10\n  vzctl-cluster backup --tag shop --repository offsite",
		Args:    which.operands,
		RunE: runE(func(cmd *cobra.Command, args []string) error {
			if (output == "") == (repo.Repository == "") {
				return hinted(cmd, "give either --output or --repository")
			}
			name, single := which.one(args)
			if output != "" {
				if flag := firstChanged(cmd, "output", "tag", "node"); flag != "" {
					return hinted(cmd, "--"+flag+" is for --repository")
				}
				if single {
					return a.backupToFile(cmd.Context(), name, output)
				}
				if st, err := os.Stat(output); err != nil || !st.IsDir() {
					return hinted(cmd, "for several containers, --output must be an existing directory")
				}
				return a.each(cmd.Context(), &o, &which, args, several{done: "backed up", atOnce: 1, do: func(a *app, _ *order, c client.ContainerStatus) error {
					return a.backupToFile(cmd.Context(), c.CTID, filepath.Join(output, cmp.Or(c.Name, c.CTID)+".tar.zst"))
				}})
			}
			if err := cluster.ValidateRepository(repo.Repository); err != nil {
				return usage(err)
			}
			if err := a.requirePolicies(cmd.Context(), len(repo.Exclude) > 0); err != nil {
				return err
			}
			backUp := func(a *app, o *order, name string) error {
				repo.OpKey, repo.Name = o.key(), name
				return runTask(cmd.Context(), a, o, vzpb.ClusterClient.BackupToRepository, repo)
			}
			if single {
				return backUp(a, &o, name)
			}
			return a.each(cmd.Context(), &o, &which, args, several{done: "backed up", atOnce: 1,
				do: func(a *app, o *order, c client.ContainerStatus) error { return backUp(a, o, c.CTID) }})
		}),
		ValidArgsFunction: a.completeContainers,
	}
	cmd.Flags().StringVarP(&output, "output", "o", "", "the `FILE` to write; - is stdout")
	a.registerSelection(cmd, &which)
	registerRepository(cmd.Flags(), repo)
	o.registerTask(cmd.Flags())
	if !a.backsUpList {
		cmd.AddCommand(a.backupListCommand())
	}
	return cmd
}

// firstChanged names a flag of the command's own that was given, other than except.
func firstChanged(cmd *cobra.Command, except ...string) (name string) {
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		if f.Changed && !slices.Contains(except, f.Name) && name == "" {
			name = f.Name
		}
	})
	return name
}

// backupDoc is a backup file in JSON.
type backupDoc struct {
	File  string        `json:"file"`
	CTID  string        `json:"ctid"`
	Bytes uint64        `json:"bytes"`
	Pause time.Duration `json:"pause"`
}

func (a *app) backupToFile(ctx context.Context, name, file string) error {
	if file == "-" {
		if a.json || isTerminal(a.out) {
			return cli.Errorf(cli.Usage, "--output - writes the archive to stdout, which must be a pipe or a file and cannot have JSON too")
		}
		_, _, err := a.receiveBackup(ctx, name, a.out)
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
	c, size, err := a.receiveBackup(ctx, name, part)
	if err != nil {
		return err
	}
	if err := errors.Join(part.Sync(), part.Close()); err != nil {
		return notWritten(err)
	}
	if err := publish(part.Name(), file); err != nil {
		return notWritten(err)
	}
	return a.result(backupDoc{file, c.CTID, size, c.Task.Pause}, "container %s was backed up to %s (%s%s)", cli.Title(&c), file, cli.HumanSize(size), pauseText(c.Task))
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

func (a *app) receiveBackup(ctx context.Context, name string, to io.Writer) (c cluster.Container, size uint64, err error) {
	all, err := a.streamTask(ctx, func(ctx context.Context, stub vzpb.ClusterClient) (grpc.ServerStreamingClient[vzpb.TaskStatus], error) {
		return stub.Backup(ctx, &vzpb.TaskRequest{OpKey: newKey(), Name: name})
	}, func(data []byte) error {
		size += uint64(len(data))
		if _, err := to.Write(data); err != nil {
			return notWritten(err)
		}
		return nil
	})
	if err != nil {
		return c, 0, err
	}
	// The leader may have changed before it recorded the task's end. The archive is complete whatever comes of this wait.
	if end, err := a.awaitTask(ctx, &order{wait: a.window(mutateTimeout)}, all[0]); err == nil {
		return end.Container, size, nil
	}
	return all[0].Container, size, nil
}

// connect returns the stub for a call that cannot be repeated, once the masters have a leader.
func (a *app) connect(ctx context.Context) (vzpb.ClusterClient, error) {
	if a.stale {
		return nil, cli.Errorf(cli.Usage, "--stale is for read-only commands; a change needs the leader")
	}
	if _, err := query(ctx, a, vzpb.ClusterClient.Status, &vzpb.StatusRequest{}); err != nil {
		return nil, err
	}
	return a.client.Connect(ctx, a.window(mutateTimeout))
}

// streamTask reads a call's messages to its end, and returns the containers in the last one.
func (a *app) streamTask(ctx context.Context, open func(context.Context, vzpb.ClusterClient) (grpc.ServerStreamingClient[vzpb.TaskStatus], error),
	data func([]byte) error) (all []containerDoc, err error) {
	stub, err := a.connect(ctx)
	if err != nil {
		return nil, err
	}
	call, cancel := context.WithCancel(ctx)
	defer cancel()
	m := a.newMeter()
	defer m.close()
	stream, err := open(call, stub)
	for err == nil {
		var s *vzpb.TaskStatus
		if s, err = stream.Recv(); err != nil {
			break
		}
		m.show(s.GetProgress())
		if err := data(s.GetData()); err != nil {
			return nil, err
		}
		for _, raw := range s.GetContainersJson() {
			all = append(all, containerDoc{})
			if err := decode(raw, &all[len(all)-1].Container); err != nil {
				return nil, err
			}
		}
	}
	if errors.Is(err, io.EOF) && len(all) > 0 {
		return all, nil
	}
	return all, cli.StreamError(ctx, err)
}
