package pull

import (
	"archive/tar"
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/vzcluster/vzcluster/e2e/harness"
)

// publisher is a user who has logged in to a registry, and pushes images to it.
type publisher struct {
	*shell
	host string
}

func newPublisher(t *testing.T, c *harness.Cluster) publisher {
	f := startRegistry(t, false)
	p := publisher{newShell(t, c, f, ""), f.Listener.Addr().String()}
	p.login(p.host)
	return p
}

// in returns the same user for a subtest.
func (p publisher) in(t *testing.T) publisher {
	p.shell = new(*p.shell)
	p.T = t
	return p
}

// login gives the user Docker's credentials for a registry.
func (s *shell) login(host string) {
	check(os.Mkdir(s.home+"/.docker", 0o700))
	check(os.WriteFile(s.home+"/.docker/config.json",
		fmt.Appendf(nil, `{"auths": {%q: {"auth": %q}}}`, host, base64.StdEncoding.EncodeToString([]byte(user+":"+password))), 0o600))
}

// base is a layer with a root that was made from Debian's packages.
func base(template string) v1.Layer {
	return must(tarball.LayerFromFile(filepath.Join(harness.TemplateDir(), template+".tar"), tarball.WithCompressedCaching))
}

// files is a layer. A name that ends in a slash is a directory of the user 1000, and a script or program is executable.
func files(texts map[string]string) v1.Layer {
	var b bytes.Buffer
	out := tar.NewWriter(&b)
	for _, name := range slices.Sorted(maps.Keys(texts)) {
		h := &tar.Header{Name: name, Mode: 0o644, Size: int64(len(texts[name]))}
		if strings.HasSuffix(name, "/") {
			h.Typeflag, h.Mode, h.Uid, h.Gid = tar.TypeDir, 0o750, 1000, 1000
		} else if strings.HasPrefix(texts[name], "#!") || strings.HasPrefix(texts[name], "\x7fELF") {
			h.Mode = 0o755
		}
		check(out.WriteHeader(h))
		must(io.WriteString(out, texts[name]))
	}
	check(out.Close())
	return must(tarball.LayerFromOpener(func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(b.Bytes())), nil }))
}

func testdata(name string) string { return string(must(os.ReadFile("testdata/" + name))) }

func imageOf(arch string, config v1.Config, layers ...v1.Layer) v1.Image {
	return must(mutate.AppendLayers(must(mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: arch, Config: config})), layers...))
}

// push returns the image's address.
func (p publisher) push(ref string, image v1.Image) string {
	ref = p.host + "/" + ref
	check(remote.Write(must(name.ParseReference(ref)), image, remote.WithTransport(p.front.Client().Transport),
		remote.WithAuth(&authn.Basic{Username: user, Password: password})))
	return ref
}
