package imageserver

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/klauspost/compress/zstd"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cli"
)

func searched(t *testing.T, h http.Handler, source string) error {
	_, err := newSite(t, h).search(source)
	return err
}

func padded(text string, size int64) string { return text + strings.Repeat(" ", int(size)-len(text)) }

// numbered repeats a member, whose key is a number.
func numbered(n int, value string) string {
	var b strings.Builder
	for i := range n {
		fmt.Fprintf(&b, `"%d":%s,`, i, value)
	}
	return strings.TrimSuffix(b.String(), ",")
}

func TestLimitsOfSimplestreams(t *testing.T) {
	limittest.Try(t, "lists of a simplestreams server", func(t *testing.T, n int64) error {
		f, entries := files{}, []string{}
		for i := range n {
			f[fmt.Sprint("/", i)], entries = "{}", append(entries, fmt.Sprintf(`"%d": {"datatype": "image-downloads", "path": "%[1]d"}`, i))
		}
		f["/"+streamIndex] = `{"index": {` + strings.Join(entries, ",") + `}}`
		return searched(t, f, "images:")
	})
	limittest.Try(t, "size of such a list", func(t *testing.T, n int64) error {
		f := streams("")
		f[productsPath] = padded(f[productsPath], n)
		return searched(t, f, "images:")
	})
	limittest.Try(t, "size of its index, or of one product", func(t *testing.T, n int64) error {
		f := streams("")
		f["/"+streamIndex] = padded(testIndex, n)
		ofIndex, ofProduct := searched(t, f, "images:"), searched(t, streams(`"p":`+padded("{", n-1)+"}"), "images:")
		if (ofIndex == nil) != (ofProduct == nil) {
			t.Errorf("the index: %v; a product: %v", ofIndex, ofProduct)
		}
		return ofIndex
	})
	limittest.Try(t, "what is kept of a server's lists", func(t *testing.T, n int64) error {
		const each = 4 << 20
		var products []string
		for left := n; left > 0; left -= each {
			size := min(left, each)
			products = append(products, fmt.Sprintf(`"%02d": {"arch": "%s"}`, len(products), strings.Repeat("x", max(0, int(size)-entryCost-2))))
		}
		return searched(t, streams(strings.Join(products, ",")), "images:")
	})
}

func TestListsOfEmptyEntriesTakeLittleMemory(t *testing.T) {
	limittest.Capped(t, func() {
		versions := `{"versions": {` + numbered(200_000, `{"items":{"":{}}}`) + `}}`
		check(searched(t, streams(numbered(6, versions)), "images:"))
		fails(t, searched(t, streams(numbered(300_000, "{}")), "images:"), cli.Conflict, "64 MiB")
		f := oneRepository()
		f["/v2/team/base/tags/list"] = `{"tags": [""` + strings.Repeat(`,""`, 1<<20) + `]}`
		fails(t, searched(t, f, "reg:team/base"), cli.Conflict, "64 MiB")
	})
}

func TestLimitsOfRegistries(t *testing.T) {
	resolved := func(t *testing.T, f files) error {
		_, err := newSite(t, f).resolve("reg:team/base")
		return err
	}
	const latest = "/v2/team/base/manifests/latest"
	limittest.Try(t, "size of an image's index, manifest or configuration", func(t *testing.T, n int64) error {
		f := oneRepository()
		f[latest] = padded(f[latest], n)
		return resolved(t, f)
	})
	limittest.Try(t, "layers of an image", func(t *testing.T, n int64) error {
		f, layer := oneRepository(), fmt.Sprintf(`{"mediaType": %q, "size": 1, "digest": %q},`, dockerZstdLayer, must(baseLayer.Digest()))
		f[latest] = strings.Replace(f[latest], `"layers":[`, `"layers":[`+strings.Repeat(layer, int(n)-3), 1)
		return resolved(t, f)
	})
	limittest.Try(t, "indexes inside each other in a registry", func(t *testing.T, n int64) error {
		f, index := files{}, indexFor("linux/amd64")
		for range n - 1 {
			index = mutate.AppendManifests(empty.Index, mutate.IndexAddendum{Add: index})
		}
		f.push("latest", index)
		return resolved(t, f)
	})
	limittest.Try(t, "pages of a registry's list", func(t *testing.T, n int64) error {
		s := newSite(t, oneRepository())
		s.intercept("tags/list", func(page int, w http.ResponseWriter, _ *http.Request, _ http.Handler) {
			if int64(page) < n-1 {
				w.Header().Set("Link", `<?last=x>; rel="next"`)
			}
			io.WriteString(w, "{}")
		})
		_, err := s.search("reg:team/base")
		return err
	})
}

// packedLayer is listed in an image's configuration by the digest of its plain form.
type packedLayer struct {
	v1.Layer
	plain v1.Layer
}

func (l packedLayer) DiffID() (v1.Hash, error) { return l.plain.Digest() }

func TestLayerInDockersZstd(t *testing.T) {
	plain := layerOf("etc/platform", "linux/amd64")
	packed := must(zstd.NewWriter(nil)).EncodeAll(must(io.ReadAll(must(plain.Compressed()))), nil)
	f, image := files{}, must(mutate.ConfigFile(empty.Image, &v1.ConfigFile{OS: "linux", Architecture: "amd64"}))
	f.push("latest", must(mutate.AppendLayers(image, baseLayer, packedLayer{static.NewLayer(packed, "application/vnd.docker.image.rootfs.diff.tar.zstd"), plain})))
	newSite(t, f).runs("reg:team/base")
}

// trickle is a server that sends each answer as so many pieces of spaces, with a pause before each, and then as its file.
type trickle struct {
	files
	part   string // of the paths that are slow
	pieces int
	size   int64
	pause  time.Duration
}

func (s trickle) RoundTrip(req *http.Request) (*http.Response, error) {
	r, w := io.Pipe()
	go func() {
		for i := 0; i < s.pieces && strings.Contains(req.URL.Path, s.part); i++ {
			select {
			case <-time.After(s.pause):
				io.WriteString(w, padded("", s.size))
			case <-req.Context().Done():
				w.CloseWithError(req.Context().Err())
				return
			}
		}
		io.WriteString(w, s.files[req.URL.Path])
		w.Close()
	}()
	resp := &http.Response{StatusCode: http.StatusOK, ContentLength: -1, Body: r, Header: http.Header{}, Request: req}
	if from, ok := strings.CutPrefix(req.Header.Get("Range"), "bytes="); ok {
		resp.StatusCode = http.StatusPartialContent
		resp.Header.Set("Content-Range", "bytes "+from)
	}
	return resp, nil
}

func TestSlowServers(t *testing.T) {
	const stall = 30 * time.Second
	source := must(Parse("https://example.com#one", nil))
	search := func(t *testing.T, s trickle) (err error) {
		s.files, s.part = oneImage(content), "index.json"
		synctest.Test(t, func(t *testing.T) { _, err = Search(t.Context(), source, nil, Options{Stall: stall, transport: s}) })
		return err
	}
	least := limittest.Value(t, "data for which an image server has `--timeout`")
	check(search(t, trickle{pieces: 3, size: least, pause: stall - 1}))
	fails(t, search(t, trickle{pieces: 3, size: least - 1, pause: stall - 1}), cli.Unreachable, "has sent only")
	fails(t, search(t, trickle{pieces: 500, size: 1, pause: time.Second}), cli.Unreachable, "has sent only")

	limittest.Try(t, "time for a server's lists, as a multiple of `--timeout`", func(t *testing.T, n int64) error {
		return search(t, trickle{pieces: int(n), size: least, pause: stall - 1})
	})

	synctest.Test(t, func(t *testing.T) {
		o := Options{Stall: stall, Limit: 1 << 30, transport: trickle{oneImage(content), "/root", 1 << 20, 1, time.Second}}
		image := must(Resolve(t.Context(), source, o))
		d := must(image.OpenDir(t.Context(), t.TempDir(), nil))
		defer d.Close()
		_, err := image.Download(t.Context(), d, func(int64, int64) {})
		fails(t, err, cli.Unreachable, "has sent only")
	})
}

func FuzzKeptProducts(f *testing.F) {
	f.Add(published()[productsPath])
	f.Add(`{"x": [1], "Products": {"a": {"versions": null}, "b": null}}`)
	f.Fuzz(func(t *testing.T, list string) {
		var b budget
		products, err := readProducts(strings.NewReader(list), &b)
		if err != nil {
			return
		}
		entries := 0
		for _, p := range products {
			entries += 1 + len(p.newestFirst())
		}
		if entries*entryCost > b.kept {
			t.Errorf("%d entries count as %d bytes", entries, b.kept)
		}
	})
}
