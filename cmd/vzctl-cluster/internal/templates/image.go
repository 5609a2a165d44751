package templates

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/imageserver"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// ImageFlag is --image: an OCI image in a registry, or a template that was made from one.
type ImageFlag struct {
	Source string
	server serverFlags
}

// Register adds the flags.
func (i *ImageFlag) Register(f *pflag.FlagSet, usage string) {
	f.Var(app.Matching("IMAGE", `\S`, &i.Source), "image", usage+": HOST/REPOSITORY:TAG or docker:REPOSITORY:TAG, which is pulled if no template has it, or a template")
	i.server.register(f)
}

// Template returns the image's template, which it pulls if there is none. A dry run pulls nothing, and gets one without a digest.
func (i *ImageFlag) Template(ctx context.Context, a *app.Invocation, o *app.Order) (t cluster.Template, err error) {
	if err := a.API().RequireFormat(ctx, cluster.Format6, "--image"); err != nil {
		return t, err
	}
	have, err := a.API().Templates(ctx)
	if err != nil {
		return t, err
	}
	named := func(name string) int {
		return slices.IndexFunc(have, func(t cluster.Template) bool { return t.Name == name })
	}
	if n := named(i.Source); n >= 0 && have[n].Image == nil {
		return t, cli.Errorf(cli.Conflict, "template %s has no configuration of an OCI image; pull or import it again, or give it as --ostemplate", i.Source)
	} else if n >= 0 {
		return have[n], nil
	}
	source, options, err := imageSource(a, i.Source, i.server)
	if err != nil {
		return t, err
	}
	if !source.IsRegistry() {
		return t, cli.Errorf(cli.Usage, "%s is not in an OCI registry; use 'template pull' and --ostemplate", source)
	}
	image, err := imageserver.Resolve(ctx, source, options)
	if err != nil {
		return t, interruption(ctx, err)
	}
	if n := slices.IndexFunc(have, func(t cluster.Template) bool { return t.Image != nil && t.Image.ID == image.ID.String() }); n >= 0 {
		tell(a, "template %s has this image", have[n].Name)
		return have[n], nil
	}
	if t.Name = image.Name; t.Name == "" || named(t.Name) >= 0 { // as when its tag has moved
		t.Name = strings.TrimPrefix(strings.TrimRight(t.Name[:min(len(t.Name), 50)], ".")+"-"+image.ID.Hex[:12], "-")
	}
	if o.DryRun {
		a.Note("%s would be pulled as template %s, so its files were not checked", source, t.Name)
		return t, nil
	}
	if t, err = pull(ctx, a, &app.Order{Op: o.Key() + ".pull"}, t.Name, source, image, false); err == nil {
		tell(a, "template %s was pulled", t.Name)
	}
	return t, err
}

// WarnOfData names the directories in which an image keeps data, and for which a container has no volume.
func WarnOfData(a *app.Invocation, t cluster.Template, spec cluster.Spec) {
	for _, dir := range app.OrZero(t.Image).Volumes {
		if !spec.Mounts(dir) {
			a.Warn("the image keeps data in %q, which is on no volume, so a rebuild would not keep them; see --volume", dir)
		}
	}
}

// WarnOfHiding names the directories in which an application's image keeps data, and which a change has covered with a mount.
func WarnOfHiding(ctx context.Context, a *app.Invocation, before, after cluster.Spec) {
	have, _ := a.API().Templates(ctx) // the change is made, and this is only a remark
	i := slices.IndexFunc(have, func(t cluster.Template) bool { return t.Name == before.Template })
	if i < 0 {
		return
	}
	for _, dir := range app.OrZero(have[i].Image).Volumes {
		if after.Mounts(dir) && !before.Mounts(dir) {
			a.Warn("the mount hides what the root has in %q, where the image keeps data; if you need those files, mount it elsewhere and move them to it", dir)
		}
	}
}
