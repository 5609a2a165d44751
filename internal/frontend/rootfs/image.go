package rootfs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/vzcluster/vzcluster/internal/fstree"
)

// The files that identify a container image.
const (
	ociLayout      = "oci-layout"
	dockerManifest = "manifest.json"
)

// ociFileRE matches the files of an OCI layout. No such name leads out of a directory.
var ociFileRE = regexp.MustCompile(`^(index\.json|blobs/[a-z0-9]+/[a-f0-9]+)$`)

// imageKind returns the file that identifies a container image; empty for anything else.
func (s *survey) imageKind() string {
	switch {
	case s.root.found && s.root.rank <= 1: // the files at the top are the guest's, or beside its root
	case s.top[ociLayout]:
		return ociLayout
	case s.top[dockerManifest]:
		return dockerManifest
	}
	return ""
}

// flatten merges the layers of an image into one tar, and returns that file.
func (r *Root) flatten(kind string) (string, error) {
	open := r.dockerImage
	if kind == ociLayout {
		open = r.ociImage
	}
	image, err := open()
	if err != nil {
		return "", fmt.Errorf("read the container image: %w", err)
	}
	config, err := image.ConfigFile()
	if err != nil {
		return "", damaged(err)
	}
	if !runnable(config.Platform()) {
		return "", fmt.Errorf("it is an image for %s; nodes run linux/amd64", config.Platform())
	}
	layers, err := image.Layers()
	if err != nil {
		return "", damaged(err)
	}
	return r.spoolTar(false, r.merge(layers))
}

func runnable(p *v1.Platform) bool {
	return p == nil || p.OS == "linux" && (p.Architecture == "amd64" || p.Architecture == "386" || p.Architecture == "")
}

// spoolTar writes entries to a temporary file, and returns its name.
func (r *Root) spoolTar(plain bool, walk walker) (string, error) {
	out, in := io.Pipe()
	written := make(chan struct{})
	go func() {
		defer close(written)
		in.CloseWithError(writeTar(in, plain, walk))
	}()
	file, err := r.spool(out)
	out.Close()
	<-written
	return file, err
}

func (r *Root) dockerImage() (v1.Image, error) {
	file, err := r.spoolTar(true, r.walk)
	if err != nil {
		return nil, err
	}
	return tarball.ImageFromPath(file, nil)
}

func (r *Root) ociImage() (v1.Image, error) {
	dir, err := os.MkdirTemp(r.temp, "")
	if err != nil {
		return nil, err
	}
	err = r.walk(func(e *fstree.Entry) error {
		name := shallow(e.Path)
		if !e.IsRegular() || !ociFileRE.MatchString(name) {
			return nil
		}
		file, err := r.spool(e.Content())
		if err != nil {
			return err
		}
		to := filepath.Join(dir, name)
		return errors.Join(os.MkdirAll(filepath.Dir(to), 0o700), os.Rename(file, to))
	})
	if err != nil {
		return nil, err
	}
	index, err := layout.ImageIndexFromPath(dir)
	if err != nil {
		return nil, err
	}
	images := map[v1.Hash]v1.Image{}
	if err := collect(index, images, maxNesting); err != nil {
		return nil, err
	}
	for _, image := range images {
		if len(images) == 1 {
			return image, nil
		}
	}
	return nil, fmt.Errorf("it has %d images for linux/amd64; export exactly one", len(images))
}

// collect adds the images for linux/amd64 of an index and of those in it.
func collect(index v1.ImageIndex, images map[v1.Hash]v1.Image, depth int) error {
	manifest, err := index.IndexManifest()
	if err != nil {
		return err
	}
	for _, d := range manifest.Manifests {
		switch {
		case d.Platform != nil && !d.Platform.Satisfies(v1.Platform{OS: "linux", Architecture: "amd64"}):
		case d.MediaType.IsImage():
			if images[d.Digest], err = index.Image(d.Digest); err != nil {
				return err
			}
		case d.MediaType.IsIndex() && depth > 0:
			inner, err := index.ImageIndex(d.Digest)
			if err == nil {
				err = collect(inner, images, depth-1)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}
