package imageserver

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// attempts is how often in a row a request may fail without progress.
const attempts = 3

// leastProgress is what a server has to send within each [Options.Stall], in bytes, unless the answer ends.
const leastProgress = 16 << 10

// client makes the requests to one source.
type client struct {
	guard *guard
	http  *http.Client // a registry puts its login before the guard
	pause time.Duration
}

func newClient(s Source, o Options) *client {
	g := &guard{
		next:     cmp.Or(o.transport, http.DefaultTransport),
		stall:    o.Stall,
		plain:    o.PlainHTTP || s.streams != nil && s.streams.Scheme == "http",
		loopback: isLoopback(s.host()),
	}
	return &client{guard: g, http: &http.Client{Transport: g}, pause: cmp.Or(o.pause, time.Second)}
}

// get returns an answer with the status 200, or for a range 206 or 416.
func (c *client) get(ctx context.Context, u *url.URL, header http.Header) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, err
	}
	if header != nil {
		req.Header = header.Clone()
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return nil, err
	}
	code := resp.StatusCode
	if code == http.StatusOK || header.Get("Range") != "" && (code == http.StatusPartialContent || code == http.StatusRequestedRangeNotSatisfiable) {
		return resp, nil
	}
	defer resp.Body.Close()
	refusal := &transport.Error{}
	_ = json.NewDecoder(io.LimitReader(resp.Body, 16<<10)).Decode(refusal) // only a registry says more than the status
	refusal.StatusCode, refusal.Request = code, req
	return nil, refusal
}

// document reads an answer of at most limit bytes.
func (c *client) document(ctx context.Context, u *url.URL, header http.Header, limit int64) (data []byte, answer http.Header, err error) {
	err = c.retry(ctx, func() (bool, error) {
		resp, err := c.get(ctx, u, header)
		if err != nil {
			return false, err
		}
		defer resp.Body.Close()
		answer = resp.Header
		if resp.ContentLength <= limit {
			data, err = io.ReadAll(io.LimitReader(resp.Body, limit+1))
		}
		if max(resp.ContentLength, int64(len(data))) > limit {
			return false, malformed("%.200s exceeds the limit of %s", u.Path, cli.HumanSize(uint64(limit)))
		}
		return false, err
	})
	return data, answer, err
}

// retry calls f until it succeeds, fails for good, or has failed too often since it last made progress.
func (c *client) retry(ctx context.Context, f func() (progress bool, err error)) error {
	for failed := 1; ; failed++ {
		progress, err := f()
		if progress {
			failed = 0
		}
		if err == nil || failed == attempts || !cli.AsError(explain("", err)).Retryable {
			return err
		}
		if err := wait.Sleep(ctx, time.Duration(failed)*c.pause); err != nil {
			return err
		}
	}
}

// explain gives an error its code, and says what to do.
func explain(what string, err error) error {
	var (
		own    *cli.Error
		status *transport.Error
		cert   *tls.CertificateVerificationError
		file   *fs.PathError
		wrap   *url.Error
	)
	fail := func(code cli.Code, format string, args ...any) error {
		return &cli.Error{Code: code, Message: strings.TrimSuffix(what, ":") + ": " + fmt.Sprintf(format, args...), Retryable: code == cli.Unreachable}
	}
	switch {
	case errors.As(err, &cert):
		return fail(cli.Denied, "%.300v; add the server's certificate authority to this machine's, or name it in SSL_CERT_FILE", cert)
	case errors.As(err, &own):
		return fail(own.Code, "%s", own.Message)
	case errors.As(err, &file):
		return fail(cli.Internal, "%v; set XDG_CACHE_HOME to a writable directory with free space", file)
	case errors.As(err, &status):
		text := fmt.Sprintf("the server answers %d %s", status.StatusCode, http.StatusText(status.StatusCode))
		if status.Request != nil {
			text += fmt.Sprintf(" for %.200s", status.Request.URL.Path)
		}
		if len(status.Errors) > 0 {
			text += fmt.Sprintf(" (%.200s)", status.Errors[0].Message)
		}
		switch code := status.StatusCode; {
		case code == http.StatusUnauthorized, code == http.StatusForbidden:
			return fail(cli.Denied, "%s; check the name and your login (for a registry: 'docker login')", text)
		case code == http.StatusNotFound, code == http.StatusGone:
			return fail(cli.NotFound, "%s; check the address and the name", text)
		case code == http.StatusRequestTimeout, code == http.StatusTooManyRequests, code >= http.StatusInternalServerError:
			return fail(cli.Unreachable, "%s; try again later", text)
		}
		return fail(cli.Conflict, "%s", text)
	case errors.As(err, &wrap): // its URL may be signed
		err = wrap.Err
	}
	if errors.As(err, new(tls.RecordHeaderError)) || errors.Is(err, http.ErrSchemeMismatch) {
		return fail(cli.Denied, "the server does not speak HTTPS; if you trust the network, use an http:// URL, or for a registry --plain-http")
	}
	return fail(cli.Unreachable, "%.300v", err)
}

// guard is below every request, also those of logins and redirections. It refuses plain HTTP, and ends what stalls.
type guard struct {
	next     http.RoundTripper
	stall    time.Duration
	plain    bool // HTTP is allowed anywhere
	loopback bool // HTTP is allowed on loopback
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback() || strings.EqualFold(host, "localhost")
}

func (g *guard) RoundTrip(req *http.Request) (*http.Response, error) {
	if req.URL.Scheme != "https" && !g.plain && !(g.loopback && isLoopback(req.URL.Hostname())) {
		refusal := fmt.Sprintf("%.100s would be asked without TLS; if you trust the network, give --plain-http", req.URL.Host)
		if req.Response == nil { // not a redirection: the fallback of a registry's first request, whose own error says more
			return nil, errors.New(refusal)
		}
		return nil, cli.Errorf(cli.Denied, "%s", refusal)
	}
	ctx, cancel := context.WithCancelCause(req.Context())
	w := &watchedBody{ctx: ctx, cancel: cancel, stall: g.stall, left: g.stall}
	w.timer = time.AfterFunc(g.stall, func() { cancel(&stallError{req.URL.Host, w.bytes.Load(), g.stall}) })
	req = req.Clone(ctx)
	req.Header.Set("User-Agent", "vzcluster/"+cluster.Version)
	resp, err := g.next.RoundTrip(req)
	if w.timer.Stop(); err != nil {
		defer cancel(nil)
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	w.body, resp.Body = resp.Body, w
	return resp, nil
}

type stallError struct {
	host  string
	bytes int64
	stall time.Duration
}

func (e *stallError) Error() string {
	if e.bytes == 0 {
		return fmt.Sprintf("%.100s has sent nothing for %v (see --timeout)", e.host, e.stall)
	}
	return fmt.Sprintf("%.100s has sent only %d bytes in %v (see --timeout)", e.host, e.bytes, e.stall)
}

// watchedBody fails when reads have waited too long for [leastProgress].
type watchedBody struct {
	body   io.ReadCloser
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
	stall  time.Duration
	left   time.Duration // of the stall
	bytes  atomic.Int64  // in that time
}

func (w *watchedBody) Read(p []byte) (int, error) {
	began := time.Now()
	w.timer.Reset(w.left)
	n, err := w.body.Read(p)
	if w.left -= time.Since(began); w.bytes.Add(int64(n)) >= leastProgress {
		w.left = w.stall
		w.bytes.Store(0)
	}
	if w.timer.Stop(); err != nil && err != io.EOF {
		err = cmp.Or(context.Cause(w.ctx), err)
	}
	return n, err
}

func (w *watchedBody) Close() error {
	defer w.cancel(nil)
	return w.body.Close()
}
