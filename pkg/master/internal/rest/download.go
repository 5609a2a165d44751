package rest

import (
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
)

const (
	mediaBinary = "application/octet-stream"
	mediaText   = "text/plain; charset=utf-8"
)

func binary(media string) map[string]*huma.MediaType {
	return content(media, &huma.Schema{Type: huma.TypeString, Format: "binary"})
}

// download sends the field `data` of a stream of answers as the body.
func download(media string) handler {
	return handler{
		describe: func(_ *schemas, _ *route, op *huma.Operation) { op.Responses["200"].Content = binary(media) },
		serve:    func(c *call) (any, error) { return nil, c.sendFile(media, c.copyData) },
	}
}

// copyData calls the route's method, and writes the field `data` of each answer.
func (c *call) copyData(w io.Writer) error {
	m, next, err := c.open(c.fields)
	for ; err == nil; m, err = next() {
		if _, err := w.Write(m.Get(m.Descriptor().Fields().ByName("data")).Bytes()); err != nil {
			return err
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return err
}

// sendFile answers with what produce writes.
func (c *call) sendFile(media string, produce func(io.Writer) error) error {
	if err := c.stayOpen(); err != nil {
		return err
	}
	c.Header().Set("Content-Type", media)
	c.Header().Set("Content-Disposition", "attachment")
	body := &longAnswer{call: c}
	err := produce(body)
	if err != nil && body.begun {
		panic(http.ErrAbortHandler) // only a broken response tells the client that its file is not whole
	}
	if err != nil {
		c.Header().Del("Content-Disposition")
	}
	return err
}

type longAnswer struct {
	call  *call
	begun bool
}

func (a *longAnswer) Write(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	a.begun = true
	return len(p), a.call.flush(p)
}

// flush sends part of a long answer.
func (c *call) flush(b []byte) error {
	_ = c.control.SetWriteDeadline(time.Now().Add(ioTimeout))
	defer c.control.SetWriteDeadline(time.Time{})
	if _, err := c.Write(b); err != nil {
		return err
	}
	return c.control.Flush()
}
