// Package state has the commands that save, restore and move the masters' store.
package state

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/store"
	"github.com/vzcluster/vzcluster/pkg/store/raftlog"
	"github.com/vzcluster/vzcluster/pkg/store/snapfile"
)

// snapshotDoc is a snapshot file in JSON.
type snapshotDoc struct {
	File string `json:"file"`
	snapfile.Header
	Records map[string]int `json:"records"` // by kind
	DataDir string         `json:"data_dir,omitempty"`
}

func storeSnapshotCommand(a *app.Invocation) *cobra.Command {
	return app.Parent("snapshot", "the cluster's state in a file",
		snapshotSaveCommand(a), snapshotInspectCommand(a), snapshotRestoreCommand(a))
}

func snapshotSaveCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "save FILE",
		Short: "save everything that the masters have stored",
		Long: "save everything that the masters have stored, as of one moment, into FILE, which must not exist. The cluster keeps running meanwhile.\n" +
			"The file is complete and was read back when the command succeeds. It holds no container's files.",
		RunE: func(cmd *cobra.Command, args []string) error { return snapshotSave(cmd.Context(), a, args[0]) },
	}
}

func snapshotSave(ctx context.Context, a *app.Invocation, file string) error {
	if _, err := os.Lstat(file); !errors.Is(err, fs.ErrNotExist) {
		return cli.Errorf(cli.Usage, "%s exists already; choose another name", file)
	}
	part := file + ".part"
	defer os.Remove(part)
	data, err := a.API().StoreSnapshot(ctx)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(part, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err == nil {
		_, err = f.Write(data)
		err = errors.Join(err, f.Sync(), f.Close())
	}
	if err != nil {
		return cli.Errorf(cli.Usage, "%v", err)
	}
	doc, _, err := readSnapshot(part)
	if err != nil {
		return err
	}
	if err := os.Rename(part, file); err != nil {
		return cli.Errorf(cli.Usage, "%v", err)
	}
	doc.File = file
	return a.Result(doc, "%s: revision %d, %d keys (%s)", file, doc.Rev, doc.Keys, app.Counts(doc.Records))
}

// readSnapshot reads and checks a file.
func readSnapshot(file string) (snapshotDoc, map[string]store.KV, error) {
	doc := snapshotDoc{File: file}
	f, err := os.Open(file)
	if err != nil {
		return doc, nil, cli.Errorf(cli.Usage, "%v", err)
	}
	defer f.Close()
	h, data, err := snapfile.Read(f)
	if err != nil {
		return doc, nil, cli.Errorf(cli.Usage, "%s: %v", file, err)
	}
	doc.Header, doc.Records = h, snapfile.Count(data)
	return doc, data, nil
}

func snapshotInspectCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "inspect FILE",
		Short: "verify a snapshot and summarize its content",
		RunE: func(_ *cobra.Command, args []string) error {
			doc, _, err := readSnapshot(args[0])
			if err != nil {
				return err
			}
			rows := app.Rows{{"file", doc.File}, {"cluster", doc.ClusterID}, {"taken", app.Stamp(doc.Taken)}, {"by master", doc.Master},
				{"revision", fmt.Sprint(doc.Rev)}, {"term", fmt.Sprint(doc.Term)}, {"format", fmt.Sprint(doc.Format)}, {"checksum", "right"}}
			for _, kind := range slices.Sorted(maps.Keys(doc.Records)) {
				rows.Add(kind, fmt.Sprint(doc.Records[kind]))
			}
			return a.Details(doc, rows)
		},
	}
}

func snapshotRestoreCommand(a *app.Invocation) *cobra.Command {
	var dir, id, raftAddr string
	cmd := &cobra.Command{
		Use:   "restore FILE --data-dir DIR --id ID --raft-advertise HOST:PORT",
		Short: "create the data directory of a new cluster from a snapshot",
		Long: `create the data directory of a new cluster from a snapshot. No master of the old cluster may run any more: stop them all, and put their
data directories out of the way. Then restore on the host of the master ID, start it normally, and the others with empty directories.
For etcd, restore into a directory here and 'store migrate' it.

What was changed since the snapshot was taken is lost. Containers keep running, and nothing is started twice: every epoch is raised above all
that may have been issued, and no container is changed until the nodes have reported where it really is ('list' shows REASON until then).
Templates, cordons and most parameters are those of the snapshot: a node's record decides a container's storage, volumes, replica, HA and
security groups. A container that was created since is left alone and shown by 'node show'.`,
		Example: "  vzctl-cluster store snapshot restore /root/cluster.snap --data-dir /var/lib/vzmaster --id m1 --raft-advertise 10.0.0.11:7701",
		RunE: func(_ *cobra.Command, args []string) error {
			if dir == "" || raftAddr == "" {
				return cli.Errorf(cli.Usage, "--data-dir and --raft-advertise are needed; see 'vzctl-cluster store snapshot restore --help'")
			}
			if err := cluster.ValidateNodeName(id); err != nil {
				return cli.Errorf(cli.Usage, "--id: %v", err)
			}
			return snapshotRestore(a, args[0], dir, id, raftAddr)
		},
	}
	f := cmd.Flags()
	f.StringVar(&dir, "data-dir", "", "the `DIR` to create; missing or empty")
	f.StringVar(&id, "id", "", "name of the master that it is for, `ID`")
	f.StringVar(&raftAddr, "raft-advertise", "", "that master's raft as the other masters reach it, `HOST:PORT`")
	return cmd
}

func snapshotRestore(a *app.Invocation, file, dir, id, raftAddr string) error {
	doc, data, err := readSnapshot(file)
	if err != nil {
		return err
	}
	data, err = snapfile.Reborn(data, doc.Term)
	if err != nil {
		return cli.Errorf(cli.Usage, "%s: %v", file, err)
	}
	quiet := slog.New(slog.NewTextHandler(a.Err, &slog.HandlerOptions{Level: slog.LevelError}))
	if err := raftlog.Seed(dir, id, raftAddr, doc.Rev, data, quiet); err != nil {
		return cli.Errorf(cli.Conflict, "%v", err)
	}
	if doc.DataDir, err = filepath.Abs(dir); err != nil {
		return err
	}
	return a.Result(doc, "%s holds the state of %s (%s); start master %s on it, then the others with empty directories",
		dir, app.Stamp(doc.Taken), app.Counts(doc.Records), id)
}

// Command is the group for the masters' state as a whole.
func Command(a *app.Invocation) *cobra.Command {
	return app.Parent("store", "the cluster's state as a whole: save, restore and move it",
		storeMigrateCommand(a), storeSnapshotCommand(a))
}
