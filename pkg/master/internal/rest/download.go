package rest

import (
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"google.golang.org/protobuf/reflect/protoreflect"
)

const (
	mediaBinary = "application/octet-stream"
	mediaText   = "text/plain; charset=utf-8"
)

func binary(media string) map[string]*huma.MediaType {
	return content(media, &huma.Schema{Type: huma.TypeString, Format: "binary"})
}

// download sends the field `data` of a stream of answers as the body.
func download(media string) *handler {
	return &handler{
		describe: func(_ *schemas, _ *route, op *huma.Operation) { op.Responses["200"].Content = binary(media) },
		serve: func(c *call) error {
			fields, err := c.fields()
			if err != nil {
				return err
			}
			return c.sendFile(media, func(w io.Writer) error { return c.copyData(fields, w) })
		},
	}
}

// copyData calls the route's method, and writes the field `data` of each answer.
func (c *call) copyData(fields object, w io.Writer) error {
	next, err := c.open(fields)
	for err == nil {
		var m protoreflect.Message
		if m, err = next(); errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			_, err = w.Write(m.Get(m.Descriptor().Fields().ByName("data")).Bytes())
		}
	}
	return err
}

// sendFile answers with what produce writes.
func (c *call) sendFile(media string, produce func(io.Writer) error) error {
	release, err := c.server.streams.acquire(c.peer)
	if err != nil {
		return err
	}
	defer release()
	c.Header().Set("Content-Type", media)
	c.Header().Set("Content-Disposition", "attachment")
	body := &longAnswer{call: c}
	if err = produce(body); err != nil && body.begun {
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
