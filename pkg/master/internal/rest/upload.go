package rest

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/vzcluster/vzcluster/internal/frontend/rootfs"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// maxTemplate is the size in bytes up to which nodes take a template.
const maxTemplate = 16 << 30

// upload stores the body as a template. What nodes can read is streamed to them, and anything else is converted first, as an image always is.
func upload(image bool) handler {
	return composite(describeUpload, func(c *call) (any, error) { return c.storeTemplate(image) })
}

func describeUpload(s *schemas, r *route, op *huma.Operation) {
	op.Parameters = append(op.Parameters, keyParam())
	op.RequestBody = &huma.RequestBody{Required: true, Content: binary(mediaBinary)}
	op.Responses["200"].Content = content(mediaJSON, s.answer(r.method.Output()))
}

func (c *call) storeTemplate(image bool) (any, error) {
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
	ctx := client.WithKey(c.ctx, c.opKey())
	if head, _ := body.Peek(8); !image && !rootfs.NeedsConversion(head) { // a shorter body is refused later
		t, err := c.server.cfg.Client.StreamTemplate(ctx, name, body, c.req.ContentLength)
		if broken := sent.close(); broken != nil && err != nil {
			err = invalid("%v; nothing was stored", broken)
		}
		return t, err
	}
	return c.withRoot(body, rootfs.Options{Limit: maxTemplate}, func(root *rootfs.Root) (any, error) {
		if image && root.Image() == nil {
			return nil, invalid("it is no OCI layout or docker archive, or its configuration has more than %d KiB; upload it as a plain template", cluster.MaxImageConfig>>10)
		}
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
		return c.server.cfg.Client.ImportImage(ctx, name, f, st.Size(), root.Image())
	})
}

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
