package rootfs

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/vzcluster/vzcluster/internal/fstree"
	"github.com/vzcluster/vzcluster/pkg/cluster"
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
	case s.top[ociLayout] > 0:
		return ociLayout
	case s.top[dockerManifest] > 0:
		return dockerManifest
	}
	return ""
}

// flatten merges the layers of an image into one tar, and returns that file.
func (r *reader) flatten(kind string) (string, error) {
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
	if len(layers) > maxLayers {
		return "", fmt.Errorf("it has %d layers, and the limit is %d", len(layers), maxLayers)
	}
	id, err := image.ConfigName()
	if err != nil {
		return "", damaged(err)
	}
	c := config.Config
	r.Image = &cluster.Image{ID: id.String(), Entrypoint: c.Entrypoint, Command: c.Cmd, Env: c.Env, User: c.User, WorkDir: c.WorkingDir,
		StopSignal: c.StopSignal, Volumes: slices.Sorted(maps.Keys(c.Volumes))}
	ids := config.RootFS.DiffIDs
	if len(ids) != len(layers) {
		ids, r.Image.ID = nil, ""
	}
	if r.Image.Validate() != nil {
		r.Image = nil
		r.warn("the image's entrypoint and variables are left out: they have more than %d KiB", cluster.MaxImageConfig>>10)
	}
	return r.spoolTar(false, merge(layers, ids))
}

func runnable(p *v1.Platform) bool {
	return p == nil || p.OS == "linux" && (p.Architecture == "amd64" || p.Architecture == "386" || p.Architecture == "")
}

// spoolTar writes entries to a temporary file, and returns its name.
func (r *reader) spoolTar(plain bool, walk walker) (string, error) {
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

func (r *reader) dockerImage() (v1.Image, error) {
	if err := checkDocument(dockerManifest, r.survey.top[dockerManifest]); err != nil {
		return nil, err
	}
	file, err := r.spoolTar(true, r.walk)
	if err != nil {
		return nil, err
	}
	return tarball.ImageFromPath(file, nil)
}

func (r *reader) ociImage() (v1.Image, error) {
	dir, err := os.MkdirTemp(r.TempDir, "")
	if err != nil {
		return nil, err
	}
	err = r.walk(func(e *fstree.Entry) error {
		name := shallow(e.Path)
		if !e.IsRegular() || !ociFileRE.MatchString(name) {
			return nil
		}
		if err := checkDocument(name, e.Size); err != nil && name == "index.json" {
			return err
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
	c := collector{dir: dir, images: map[v1.Hash]v1.Image{}}
	if err := c.collect(index); err != nil {
		return nil, err
	}
	for _, image := range c.images {
		if len(c.images) == 1 {
			m, err := image.Manifest()
			if err != nil {
				return nil, err
			}
			return image, c.check(m.Config)
		}
	}
	return nil, fmt.Errorf("it has %d images for linux/amd64; export exactly one", len(c.images))
}

// collector finds the images for linux/amd64 in an OCI layout.
type collector struct {
	dir    string
	images map[v1.Hash]v1.Image
	listed int // an index that is listed twice counts twice
}

// check refuses a blob that is too large to be read as a document.
func (c *collector) check(d v1.Descriptor) error {
	name := path.Join("blobs", d.Digest.Algorithm, d.Digest.Hex)
	st, err := os.Stat(filepath.Join(c.dir, name))
	if err != nil {
		return fmt.Errorf("it lacks %s", name)
	}
	return checkDocument(name, st.Size())
}

// collect adds the images of an index and of those in it.
func (c *collector) collect(index v1.ImageIndex) error {
	manifest, err := index.IndexManifest()
	if err != nil {
		return err
	}
	if c.listed += len(manifest.Manifests); c.listed > maxManifests {
		return fmt.Errorf("its indexes list more than %d manifests; export exactly one image", maxManifests)
	}
	for _, d := range manifest.Manifests {
		if d.Platform != nil && !d.Platform.Satisfies(v1.Platform{OS: "linux", Architecture: "amd64"}) || !d.MediaType.IsImage() && !d.MediaType.IsIndex() {
			continue
		}
		var inner v1.ImageIndex
		switch err = c.check(d); {
		case err != nil:
		case d.MediaType.IsImage():
			c.images[d.Digest], err = index.Image(d.Digest)
		default:
			if inner, err = index.ImageIndex(d.Digest); err == nil {
				err = c.collect(inner)
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}
