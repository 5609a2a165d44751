package templates

import (
	"context"
	"os"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/internal/frontend/rootfs"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// maxTemplate is the size in bytes up to which nodes take a template.
const maxTemplate = 16 << 30

func templateImportCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	return o.Command(&cobra.Command{
		Use:   "import NAME FILE|DIRECTORY|-",
		Short: "create a template from a root file system",
		Long: `create a template from a root file system: a tar in any usual compression, a zip or squashfs file, a directory, an OCI layout or a docker archive.
The root may be in a folder or an archive inside. - reads standard input. It may hold 16 GiB; temporary files go to TMPDIR or /var/tmp.`,
		Example: "  vzctl-cluster template import debian rootfs.tar.xz\n  docker save debian:13 | vzctl-cluster template import debian -",
		Args:    app.Operands("NAME", "FILE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cluster.ValidateTemplateName(args[0]); err != nil {
				return specflags.Usage(err)
			}
			return templateImport(cmd.Context(), a, &o, args[0], args[1])
		},
	})
}

func templateImport(ctx context.Context, a *app.Invocation, o *app.Order, name, source string) error {
	d, err := storeTemplate(ctx, a, o, name, source, true)
	return a.Report(err, o.Doc(d), "template %s was imported: %s, digest %s", d.Name, cli.HumanSize(d.Size), d.Digest)
}

// storeTemplate makes a template of the root in a file or directory.
func storeTemplate(ctx context.Context, a *app.Invocation, o *app.Order, name, source string, advise bool) (cluster.Template, error) {
	root, err := OpenRoot(ctx, a, source, rootfs.Options{Limit: maxTemplate})
	if err != nil {
		return cluster.Template{}, err
	}
	defer root.Close()
	d, err := uploadRoot(ctx, a, o, name, root)
	switch image := app.OrZero(d.Image); {
	case err != nil || !advise || root.HasInit():
	case len(image.Entrypoint)+len(image.Command) > 0:
		a.Warn("template %s has no /sbin/init; create its containers with --image %[1]s", name)
	default:
		a.Warn("template %s has no /sbin/init; create its containers with --init", name)
	}
	return d, err
}

// OpenRoot finds the root file system in what the user has named.
func OpenRoot(ctx context.Context, a *app.Invocation, source string, o rootfs.Options) (*rootfs.Root, error) {
	root, err := o.Open(ctx, source, a.In)
	if err != nil {
		return nil, interruption(ctx, cli.Errorf(cli.Usage, "%s: %v", source, err))
	}
	a.WarnAll(root.Warnings())
	return root, nil
}

// uploadRoot stores a root as a template.
func uploadRoot(ctx context.Context, a *app.Invocation, o *app.Order, name string, root *rootfs.Root) (d cluster.Template, err error) {
	file, err := root.Template()
	if err != nil {
		return d, cli.Errorf(cli.Usage, "convert the root: %v", err)
	}
	f, err := os.Open(file)
	if err != nil {
		return d, err
	}
	defer f.Close()
	st, err := f.Stat()
	if err != nil {
		return d, err
	}
	bar := a.NewBar("")
	defer bar.Close()
	return a.Leader().ImportImage(o.Keyed(ctx), name, shownFile{f, bar.Transferring(st.Size())}, st.Size(), root.Image())
}

// shownFile shows how far a file has been read.
type shownFile struct {
	file *os.File
	show func(have, moved int64)
}

func (s shownFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := s.file.ReadAt(p, at)
	s.show(at+int64(n), int64(n))
	return n, err
}
