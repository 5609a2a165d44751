package rest

import (
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"
)

const mediaBinary = "application/octet-stream"

// download sends the field `data` of a stream of answers as the body.
var download = &handler{
	describe: func(_ *schemas, _ *route, op *huma.Operation) {
		op.Responses["200"].Content = content(mediaBinary, &huma.Schema{Type: huma.TypeString, Format: "binary"})
	},
	serve: func(c *call) error {
		fields, err := c.fields()
		if err != nil {
			return err
		}
		release, err := c.server.streams.acquire(c.peer)
		if err != nil {
			return err
		}
		defer release()
		next, err := c.open(fields)
		for begun := false; err == nil; {
			m, recvErr := next()
			if err = recvErr; errors.Is(err, io.EOF) {
				return nil
			}
			if data := m.Get(m.Descriptor().Fields().ByName("data")).Bytes(); err == nil && len(data) > 0 {
				c.Header().Set("Content-Type", mediaBinary)
				begun, err = true, c.flush(data)
			}
			if err != nil && begun {
				panic(http.ErrAbortHandler) // only a broken response tells the client that its file is not whole
			}
		}
		return err
	},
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
