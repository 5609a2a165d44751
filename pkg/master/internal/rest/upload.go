package rest

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/sys/unix"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/internal/frontend/rootfs"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// maxTemplate is the size in bytes up to which nodes take a template.
const maxTemplate = 16 << 30

// upload stores the body as a template. What nodes can read is streamed to them, and anything else is converted first.
var upload = composite(func(s *schemas, r *route, op *huma.Operation) {
	op.Parameters = append(op.Parameters, keyParam())
	op.RequestBody = &huma.RequestBody{Required: true, Content: binary(mediaBinary)}
	op.Responses["200"].Content = content(mediaJSON, s.answer(r.method.Output()))
}, func(c *call) (any, error) {
	if _, err := c.query(); err != nil {
		return nil, err
	}
	if c.req.ContentLength < 0 {
		return nil, problem(http.StatusLengthRequired, "INVALID_ARGUMENT", "the template's size must be known; send Content-Length")
	}
	sent := c.longBody()
	name, body := c.req.PathValue("template"), bufio.NewReader(sent)
	if err := cluster.ValidateTemplateName(name); err != nil {
		return nil, invalid("%v", err)
	}
	store := func(tar io.Reader, size int64) (any, error) {
		return c.server.cfg.Client.StreamTemplate(client.WithKey(c.ctx, c.opKey()), name, tar, size)
	}
	if head, _ := body.Peek(8); !rootfs.NeedsConversion(head) { // a shorter body is refused later
		t, err := store(body, c.req.ContentLength)
		if broken := sent.close(); broken != nil && err != nil {
			err = invalid("%v; nothing was stored", broken)
		}
		return t, err
	}
	return c.withRoot(body, maxTemplate, func(root *rootfs.Root) (any, error) {
		file, err := root.Template()
		if err != nil {
			return nil, invalid("convert the root: %v", err)
		}
		f, err := os.Open(file)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		st, err := f.Stat()
		if err != nil {
			return nil, err
		}
		return store(f, st.Size())
	})
})

// longBody is a request's body that may take as long as it keeps coming.
type longBody struct {
	call *call

	mu     sync.Mutex
	failed error
	closed bool
}

func (c *call) longBody() *longBody { return &longBody{call: c} }

func (b *longBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return 0, os.ErrClosed
	}
	_ = b.call.control.SetReadDeadline(time.Now().Add(ioTimeout))
	defer b.call.control.SetReadDeadline(time.Time{})
	n, err := b.call.req.Body.Read(p)
	if err != nil && err != io.EOF {
		b.failed = fmt.Errorf("the upload broke off: %v", err)
		err = b.failed
	}
	return n, err
}

// close waits for a read in another goroutine, which must not outlast the request. It returns the error of any read.
func (b *longBody) close() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	return b.failed
}

// linger gives a client that is still uploading time to read a refusal. HTTP/2 resets the stream when the handler returns, and curl then
// drops what it has not read yet.
func (c *call) linger() {
	if c.route.raw && c.req.ProtoMajor == 2 && c.req.ContentLength != 0 && c.control.Flush() == nil {
		_ = c.control.SetReadDeadline(time.Now().Add(lingerTime))
		_, _ = io.Copy(io.Discard, c.req.Body) // however it ends
	}
}

// withRoot copies an archive to this master's disk, and calls use with the root file system in it. It gives up before the disk is full,
// since the masters' log may be on it.
func (c *call) withRoot(archive io.Reader, limit int64, use func(*rootfs.Root) (any, error)) (answer any, err error) {
	if !c.server.converting.TryLock() {
		return nil, status.Error(codes.ResourceExhausted, "this master is converting another archive; try again later, or use another master")
	}
	defer c.server.converting.Unlock()
	dir := c.server.cfg.UploadDir
	if dir == "" {
		dir = cmp.Or(os.Getenv("TMPDIR"), "/var/tmp")
	} else if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	} else {
		defer os.Remove(dir)
	}
	ctx, stop := keepFree(c.ctx, dir, max(c.req.ContentLength, 0))
	defer stop()
	root, err := rootfs.Options{Limit: limit, TempDir: dir, NoPrograms: true}.Open(ctx, "-", archive)
	if err != nil {
		err = invalid("file: %v", err)
	} else {
		defer root.Close()
		answer, err = use(root)
	}
	if full, ok := errors.AsType[*Problem](context.Cause(ctx)); ok && problemOf(cmp.Or(err, error(full))).Status == http.StatusBadRequest {
		return nil, full
	}
	return answer, err
}

// keepFree returns a context that ends when less than [diskReserve] is free in dir, or would be after coming bytes.
func keepFree(ctx context.Context, dir string, coming int64) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	check := func(need int64) {
		var fs unix.Statfs_t
		if err := unix.Statfs(dir, &fs); err != nil || int64(fs.Bavail)*fs.Bsize-diskReserve < need {
			cancel(problem(http.StatusRequestEntityTooLarge, "TOO_LARGE",
				"this master has no room to convert the archive, and keeps %d MiB free; use another master, or the command line", diskReserve>>20))
		}
	}
	check(coming)
	go func() {
		for wait.Sleep(ctx, 50*time.Millisecond) == nil {
			check(0)
		}
	}()
	return ctx, func() { cancel(nil) }
}
