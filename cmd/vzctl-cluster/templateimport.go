package main

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/rootfs"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// importChunk is the size of one message of data.
const importChunk = 256 << 10

// maxTemplate is the size in bytes up to which nodes take a template.
const maxTemplate = 16 << 30

func (a *app) templateImportCommand() *cobra.Command {
	var o order
	cmd := &cobra.Command{
		Use:   "import NAME FILE|DIRECTORY|-",
		Short: "create a template from a root file system",
		Long: `create a template from a root file system: a tar in any usual compression, a zip or squashfs file, a directory, an OCI layout or a docker archive.
The root may be in a folder or an archive inside. - reads standard input. It may hold 16 GiB; temporary files go to TMPDIR or /var/tmp.`,
		Example: "  vzctl-cluster template import debian rootfs.tar.xz\n  docker save debian:13 | vzctl-cluster template import debian -",
		Args:    operands("NAME", "FILE"),
		RunE: runE(func(cmd *cobra.Command, args []string) error {
			if err := cluster.ValidateTemplateName(args[0]); err != nil {
				return usage(err)
			}
			return a.templateImport(cmd.Context(), &o, args[0], args[1])
		}),
	}
	o.register(cmd.Flags())
	return cmd
}

func (a *app) templateImport(ctx context.Context, o *order, name, source string) error {
	d, err := a.storeTemplate(ctx, o, name, source)
	if err != nil {
		return err
	}
	return a.result(d, "template %s was imported: %s, digest %s", d.Name, cli.HumanSize(d.Size), d.Digest)
}

// storeTemplate makes a template of the root in a file or directory.
func (a *app) storeTemplate(ctx context.Context, o *order, name, source string) (templateDoc, error) {
	root, err := a.openRoot(ctx, source, maxTemplate)
	if err != nil {
		return templateDoc{}, err
	}
	defer root.Close()
	d, err := a.uploadRoot(ctx, o, name, root)
	if err == nil && !root.HasInit() {
		a.warn("template %s has no /sbin/init; create its containers with --init", name)
	}
	return d, err
}

// openRoot finds the root file system in what the user has named.
func (a *app) openRoot(ctx context.Context, source string, limit int64) (*rootfs.Root, error) {
	root, err := rootfs.Open(ctx, source, a.in, limit)
	if ctx.Err() != nil && err != nil {
		return nil, cli.Errorf(cli.Interrupted, "interrupted; nothing was changed")
	}
	if err != nil {
		return nil, cli.Errorf(cli.Usage, "%s: %v", source, err)
	}
	for _, warning := range root.Warnings() {
		a.warn("%s", warning)
	}
	return root, nil
}

// uploadRoot stores a root as a template.
func (a *app) uploadRoot(ctx context.Context, o *order, name string, root *rootfs.Root) (d templateDoc, err error) {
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
	c, err := a.cluster()
	if err != nil {
		return d, err
	}
	var resp *vzpb.TemplateResponse
	err = c.Upload(ctx, a.window(mutateTimeout), o.key(), func(ctx context.Context, stub vzpb.ClusterClient, opts ...grpc.CallOption) (err error) {
		resp, err = a.upload(ctx, stub, opts, &vzpb.ImportTemplateRequest_Header{OpKey: o.key(), Name: name, Size: uint64(st.Size())}, f)
		return err
	})
	if err != nil {
		return d, err
	}
	d.Op = o.key()
	return d, decode(resp.GetJson(), &d.Template)
}

// upload sends the whole file to one master.
func (a *app) upload(ctx context.Context, stub vzpb.ClusterClient, opts []grpc.CallOption, h *vzpb.ImportTemplateRequest_Header, f *os.File) (*vzpb.TemplateResponse, error) {
	ctx, cancel := context.WithCancel(ctx) // ends the stream if the file can't be read to its end
	defer cancel()
	st, err := stub.ImportTemplate(ctx, opts...)
	if err != nil {
		return nil, err
	}
	err = st.Send(&vzpb.ImportTemplateRequest{Part: &vzpb.ImportTemplateRequest_Header_{Header: h}})
	r, bar, sent := io.NewSectionReader(f, 0, int64(h.Size)), a.transferBar(int64(h.Size)), int64(0)
	buf := make([]byte, importChunk)
	for err == nil {
		var n int
		n, err = io.ReadFull(r, buf)
		if n > 0 {
			if e := st.Send(&vzpb.ImportTemplateRequest{Part: &vzpb.ImportTemplateRequest_Data{Data: buf[:n]}}); e != nil {
				err = e
			}
			sent += int64(n)
			bar.update(sent, int64(n))
		}
	}
	bar.close()
	if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, cli.Errorf(cli.Internal, "read template: %v", err)
	}
	return st.CloseAndRecv() // also when the master ended the stream early: then it says why
}
