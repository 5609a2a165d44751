package backups

import (
	"context"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/imports"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/internal/frontend/importer"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
)

func RestoreBackupCommand(a *app.Invocation) *cobra.Command {
	var c specflags.Copy
	var as string
	var stored storedFlags
	var grants []string
	cmd := &cobra.Command{
		Use:   "restore-backup FILE | --repository NAME CTID [--at TIME] [--replace | --as CTID|NAME] [parameters]",
		Short: "create a container from a backup, of this cluster or another",
		Long: `create a container from a backup, of this cluster or another; - reads it from stdin. It gets the CTID, name, addresses and parameters that it
had, except those that are given, and is stopped unless --start. Beside the original, give --as and --ipadd.
Its backup schedule comes back too, and for an admin its forwarded ports, unless --as.
If the archive turns out to be truncated or edited, nothing remains of the new container.
Privileges, bind mounts and devices of the node that a backup asks for are refused until --grant names them.

With --repository a node reads the newest backup of CTID, which may be a name.
--replace gives the files to the existing container instead, which keeps its parameters, snapshots and schedule. It runs on until the backup is
unpacked and verified, and then boots. On a terminal you are asked first, unless --yes.`,
		Example: "  vzctl-cluster restore-backup web1.tar.zst --as web2 --ipadd 10.0.0.6/24 --start\n" +
			"  vzctl-cluster restore-backup --repository offsite web1 --at '2026-03-01 12:00' --replace",
		Args: func(cmd *cobra.Command, args []string) error {
			if stored.query.Repository != "" {
				return app.Operands("CTID")(cmd, args)
			}
			return app.Operands("FILE")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			options := importer.Options{Copy: c, As: as, Grants: grants}
			if stored.query.Repository != "" {
				stored.query.Name = args[0]
				return restoreStored(a, cmd, &stored, options)
			}
			if i := slices.IndexFunc(storedFlagNames, cmd.Flags().Changed); i >= 0 {
				return app.Hinted(cmd, "--"+storedFlagNames[i]+" needs the name of a --repository")
			}
			return restoreBackup(cmd.Context(), a, options, args[0])
		},
	}
	cmd.Flags().StringVar(&as, "as", "", "its new `CTID|NAME`")
	importer.RegisterGrant(cmd.Flags(), &grants)
	c.RegisterCopy(cmd.Flags())
	stored.register(cmd.Flags())
	return cmd
}

// setUpCopy gives a container that was just made its name and logins, and starts it if asked to.
func setUpCopy(ctx context.Context, a *app.Invocation, c *specflags.Copy, d lookup.ContainerDoc) (lookup.ContainerDoc, error) {
	m, _ := imports.NewImporter(a, importer.Options{Copy: *c})
	r, err := m.SetUp(ctx, d.ContainerStatus)
	return imports.ImportedDoc(r), err
}

func restoreBackup(ctx context.Context, a *app.Invocation, o importer.Options, file string) error {
	in, err := a.Open(file)
	if err != nil {
		return cli.Errorf(cli.Usage, "%v", err)
	}
	defer in.Close()
	var size uint64
	if fi, err := os.Stat(file); file != "-" && err == nil && fi.Mode().IsRegular() {
		size = uint64(fi.Size())
	}
	m, done := imports.NewImporter(a, o)
	r, err := m.Restore(ctx, file, in, size)
	done()
	return a.Report(err, imports.ImportedDoc(r), "%s", r.Summary)
}
