package templates

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/imageserver"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// stallTimeout is how long an image server may send nothing, unless --timeout says otherwise.
const stallTimeout = 30 * time.Second

// progressEvery is the time between two lines of progress where there is no terminal.
const progressEvery = 5 * time.Second

// serverFlags are those of the commands that ask an image server.
type serverFlags struct{ plainHTTP bool }

func (s *serverFlags) register(f *pflag.FlagSet) {
	f.BoolVar(&s.plainHTTP, "plain-http", false, "allow a registry, or a redirection, without TLS; on loopback that is always allowed")
}

// imageSource reads an operand that names an image server.
func imageSource(a *app.Invocation, text string, f serverFlags) (imageserver.Source, imageserver.Options, error) {
	options := imageserver.Options{PlainHTTP: f.plainHTTP, Stall: a.Window(stallTimeout), Limit: maxTemplate}
	remotes, err := imageserver.ParseRemotes(a.Env("VZ_REMOTES"))
	if err != nil {
		return imageserver.Source{}, options, cli.Errorf(cli.Usage, "VZ_REMOTES: %v", err)
	}
	source, err := imageserver.Parse(text, remotes)
	return source, options, err
}

// pulledDoc is a template, and where it has come from.
type pulledDoc struct {
	cluster.Template
	Source       string `json:"source"`
	Version      string `json:"version,omitempty"`
	SourceDigest string `json:"source_digest"`
	Changed      bool   `json:"changed"` // false: the cluster had this template already
}

func templatePullCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var f serverFlags
	cmd := &cobra.Command{
		Use:   "pull SOURCE [NAME]",
		Short: "download an image from a simplestreams server or an OCI registry, and create a template from it",
		Long: `download the newest image for amd64 from a simplestreams server or an OCI registry, verify its checksum, and create a template from it.
SOURCE is REMOTE:IMAGE, URL#ALIAS or HOST/REPOSITORY:TAG. The remotes are images, ubuntu, ubuntu-daily, ubuntu-minimal and docker, and those of
VZ_REMOTES (NAME=URL,...). NAME is derived from the image's by default. After an interruption the same command resumes. --timeout also says how long
the server may send next to nothing (default 30s).`,
		Example: "  vzctl-cluster template pull images:debian/13\n  vzctl-cluster template pull https://images.example.org#alpine/3.22 alpine\n" +
			"  vzctl-cluster template pull registry.example.org/base/debian:13",
		RunE: func(cmd *cobra.Command, args []string) error {
			source, options, err := imageSource(a, args[0], f)
			if err != nil {
				return err
			}
			name := ""
			if len(args) == 2 {
				name = args[1]
				if err := cluster.ValidateTemplateName(name); err != nil {
					return specflags.Usage(err)
				}
			}
			return templatePull(cmd.Context(), a, &o, name, source, options)
		},
	}
	f.register(cmd.Flags())
	return o.Command(cmd)
}

func templatePull(ctx context.Context, a *app.Invocation, o *app.Order, name string, source imageserver.Source, options imageserver.Options) error {
	have, err := a.API().Templates(ctx) // without a cluster, fail before the download
	if err != nil {
		return err
	}
	image, err := imageserver.Resolve(ctx, source, options)
	if err != nil {
		return interruption(ctx, err)
	}
	if name = cmp.Or(name, image.Name); name == "" {
		return cli.Errorf(cli.Usage, "no template name can be derived from %s; give one after it", source)
	}
	exists := slices.ContainsFunc(have, func(t cluster.Template) bool { return t.Name == name })
	if exists {
		tell(a, "template %s exists; it will be compared, not replaced", name)
	}
	d := pulledDoc{Source: source.String(), Version: image.Version, SourceDigest: image.Digest.String(), Changed: !exists}
	switch d.Template, err = pull(ctx, a, o, name, source, image, true); {
	case err != nil:
		return err
	case exists:
		return a.Result(o.Doc(d), "template %s is up to date", d.Name)
	}
	return a.Result(o.Doc(d), "template %s was pulled: %s, digest %s", d.Name, cli.HumanSize(d.Size), d.Digest)
}

// pull downloads an image, and stores it as a template. With advise it says how one without an init is used.
func pull(ctx context.Context, a *app.Invocation, o *app.Order, name string, source imageserver.Source, image *imageserver.Image, advise bool) (t cluster.Template, err error) {
	cache, err := downloadCache(a)
	if err != nil {
		return t, err
	}
	dir, err := image.OpenDir(ctx, cache, func() { tell(a, "waiting for another pull of this image") })
	if err != nil {
		return t, interruption(ctx, err)
	}
	root, err := download(ctx, a, source, image, dir)
	if err == nil {
		t, err = storeTemplate(ctx, a, o, name, root, advise)
	}
	if kept := image.Have(dir); err != nil && kept > 0 {
		dir.Close()
		e := *cli.AsError(err)
		e.Message += fmt.Sprintf("; the next pull resumes with the %s in %s", cli.HumanSize(uint64(kept)), cache)
		return t, &e
	}
	dir.Remove()
	return t, err
}

// download fetches the image and shows its progress.
func download(ctx context.Context, a *app.Invocation, source imageserver.Source, image *imageserver.Image, dir *imageserver.Dir) (string, error) {
	size, resumed := cli.HumanSize(uint64(image.Size())), ""
	if n := image.Have(dir); n > 0 {
		resumed = ", resuming at " + cli.HumanSize(uint64(n))
	}
	tell(a, "downloading %s (%.80s): %s%s", source, cmp.Or(image.Version, image.Digest.String()), size, resumed)
	bar := a.NewBar("")
	defer bar.Close()
	show, told := bar.Transferring(image.Size()), a.Now()
	root, err := image.Download(ctx, dir, func(have, arrived int64) {
		if show(have, arrived); !bar.Drawn() && a.Now().Sub(told) >= progressEvery {
			told = a.Now()
			tell(a, "downloaded %s of %s", cli.HumanSize(uint64(have)), size)
		}
	})
	return root, interruption(ctx, err)
}

// tell prints a line of progress.
func tell(a *app.Invocation, format string, args ...any) {
	if !a.Quiet {
		a.Note(format, args...)
	}
}

// interruption replaces an error that Ctrl-C has caused.
func interruption(ctx context.Context, err error) error {
	if err != nil && ctx.Err() != nil {
		return cli.Errorf(cli.Interrupted, "interrupted; nothing was changed")
	}
	return err
}

// downloadCache is the directory of unfinished downloads.
func downloadCache(a *app.Invocation) (string, error) {
	dir := a.Env("XDG_CACHE_HOME")
	if home := a.Env("HOME"); dir == "" && home != "" {
		dir = filepath.Join(home, ".cache")
	}
	if dir == "" {
		return "", cli.Errorf(cli.Usage, "there is no place for the download; set HOME or XDG_CACHE_HOME")
	}
	return filepath.Join(dir, "vzcluster", "downloads"), nil
}
