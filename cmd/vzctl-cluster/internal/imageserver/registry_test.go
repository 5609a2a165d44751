package imageserver

import (
	"archive/tar"
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/vzcluster/vzcluster/internal/frontend/rootfs"
	"github.com/vzcluster/vzcluster/pkg/cli"
)

func layerOf(name, data string) v1.Layer {
	var b bytes.Buffer
	tw := tar.NewWriter(&b)
	check(tw.WriteHeader(&tar.Header{Name: name, Mode: 0o755, Size: int64(len(data))}))
	must(io.WriteString(tw, data))
	check(tw.Close())
	return static.NewLayer(b.Bytes(), types.OCIUncompressedLayer)
}

var baseLayer = layerOf("sbin/init", content)

// imageFor has its platform in /etc/platform, and one layer twice.
func imageFor(platform string) v1.Image {
	p := must(v1.ParsePlatform(platform))
	image := must(mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: p.OS, Architecture: p.Architecture}))
	return must(mutate.AppendLayers(image, baseLayer, layerOf("etc/platform", platform), baseLayer))
}

func indexFor(platforms ...string) v1.ImageIndex {
	var index v1.ImageIndex = empty.Index
	for _, p := range platforms {
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: imageFor(p), Descriptor: v1.Descriptor{Platform: must(v1.ParsePlatform(p))}})
	}
	return index
}

// push stores an image or index in the repository team/base, and returns its digest.
func (f files) push(tag string, v interface {
	RawManifest() ([]byte, error)
	Digest() (v1.Hash, error)
}) string {
	const repo = "/v2/team/base/"
	f["/v2/"] = "{}"
	digest := must(v.Digest()).String()
	f[repo+"manifests/"+tag], f[repo+"manifests/"+digest] = string(must(v.RawManifest())), string(must(v.RawManifest()))
	switch v := v.(type) {
	case v1.Image:
		f[repo+"blobs/"+must(v.ConfigName()).String()] = string(must(v.RawConfigFile()))
		for _, l := range must(v.Layers()) {
			f[repo+"blobs/"+must(l.Digest()).String()] = string(must(io.ReadAll(must(l.Compressed()))))
		}
	case v1.ImageIndex:
		for _, d := range must(v.IndexManifest()).Manifests {
			if d.MediaType.IsIndex() {
				f.push("untagged", must(v.ImageIndex(d.Digest)))
			} else {
				f.push("untagged", must(v.Image(d.Digest)))
			}
		}
	}
	return digest
}

func oneRepository() files {
	f := files{}
	f.push("latest", imageFor("linux/amd64"))
	return f
}

// runs checks that a pull yields the root for linux/amd64.
func (s *site) runs(source string) {
	s.t.Helper()
	dir, err := s.pull(source)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Setenv("TMPDIR", s.t.TempDir())
	root := must(rootfs.Open(s.t.Context(), dir, nil, 1<<20))
	defer root.Close()
	if got := string(must(root.ReadFile("etc/platform", 100))); got != "linux/amd64" || !root.HasInit() {
		s.t.Errorf("%s: a root for %s", source, got)
	}
}

func TestReferences(t *testing.T) {
	f, multi := oneRepository(), indexFor("linux/arm64", "linux/amd64/v3", "windows/amd64", "linux/amd64", "unknown/unknown")
	digest := f.push("13.1", multi)
	f.push("Nested", mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: multi}))
	s := newSite(t, f)
	for source, name := range map[string]string{
		"reg:team/base":                                "base",
		"reg:team/base:13.1":                           "base-13.1",
		"reg:team/base:Nested":                         "base-nested",
		"reg:team/base@" + digest:                      "base-" + digest[7:19],
		"reg:team/base:ignored@" + digest:              "base-" + digest[7:19],
		s.Listener.Addr().String() + "/team/base:13.1": "base-13.1",
	} {
		if s.runs(source); must(s.resolve(source)).Name != name {
			t.Errorf("%s is named %s", source, must(s.resolve(source)).Name)
		}
	}
	if n := len(s.seen(must(baseLayer.Digest()).Hex, "")); n != 1 {
		t.Errorf("the same layer was fetched %d times", n)
	}
}

func TestDockerHubNames(t *testing.T) {
	var asked string
	h := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if asked = r.URL.String(); r.URL.Path != "/v2/" {
			w.WriteHeader(http.StatusNotFound)
		}
	})
	s := newSite(t, h)
	s.options.transport = inProcess{h}
	for source, want := range map[string]string{
		"docker:debian:13":             "https://index.docker.io/v2/library/debian/manifests/13",
		"docker.io/anna/base":          "https://index.docker.io/v2/anna/base/manifests/latest",
		"oci://registry/example.com/a": "https://registry/v2/example.com/a/manifests/latest",
	} {
		if _, err := s.resolve(source); err == nil || asked != want {
			t.Errorf("%s: %s, %v", source, asked, err)
		}
	}
}

func TestRegistryRefusals(t *testing.T) {
	f, good := oneRepository(), imageFor("linux/amd64")
	f.push("arm", imageFor("linux/arm64"))
	f.push("others", indexFor("linux/arm/v7", "windows/amd64", "unknown/unknown"))
	f.push("chart", mutate.ConfigMediaType(good, "application/vnd.cncf.helm.config.v1+json"))
	f.push("foreign", must(mutate.AppendLayers(good, static.NewLayer([]byte("x"), types.DockerForeignLayer))))
	deep := indexFor("linux/amd64")
	for range maxIndexes {
		deep = mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: deep})
	}
	f.push("deep", deep)
	manifest, other := f["/v2/team/base/manifests/latest"], "sha256:"+strings.Repeat("0", 64)
	layer := must(baseLayer.Digest()).String()
	f["/v2/team/base/blobs/"+other] = strings.Repeat("x", int(must(baseLayer.Size())))
	for id, text := range map[string]string{
		other: manifest, "old": `{"schemaVersion": 1}`, "page": "<html>", "long": manifest + strings.Repeat(" ", maxManifest),
		"layer":    strings.ReplaceAll(manifest, layer, other),
		"config":   strings.ReplaceAll(manifest, must(good.ConfigName()).String(), other),
		"path":     strings.ReplaceAll(manifest, layer, "sha256:../../x"),
		"huge":     strings.ReplaceAll(manifest, fmt.Sprint(`"size":`, must(baseLayer.Size())), `"size":9223372036854775807`),
		"negative": strings.ReplaceAll(manifest, `"size":`, `"size":-`),
	} {
		f["/v2/team/base/manifests/"+id] = text
	}
	s := newSite(t, f)
	for suffix, c := range map[string]struct {
		code cli.Code
		want string
	}{
		":absent":     {cli.NotFound, "404"},
		":arm":        {cli.NotFound, "only for linux/arm64;"},
		":others":     {cli.NotFound, "only for linux/arm/v7, windows/amd64;"},
		":chart":      {cli.Conflict, "no container image"},
		":foreign":    {cli.Conflict, "foreign"},
		":deep":       {cli.Conflict, "inside each other"},
		":old":        {cli.Conflict, "schema 1"},
		":page":       {cli.Conflict, "cannot be read"},
		":long":       {cli.Conflict, "limit of 4M"},
		":path":       {cli.Conflict, "cannot be read"},
		":negative":   {cli.Conflict, "no size"},
		":layer":      {cli.Conflict, "checksum"},
		":config":     {cli.Conflict, "checksum"},
		"@" + other:   {cli.Conflict, "checksum"},
		":huge":       {cli.Usage, "limit of 1G"},
		"/Upper":      {cli.Usage, "lower case"},
		"/../../x":    {cli.Usage, "REPOSITORY"},
		":..":         {cli.Usage, "REPOSITORY"},
		"@sha256:abc": {cli.Usage, "DIGEST"},
	} {
		t.Run(suffix, func(t *testing.T) {
			_, err := s.pull("reg:team/base" + suffix)
			fails(t, err, c.code, c.want)
		})
	}
}

func dockerLogin(host, password string) {
	auth := base64.StdEncoding.EncodeToString([]byte("anna:" + password))
	check(os.WriteFile(filepath.Join(os.Getenv("DOCKER_CONFIG"), "config.json"), fmt.Appendf(nil, `{"auths": {%q: {"auth": %q}}}`, host, auth), 0o600))
}

// TestLogin: layers come from another host, which must not see the credentials. Tokens expire after the manifest, and the layer breaks off once.
func TestLogin(t *testing.T) {
	for _, challenge := range []string{`Basic realm="x"`, `Bearer realm="https://auth.example.com/token",service="registry"`} {
		t.Run(challenge[:5], func(t *testing.T) {
			s, layer := newTLSSite(t, oneRepository()), must(baseLayer.Digest()).Hex
			s.intercept(layer, func(n int, w http.ResponseWriter, r *http.Request, next http.Handler) {
				switch {
				case r.Host == "example.com":
					http.Redirect(w, r, "https://storage.example.org"+r.URL.Path, http.StatusTemporaryRedirect)
				case r.Header.Get("Authorization") != "":
					t.Error("the storage gets credentials")
				case n == 1:
					next.ServeHTTP(&cutAfter{ResponseWriter: w, n: 4000}, r)
				default:
					next.ServeHTTP(w, r)
				}
			})
			s.options.transport.(*http.Transport).TLSClientConfig.ServerName = "example.com"
			var token atomic.Int64
			s.intercept("/", func(_ int, w http.ResponseWriter, r *http.Request, next http.Handler) {
				_, password, _ := r.BasicAuth()
				switch {
				case r.Host == "auth.example.com" && password == "secret" && r.FormValue("scope") == "repository:team/base:pull":
					fmt.Fprintf(w, `{"token": "t%d"}`, token.Load())
				case r.Host == "storage.example.org", password == "secret", r.Header.Get("Authorization") == fmt.Sprint("Bearer t", token.Load()):
					if strings.Contains(r.URL.Path, "manifests") {
						token.Add(1)
					}
					next.ServeHTTP(w, r)
				default:
					w.Header().Set("WWW-Authenticate", challenge)
					http.Error(w, `{"errors": [{"code": "UNAUTHORIZED", "message": "authentication required"}]}`, http.StatusUnauthorized)
				}
			})
			for _, login := range [][2]string{{"other.example.com", "secret"}, {"example.com", "wrong"}} {
				dockerLogin(login[0], login[1])
				_, err := s.resolve("example.com/team/base")
				fails(t, err, cli.Denied, "authentication required", "docker login")
			}
			dockerLogin("example.com", "secret")
			s.runs("example.com/team/base")
			if got := s.seen(layer, "Range"); !slices.Equal(got, []string{"", "", "bytes=4000-", "bytes=4000-"}) {
				t.Errorf("ranges %q", got)
			}
			check(os.WriteFile(filepath.Join(os.Getenv("DOCKER_CONFIG"), "config.json"), []byte("{"), 0o600))
			_, err := s.resolve("example.com/team/base")
			fails(t, err, cli.Usage, "config.json")
		})
	}
}

func TestPlainRegistry(t *testing.T) {
	for _, host := range []string{"example.com", "registry.localhost"} { // by itself the library would take HTTP for the second
		s := newSite(t, oneRepository())
		_, err := s.resolve(host + "/team/base")
		if fails(t, err, cli.Denied, "--plain-http"); len(s.requests) > 0 {
			t.Errorf("%s was asked without TLS", host)
		}
		s.options.PlainHTTP = true
		s.runs(host + "/team/base")
	}
}

func TestSearchRegistry(t *testing.T) {
	f := oneRepository()
	f["/v2/_catalog"], f["/v2/team/base/tags/list"] = `{"repositories": ["other", "team/base"]}`, `{"tags": ["13-slim", "latest"]}`
	s := newSite(t, f)
	s.intercept("tags/list", func(_ int, w http.ResponseWriter, r *http.Request, next http.Handler) {
		if r.FormValue("last") == "" {
			w.Header().Set("Link", `</v2/team/base/tags/list?last=13&n=2>; rel="next"`)
			fmt.Fprint(w, `{"tags": ["12-slim", "13"]}`)
			return
		}
		next.ServeHTTP(w, r)
	})
	for query, want := range map[string]string{
		"reg:":               "reg:other reg:team/base",
		"reg: base":          "reg:team/base",
		"reg:team/base slim": "reg:team/base:12-slim reg:team/base:13-slim",
		"reg:team/base:13":   "reg:team/base:13 reg:team/base:13-slim",
	} {
		words := strings.Fields(query)
		if got, err := s.search(words[0], words[1:]...); err != nil || got != want {
			t.Errorf("%s: %s, %v", query, got, err)
		}
	}
	team := must(ParseRemotes("team=oci://" + s.Listener.Addr().String() + "/team"))
	if got := must(Search(t.Context(), must(Parse("team:", team)), nil, s.options)); len(got) != 1 || got[0].Source != "team:base" {
		t.Errorf("%v", got)
	}
	must(Resolve(t.Context(), must(Parse("team:base", team)), s.options))

	s.intercept("tags/list", func(_ int, w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		w.Header().Set("Link", `<?last=a>; rel=next`)
		fmt.Fprint(w, "{}")
	})
	_, err := s.search("reg:team/base")
	fails(t, err, cli.Conflict, "200 pages")
	s.intercept("_catalog", func(_ int, w http.ResponseWriter, _ *http.Request, _ http.Handler) {
		w.WriteHeader(http.StatusUnauthorized)
	})
	_, err = s.search("reg:")
	fails(t, err, cli.Denied, "tags of a repository")
}

func FuzzManifest(f *testing.F) {
	base := oneRepository()
	base.push("multi", indexFor("linux/arm64", "linux/amd64"))
	f.Add(base["/v2/team/base/manifests/latest"])
	f.Add(base["/v2/team/base/manifests/multi"])
	for _, name := range loginVariables {
		f.Setenv(name, f.TempDir())
	}
	f.Fuzz(func(t *testing.T, manifest string) {
		base["/v2/team/base/manifests/fuzz"] = manifest
		image, err := Resolve(t.Context(), must(Parse("example.com/team/base:fuzz", nil)), Options{Stall: time.Minute, Limit: 1 << 30, transport: inProcess{base}})
		if err != nil {
			return
		}
		for _, b := range image.blobs {
			if b.size <= 0 || image.Size() > 1<<30 || !strings.HasPrefix(blobPath("/d", b.digest), "/d/blobs/sha") {
				t.Errorf("%+v", b)
			}
		}
	})
}
