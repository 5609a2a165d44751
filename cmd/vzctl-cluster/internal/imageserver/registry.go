package imageserver

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/vzcluster/vzcluster/pkg/cli"
)

// Limits of a registry.
const (
	maxManifest = 4 << 20 // bytes; also of a configuration, and of a page of a list
	maxIndexes  = 4       // inside each other
	maxListed   = 1000    // manifests of an index, or layers of an image
	maxPages    = 200     // of a list
	pageSize    = "1000"
)

// dockerZstdLayer is in no specification, but BuildKit writes it.
const dockerZstdLayer = "application/vnd.docker.image.rootfs.diff.tar.zstd"

var acceptManifests = http.Header{"Accept": {strings.Join([]string{
	string(types.OCIImageIndex), string(types.OCIManifestSchema1), string(types.DockerManifestList), string(types.DockerManifestSchema2)}, ",")}}

// registry is an OCI registry.
type registry struct {
	Source
	*client
	base url.URL // of the repository, or of all
}

// address returns the registry, and the path that its remote puts before each repository.
func (r *registry) address() (reg name.Registry, shared string, err error) {
	var options []name.Option
	if r.guard.plain || r.guard.loopback {
		options = append(options, name.Insecure)
	}
	host, shared, _ := strings.Cut(r.registry+"/", "/")
	if reg, err = name.NewRegistry(host, options...); err != nil {
		return reg, "", cli.Errorf(cli.Usage, "%v", err)
	}
	return reg, shared, nil
}

// login makes the client send the credentials that Docker or podman has for the target, or the tokens that it gets for them.
func (r *registry) login(ctx context.Context, reg name.Registry, target authn.Resource, scope string) error {
	auth, err := authn.Resolve(ctx, authn.DefaultKeychain, target)
	if err != nil {
		return cli.Errorf(cli.Usage, "read Docker's credentials: %.300v; correct its config.json, or name another directory in DOCKER_CONFIG", err)
	}
	r.base = url.URL{Scheme: "https", Host: reg.RegistryStr(), Path: "/v2"} // the transport changes to HTTP where that is allowed and needed
	return r.retry(ctx, func() (bool, error) {
		ctx, cancel := context.WithTimeout(ctx, 4*r.guard.stall) // the library reads the first answer to its end, however long it is
		defer cancel()
		t, err := transport.NewWithContext(ctx, reg, auth, r.guard, []string{scope})
		r.http.Transport = t
		return false, err
	})
}

// openRepository logs in to the source's repository, and returns the tag or digest.
func (r *registry) openRepository(ctx context.Context) (id string, err error) {
	reg, shared, err := r.address()
	if err != nil {
		return "", err
	}
	ref, err := name.ParseReference("localhost:1/" + shared + r.image) // the parser would guess where a host's name ends
	if err != nil || r.image == "" || !fs.ValidPath(ref.Context().RepositoryStr()) || !fs.ValidPath(ref.Identifier()) {
		return "", cli.Errorf(cli.Usage, "an image in a registry is REPOSITORY, REPOSITORY:TAG or REPOSITORY@sha256:DIGEST, with the repository in lower case")
	}
	repo := reg.Repo(ref.Context().RepositoryStr())
	err = r.login(ctx, reg, repo, repo.Scope(transport.PullScope))
	r.base.Path += "/" + repo.RepositoryStr()
	return ref.Identifier(), err
}

func (r *registry) resolve(ctx context.Context) (*Image, error) {
	id, err := r.openRepository(ctx)
	if err != nil {
		return nil, err
	}
	m, err := r.imageManifest(ctx, id)
	if err != nil {
		return nil, err
	}
	config, err := r.config(ctx, m)
	if err != nil {
		return nil, err
	}
	image := &Image{Digest: m.digest, ID: m.Config.Digest, client: r.client, arrange: func(dir string) (string, error) { return dir, writeLayout(dir, m, config) }}
	seen := map[v1.Hash]bool{}
	for _, l := range m.Layers {
		switch {
		case !l.MediaType.IsLayer() && l.MediaType != dockerZstdLayer || !l.MediaType.IsDistributable():
			return nil, cli.Errorf(cli.Conflict, "it has a layer of the type %.100s; only tar layers that the registry itself holds are read", l.MediaType)
		case l.Size <= 0 || l.Digest.Hex == "":
			return nil, malformed("a layer has no size or no digest")
		case !seen[l.Digest]:
			seen[l.Digest] = true
			image.blobs = append(image.blobs, blob{r.base.JoinPath("blobs", l.Digest.String()), l.Size, l.Digest})
		}
	}
	suffix := id
	if _, hex, isDigest := strings.Cut(suffix, ":"); isDigest {
		suffix = hex[:12]
	} else if image.Version = suffix; suffix == name.DefaultTag {
		suffix = ""
	}
	image.Name = templateName(path.Base(r.base.Path), suffix)
	return image, nil
}

// manifest is that of an image, or an index.
type manifest struct {
	SchemaVersion int
	Manifests     []v1.Descriptor
	Config        v1.Descriptor
	Layers        []v1.Descriptor

	raw    []byte
	digest v1.Hash
}

// verified reads a document of the repository. If id is a digest, it must be the document's.
func (r *registry) verified(ctx context.Context, kind, id string, header http.Header) ([]byte, v1.Hash, error) {
	u := r.base.JoinPath(kind, id)
	data, _, err := r.document(ctx, u, header, maxManifest)
	if err != nil {
		return nil, v1.Hash{}, err
	}
	algorithm, _, isDigest := strings.Cut(id, ":")
	if !isDigest {
		algorithm = "sha256"
	}
	got, err := checksum(algorithm, bytes.NewReader(data))
	if isDigest && (err != nil || got.String() != id) {
		err = mismatch(blob{url: u}, "the checksum %s, not %s", got, id)
	}
	return data, got, err
}

// imageManifest follows indexes to the image for linux/amd64.
func (r *registry) imageManifest(ctx context.Context, id string) (*manifest, error) {
	for range maxIndexes + 1 {
		raw, digest, err := r.verified(ctx, "manifests", id, acceptManifests)
		if err != nil {
			return nil, err
		}
		var counted struct{ Manifests, Layers []struct{} }
		if _ = json.Unmarshal(raw, &counted); max(len(counted.Manifests), len(counted.Layers)) > maxListed { // its error comes again below
			return nil, malformed("the manifest lists more than %d manifests or layers", maxListed)
		}
		m := &manifest{raw: raw, digest: digest}
		switch err := json.Unmarshal(raw, m); {
		case err != nil:
			return nil, malformed("the manifest cannot be read (%.200v)", err)
		case m.SchemaVersion != 2:
			return nil, cli.Errorf(cli.Conflict, "its manifest has the schema %d, not 2; push the image again with a current tool", m.SchemaVersion)
		case len(m.Manifests) == 0:
			return m, nil
		}
		if id, err = m.forAMD64(); err != nil {
			return nil, err
		}
	}
	return nil, malformed("more than %d indexes are inside each other", maxIndexes)
}

// forAMD64 returns the digest of an index's entry for the lowest level of amd64, or else of one that names no platform.
func (m *manifest) forAMD64() (string, error) {
	var fitting []v1.Descriptor
	var others []string
	for _, d := range m.Manifests {
		switch p := d.Platform; {
		case p == nil || p.OS == "linux" && isAMD64(p.Architecture):
			fitting = append(fitting, d)
		case p.OS != "unknown": // an attestation
			others = append(others, p.String())
		}
	}
	if len(fitting) == 0 {
		return "", otherPlatforms(others)
	}
	rank := func(d v1.Descriptor) string {
		if d.Platform == nil {
			return "~"
		}
		return d.Platform.Variant
	}
	best := slices.MinFunc(fitting, func(a, b v1.Descriptor) int { return strings.Compare(rank(a), rank(b)) })
	if best.Digest.Hex == "" {
		return "", malformed("an entry of the index has no digest")
	}
	return best.Digest.String(), nil
}

// config returns the configuration of an image that nodes can run.
func (r *registry) config(ctx context.Context, m *manifest) ([]byte, error) {
	if !m.Config.MediaType.IsConfig() || m.Config.Digest.Hex == "" || len(m.Layers) == 0 {
		return nil, cli.Errorf(cli.Conflict, "it is no container image: its configuration has the type %.100q, and it has %d layers", m.Config.MediaType, len(m.Layers))
	}
	data, _, err := r.verified(ctx, "blobs", m.Config.Digest.String(), nil)
	if err != nil {
		return nil, err
	}
	config, err := v1.ParseConfigFile(bytes.NewReader(data))
	if err != nil {
		return nil, malformed("the image's configuration cannot be read (%.200v)", err)
	}
	if p := config.Platform(); p != nil && (p.OS != "linux" || p.Architecture != "" && !isAMD64(p.Architecture)) {
		return nil, otherPlatforms([]string{p.String()})
	}
	return data, nil
}

// writeLayout makes an OCI layout of a directory that has the layers.
func writeLayout(dir string, m *manifest, config []byte) error {
	p, err := layout.Write(dir, empty.Index)
	if err != nil {
		return err
	}
	for digest, data := range map[v1.Hash][]byte{m.digest: m.raw, m.Config.Digest: config} {
		file := blobPath(dir, digest)
		if err := errors.Join(os.MkdirAll(path.Dir(file), 0o700), os.WriteFile(file, data, 0o600)); err != nil {
			return err
		}
	}
	return p.AppendDescriptor(v1.Descriptor{MediaType: types.OCIManifestSchema1, Digest: m.digest, Size: int64(len(m.raw))})
}

// list returns a repository's tags, or without one the repositories.
func (r *registry) list(ctx context.Context) (entries []Entry, words []string, err error) {
	if r.image == "" {
		return r.catalog(ctx)
	}
	repo, tag, _ := strings.Cut(r.image, ":")
	r.image = repo
	if _, err := r.openRepository(ctx); err != nil {
		return nil, nil, err
	}
	tags, err := r.pages(ctx, "tags/list")
	for _, t := range tags {
		entries = append(entries, Entry{Source: r.prefix + repo + ":" + t})
	}
	return entries, []string{":" + tag}, err
}

func (r *registry) catalog(ctx context.Context) (entries []Entry, words []string, err error) {
	reg, shared, err := r.address()
	if err == nil {
		err = r.login(ctx, reg, reg, reg.Scope(transport.PullScope))
	}
	var repos []string
	if err == nil {
		repos, err = r.pages(ctx, "_catalog")
	}
	if errors.As(err, new(*transport.Error)) {
		e := cli.AsError(explain("list of repositories", err))
		return nil, nil, cli.Errorf(e.Code, "%s; many registries list only the tags of a repository that you name", e.Message)
	}
	for _, repo := range repos {
		if repo, ok := strings.CutPrefix(repo, shared); ok {
			entries = append(entries, Entry{Source: r.prefix + repo})
		}
	}
	return entries, nil, err
}

var nextPageRE = regexp.MustCompile(`<([^>]+)>[^,]*rel="?next`)

// pages reads a list of tags or repositories.
func (r *registry) pages(ctx context.Context, list string) (names []string, err error) {
	u := r.base.JoinPath(list)
	u.RawQuery = "n=" + pageSize
	var kept budget
	for range maxPages {
		data, header, err := r.document(ctx, u, nil, maxManifest)
		if err != nil {
			return nil, err
		}
		var page struct{ Tags, Repositories []string }
		if err := json.Unmarshal(data, &page); err != nil {
			return nil, malformed("the list cannot be read (%.200v)", err)
		}
		for _, name := range append(page.Tags, page.Repositories...) {
			if err := kept.keep(name); err != nil {
				return nil, err
			}
			names = append(names, name)
		}
		link := nextPageRE.FindStringSubmatch(header.Get("Link"))
		if link == nil {
			return names, nil
		}
		next, err := url.Parse(link[1])
		if err != nil {
			return nil, malformed("the link to the list's next page cannot be read")
		}
		u.RawQuery = next.RawQuery // never another host or path
	}
	return nil, malformed("the list has more than %d pages", maxPages)
}
