package imageserver

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/vzcluster/vzcluster/pkg/cli"
)

// productOf makes a product of "VERSION=FTYPE,FTYPE". An item's path is KEY/VERSION/FTYPE.
func productOf(key, fields string, versions ...string) string {
	for i, v := range versions {
		serial, kinds, _ := strings.Cut(v, "=")
		var items []string
		for kind := range strings.SplitSeq(kinds, ",") {
			item := itemOf(strings.TrimSuffix(kind, "+vm"), key+"/"+serial+"/"+kind, kind)
			if strings.HasSuffix(kind, "+vm") {
				item = strings.Replace(item, "{", `{"combined_type": "virtual-machine", `, 1)
			}
			items = append(items, item)
		}
		versions[i] = fmt.Sprintf(`%q: {"items": {%s}}`, serial, strings.Join(items, ","))
	}
	return fmt.Sprintf(`%q: {%s, "versions": {%s}}`, key, fields, strings.Join(versions, ","))
}

// published has products in the shapes of the Linux Containers' server and of incus-simplestreams, and below /releases in that of Ubuntu's.
func published() files {
	const split = "=incus.tar.xz,lxd.tar.xz,root.tar.xz,squashfs,squashfs.vcdiff,disk-kvm.img"
	const trixie = `"aliases": "debian/trixie/default,debian/13/default,debian/trixie,debian/13", "os": "Debian", "release": "trixie", "variant": "default", `
	f := streams(strings.Join([]string{
		productOf("trixie", trixie+`"arch": "amd64"`, "20260101_05:24"+split, "20260102_05:24"+split, "20260103_05:24=incus.tar.xz,disk-kvm.img"),
		productOf("trixie-arm", trixie+`"arch": "arm64"`, "20260109_05:24"+split),
		productOf("cloud", `"aliases": "debian/trixie/cloud,debian/13/cloud", "os": "Debian", "variant": "cloud", "arch": "amd64"`, "20260101_05:24=incus.tar.xz,squashfs"),
		productOf("desktop", `"aliases": "debian/13/desktop", "arch": "amd64"`, "20260101_05:24=incus_combined.tar.gz+vm"),
		productOf("pi", `"aliases": "raspbian/13", "arch": "armhf"`, "20260101_05:24"+split),
		productOf("own", `"aliases": "Alpine/3.22/default", "os": "Alpine", "arch": "x86_64"`, "202601010524=incus_combined.tar.gz"),
		productOf("bare", `"os": "Void", "release": "current", "variant": "musl", "arch": "amd64"`, "1=root.tar.xz"),
	}, ","))
	const cloud = "=lxd.tar.xz,squashfs,root.tar.xz,tar.gz,disk1.img,manifest"
	for path, data := range streams(strings.Join([]string{
		productOf("jammy", `"aliases": "22.04,j,jammy,lts", "os": "ubuntu", "arch": "amd64", "supported": true`, "20260101"+cloud),
		productOf("noble", `"aliases": "24.04,default,lts,n,noble", "os": "ubuntu", "arch": "amd64"`, "20260102"+cloud, "20260102.9"+cloud, "20260102.10"+cloud),
	}, ",")) {
		f["/releases"+path] = data
	}
	return f
}

func TestChoice(t *testing.T) {
	s := newSite(t, published())
	const trixie, noble = " /trixie/20260102_05:24/root.tar.xz", " /releases/noble/20260102.10/root.tar.xz"
	for source, want := range map[string]string{
		"images:debian/13":                         "debian-13" + trixie,
		"images:Debian/Trixie/":                    "debian-trixie" + trixie,
		"images:debian/13/default/amd64":           "debian-13" + trixie,
		"images:debian/13/x86_64":                  "debian-13" + trixie,
		"images:debian/13@20260101_05:24":          "debian-13 /trixie/20260101_05:24/root.tar.xz",
		"images:debian/13/cloud":                   "debian-13-cloud /cloud/20260101_05:24/squashfs",
		"images:alpine/3.22":                       "alpine-3.22 /own/202601010524/incus_combined.tar.gz",
		"images:void/current/musl":                 "void-current-musl /bare/1/root.tar.xz",
		"ubuntu:24.04":                             "ubuntu-24.04" + noble,
		"ubuntu:lts":                               "ubuntu-lts" + noble,
		"ubuntu:":                                  "ubuntu" + noble,
		"ubuntu-minimal:noble":                     "ubuntu-minimal-noble" + noble,
		s.URL + "/releases/#24.04":                 "ubuntu-24.04" + noble,
		s.URL + "/streams/v1/index.json#debian/13": "debian-13" + trixie,
	} {
		if image, err := s.resolve(source); err != nil {
			t.Errorf("%s: %v", source, err)
		} else if got := image.Name + " " + image.blobs[0].url.Path; got != want {
			t.Errorf("%s: %s, want %s", source, got, want)
		}
	}
	for source, want := range map[string]string{
		"images:debian":            "'template search images:'",
		"images:debian/13/arm64":   "only for arm64",
		"images:raspbian/13":       "only for armhf",
		"images:debian/13/desktop": "only for virtual machines",
		"images:debian/13@2025":    "has 20260102_05:24, 20260101_05:24",
		s.URL + "/debian.tar.zst":  "template import",
	} {
		_, err := s.resolve(source)
		fails(t, err, cli.NotFound, source, want)
	}
}

func TestSearchStreams(t *testing.T) {
	s := newSite(t, published())
	for query, want := range map[string]string{
		"images:":              "images:void/current/musl images:debian/trixie/cloud images:Alpine/3.22/default images:debian/trixie",
		"images:debian/13":     "images:debian/trixie/cloud images:debian/trixie",
		"images: DEBIAN cloud": "images:debian/trixie/cloud",
		"images: images":       "",
		s.URL + "/releases no": s.URL + "/releases#24.04",
	} {
		words := strings.Fields(query)
		got, err := s.search(words[0], words[1:]...)
		if err != nil || got != want {
			t.Errorf("%s: %s, %v", query, got, err)
		}
		for source := range strings.FieldsSeq(got) {
			must(s.resolve(source))
		}
	}
}

func TestVersionOrder(t *testing.T) {
	order := []string{"9", "10", "20251231_23:59", "20260101", "20260101.2", "20260101.10", "202601010523", "20260101_05:24", "202601011000", "20260102"}
	for i, a := range order {
		for _, b := range order[i+1:] {
			if compareVersions(a, b) >= 0 || compareVersions(b, a) <= 0 {
				t.Errorf("%s is not before %s", a, b)
			}
		}
	}
}

func TestFormsOfAnIndex(t *testing.T) {
	for what, change := range map[string]func(string) string{
		"BOM and CRLF": func(s string) string { return "\ufeff" + strings.ReplaceAll(s, "\n", "\r\n") },
		"UTF-16": func(s string) string {
			return must(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(s))
		},
		"size in quotes": strings.NewReplacer(": 10000", `: "10000"`).Replace,
		"size as float":  strings.NewReplacer(": 10000", `: 1.0e4`).Replace,
		"leading slash":  strings.NewReplacer(`"root"`, `"/root"`).Replace,
	} {
		t.Run(what, func(t *testing.T) {
			f := oneImage(content)
			f["/"+streamIndex], f[productsPath] = change(testIndex), change(f[productsPath])
			newSite(t, f).gets("images:one", []byte(content))
		})
	}
}

func TestBadIndexes(t *testing.T) {
	good := itemOf("root.tar.xz", "root", content)
	index := func(text string) files { return files{"/" + streamIndex: text} }
	var many []string
	for i := range maxStreamFiles + 1 {
		many = append(many, fmt.Sprintf(`"%d": {"datatype": "image-downloads", "path": "%[1]d"}`, i))
	}
	cases := []struct {
		f    files
		want string
	}{
		{index("<html>log in</html>"), "not a simplestreams file"},
		{index(testIndex[:50]), "not a simplestreams file"},
		{index(strings.Repeat("[", 1<<20)), "not a simplestreams file"},
		{index("{}"), "not a simplestreams index"},
		{index(strings.Replace(testIndex, "streams/v1/com", "../com", 1)), "not below"},
		{index(`{"index": {` + strings.Join(many, ",") + `}}`), "limit is 16"},
		{single(strings.Replace(good, `"sha256"`, `"md5"`, 1)), "cannot be verified"},
		{single(strings.Replace(good, `"sha256": "`, `"sha256": "../`, 1)), "cannot be verified"},
		{single(strings.Replace(good, "10000", "-1", 1)), "cannot be verified"},
		{single(strings.Replace(good, "10000", "1e99", 1)), "cannot be verified"},
	}
	for _, path := range []string{"", "../root", "a/../../root", "//example.com/root", "https://example.com/root", `..\root`, "root\r\nHost: x"} {
		cases = append(cases, cases[0])
		cases[len(cases)-1].f, cases[len(cases)-1].want = single(itemOf("squashfs", path, content)), "not below"
	}
	for _, c := range cases {
		_, err := newSite(t, c.f).resolve("images:one")
		fails(t, err, cli.Conflict, c.want)
	}

	s := newSite(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Length", fmt.Sprint(maxStreamFile+1))
	}))
	_, err := s.resolve("images:one")
	fails(t, err, cli.Conflict, "limit of 8M")

	const odd = "%2e%2e/a b?c#d" // is a name, not a URL
	f := single(itemOf("squashfs", odd, content))
	f["/"+odd] = content
	newSite(t, f).gets("images:one", []byte(content))
}

func TestPasswordInURL(t *testing.T) {
	s := newSite(t, oneImage(content))
	s.intercept("/", func(_ int, w http.ResponseWriter, r *http.Request, next http.Handler) {
		if _, password, _ := r.BasicAuth(); password != "secret" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
	s.gets("http://anna:secret@example.com#one", []byte(content))
	if got := must(s.search("http://anna:secret@example.com")); got != "http://example.com#one" {
		t.Error(got)
	}
	_, err := s.resolve("http://anna:wrong@example.com#one")
	if fails(t, err, cli.Denied, "401"); strings.Contains(err.Error(), "wrong") {
		t.Error(err)
	}
}

// inProcess answers requests without a socket.
type inProcess struct{ http.Handler }

func (h inProcess) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	resp := w.Result()
	resp.Request = r
	return resp, nil
}

func FuzzProducts(f *testing.F) {
	f.Add(published()[productsPath], "debian/13")
	f.Add(oneImage("x")[productsPath], "one@20260101")
	f.Fuzz(func(t *testing.T, products, alias string) {
		o := Options{Stall: time.Minute, Limit: 1 << 30, transport: inProcess{files{"/base/" + streamIndex: testIndex, "/base" + productsPath: products}}}
		source := must(Parse("https://example.com/base#"+alias, nil))
		_, _ = Search(t.Context(), source, nil, o)
		image, err := Resolve(t.Context(), source, o)
		if err != nil {
			return
		}
		b := image.blobs[0]
		if !strings.HasPrefix(b.url.String(), "https://example.com/base/") || strings.Contains(b.url.Path+"/", "/../") || b.size <= 0 || b.size > o.Limit || len(b.digest.Hex) != 64 {
			t.Errorf("%+v", b)
		}
	})
}
