package imageserver

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cli"
)

// content has 10,000 bytes, and no part of it is like another.
var content = func() string {
	var b strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&b, "%04d ", i)
	}
	return b.String()
}()

func oneImage(data string) files {
	f := single(itemOf("root.tar.xz", "root", data))
	f["/root"] = data
	return f
}

// interrupted is a site whose first pull has got 4,000 bytes.
func interrupted(t *testing.T) *site {
	s := newSite(t, oneImage(content))
	s.intercept("/root", func(n int, w http.ResponseWriter, r *http.Request, next http.Handler) {
		switch {
		case n == 0:
			next.ServeHTTP(&cutAfter{ResponseWriter: w, n: 4000}, r)
		case n <= attempts:
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			next.ServeHTTP(w, r)
		}
	})
	_, err := s.pull("images:one")
	fails(t, err, cli.Unreachable, "503")
	s.requests = nil
	return s
}

func (s *site) ranges(want ...string) {
	s.t.Helper()
	if got := s.seen("/root", "Range"); !slices.Equal(got, want) {
		s.t.Errorf("ranges %q, want %q", got, want)
	}
}

func (s *site) partial() string { return must(filepath.Glob(s.cache + "/*/blobs/*/*"))[0] }

func TestResume(t *testing.T) {
	type answer = func(int, http.ResponseWriter, *http.Request, http.Handler)
	withRange := func(value string) answer {
		return func(_ int, w http.ResponseWriter, r *http.Request, next http.Handler) {
			if r.Header.Get("Range") != "" {
				r.Header.Set("Range", value)
			}
			next.ServeHTTP(w, r)
		}
	}
	for what, c := range map[string]struct {
		answer answer
		ranges []string
	}{
		"ranges":         {withRange("bytes=4000-"), []string{"bytes=4000-"}},
		"ranges ignored": {withRange(""), []string{"bytes=4000-"}},
		"another range":  {withRange("bytes=400-"), []string{"bytes=4000-", ""}},
		"range refused":  {withRange("bytes=99999-"), []string{"bytes=4000-", ""}},
		"short ranges": {func(n int, w http.ResponseWriter, r *http.Request, next http.Handler) {
			r.Header.Set("Range", r.Header.Get("Range")+fmt.Sprint(4999+1000*n))
			next.ServeHTTP(w, r)
		}, []string{"bytes=4000-", "bytes=5000-", "bytes=6000-", "bytes=7000-", "bytes=8000-", "bytes=9000-"}},
	} {
		t.Run(what, func(t *testing.T) {
			s := interrupted(t)
			s.intercept("/root", c.answer)
			s.gets("images:one", []byte(content))
			s.gets("images:one", []byte(content)) // without a request
			s.ranges(c.ranges...)
		})
	}
}

func TestWrongPartIsFetchedAgain(t *testing.T) {
	for kept, ranges := range map[int][]string{4000: {"bytes=4000-", ""}, 10000: {""}, 10001: {""}} {
		s := interrupted(t)
		check(os.WriteFile(s.partial(), make([]byte, kept), 0o600))
		s.gets("images:one", []byte(content))
		s.ranges(ranges...)
	}
}

func TestNewFileUnderTheOldPath(t *testing.T) {
	s, changed := interrupted(t), strings.ToUpper("new"+content)
	s.handler = oneImage(changed)
	s.gets("images:one", []byte(changed))
	s.ranges("")
}

func TestWrongContent(t *testing.T) {
	for what, c := range map[string]struct {
		send func(http.ResponseWriter)
		want string
	}{
		"other bytes": {func(w http.ResponseWriter) { _, _ = io.WriteString(w, "x"+content[1:]) }, "the checksum sha256:"},
		"other size":  {func(w http.ResponseWriter) { _, _ = io.WriteString(w, "<html>") }, "6 bytes, not 10000"},
		"without end": {func(w http.ResponseWriter) {
			for err := error(nil); err == nil; {
				_, err = io.WriteString(w, content)
			}
		}, "the checksum sha256:"},
	} {
		t.Run(what, func(t *testing.T) {
			s := newSite(t, oneImage(content))
			s.intercept("/root", func(_ int, w http.ResponseWriter, _ *http.Request, _ http.Handler) { c.send(w) })
			_, err := s.pull("images:one")
			fails(t, err, cli.Conflict, "/root has "+c.want)
			if s.ranges(""); must(os.Stat(s.partial())).Size() != 0 {
				t.Error("wrong bytes are kept")
			}
		})
	}
	t.Run("changed while interrupted", func(t *testing.T) {
		s, f := interrupted(t), oneImage(content)
		f["/root"], s.handler = content[:9999]+"x", f
		_, err := s.pull("images:one")
		fails(t, err, cli.Conflict, "checksum")
		s.ranges("bytes=4000-", "")
	})
}

func TestBreaksWithoutProgressEnd(t *testing.T) {
	s := newSite(t, oneImage(content))
	s.intercept("/root", func(_ int, w http.ResponseWriter, r *http.Request, next http.Handler) {
		r.Header.Del("Range")
		next.ServeHTTP(&cutAfter{ResponseWriter: w, n: 3000}, r)
	})
	_, err := s.pull("images:one")
	fails(t, err, cli.Unreachable, "unexpected EOF")
	s.ranges("", "bytes=3000-", "bytes=3000-", "bytes=3000-")
}

func TestStalls(t *testing.T) {
	for _, part := range []string{"index.json", "/root"} {
		for _, inBody := range []bool{false, true} {
			s := newSite(t, oneImage(content))
			s.intercept(part, func(_ int, w http.ResponseWriter, r *http.Request, next http.Handler) {
				if inBody {
					next.ServeHTTP(&cutAfter{ResponseWriter: w, first: func() { <-r.Context().Done() }}, r)
				}
				<-r.Context().Done()
			})
			s.options.Stall = 50 * time.Millisecond
			_, err := s.pull("images:one")
			fails(t, err, cli.Unreachable, "has sent nothing for 50ms")
		}
	}
}

func TestSizeLimit(t *testing.T) {
	s := newSite(t, oneImage(content))
	s.options.Limit = 10000
	must(s.resolve("images:one"))
	s.options.Limit--
	_, err := s.resolve("images:one")
	fails(t, err, cli.Usage, "limit")
}

func TestFullCache(t *testing.T) {
	s := interrupted(t)
	file := s.partial()
	check(os.Remove(file))
	check(os.Symlink("/dev/full", file))
	_, err := s.pull("images:one")
	fails(t, err, cli.Internal, "no space left", "XDG_CACHE_HOME")
	s.ranges("")
}

func TestPlainHTTP(t *testing.T) {
	s := newTLSSite(t, oneImage(content))
	s.gets("https://example.com#one", []byte(content))
	for _, to := range []string{"http://mirror.example.com/moved", "http://" + s.Listener.Addr().String() + "/moved"} {
		s.intercept("index.json", func(_ int, w http.ResponseWriter, r *http.Request, _ http.Handler) {
			http.Redirect(w, r, to, http.StatusFound)
		})
		_, err := s.resolve("https://example.com#one")
		fails(t, err, cli.Denied, "--plain-http")
	}
	s = newSite(t, oneImage(content))
	_, err := s.resolve("https://example.com#one")
	fails(t, err, cli.Denied, "does not speak HTTPS")
	s.gets("http://example.com#one", []byte(content))
}

func TestUnknownAuthority(t *testing.T) {
	s := newTLSSite(t, oneImage(content))
	s.options.transport.(*http.Transport).TLSClientConfig = nil
	for _, source := range []string{s.URL + "#one", "reg:one"} {
		_, err := s.resolve(source)
		fails(t, err, cli.Denied, "SSL_CERT_FILE")
	}
}

func TestOnePullAtATime(t *testing.T) {
	s := newSite(t, oneImage(content))
	image := must(s.resolve("images:one"))
	first := must(image.OpenDir(t.Context(), s.cache, nil))
	ctx, cancel := context.WithCancel(t.Context())
	if _, err := image.OpenDir(ctx, s.cache, cancel); err != context.Canceled {
		t.Fatalf("the second: %v", err)
	}
	must(image.OpenDir(t.Context(), s.cache, first.Remove)).Remove()
	if left := must(os.ReadDir(s.cache)); len(left) > 0 {
		t.Errorf("left %v", left)
	}
}

func TestAbandonedDownloadsExpire(t *testing.T) {
	s := newSite(t, oneImage(content))
	for name, age := range map[string]time.Duration{"old": keepUnfinished + time.Hour, "busy": keepUnfinished + time.Hour, "recent": keepUnfinished - time.Hour} {
		d := must(tryDir(filepath.Join(s.cache, name)))
		defer d.Close()
		check(os.Mkdir(d.path, 0o700))
		check(os.Chtimes(d.lock.Name(), time.Time{}, time.Now().Add(-age)))
		if name != "busy" {
			d.Close()
		}
	}
	must(must(s.resolve("images:one")).OpenDir(t.Context(), s.cache, nil)).Remove()
	var left []string
	for _, e := range must(os.ReadDir(s.cache)) {
		left = append(left, e.Name())
	}
	if !slices.Equal(left, []string{"busy", "busy.lock", "recent", "recent.lock"}) {
		t.Errorf("left %v", left)
	}
}
