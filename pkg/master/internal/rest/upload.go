package rest

import (
	"io"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const uploadChunk = 256 << 10

// upload streams the body to ImportTemplate.
var upload = &handler{
	raw: true,
	describe: func(s *schemas, r *route, op *huma.Operation) {
		op.Parameters = append(op.Parameters, keyParam())
		op.RequestBody = &huma.RequestBody{Required: true, Content: content(mediaBinary, &huma.Schema{Type: huma.TypeString, Format: "binary"})}
		op.Responses["200"].Content = content(mediaJSON, s.answer(r.method.Output()))
	},
	serve: func(c *call) error {
		if _, err := c.query(); err != nil {
			return err
		}
		if c.req.ContentLength < 0 {
			return problem(http.StatusLengthRequired, "INVALID_ARGUMENT", "the template's size must be known; send Content-Length")
		}
		release, err := c.server.streams.acquire(c.peer)
		if err != nil {
			return err
		}
		defer release()
		client := vzpb.NewClusterClient(c.server.cfg.Cluster)
		// A slow upload with a made-up token must not hold its stream.
		if _, err := client.GetCaller(c.ctx, &vzpb.GetCallerRequest{}); err != nil {
			return err
		}
		stream, err := client.ImportTemplate(c.ctx)
		if err != nil {
			return err
		}
		head := &vzpb.ImportTemplateRequest_Header{OpKey: c.opKey(), Name: c.req.PathValue("template"), Size: uint64(c.req.ContentLength)}
		// Why a Send fails shows at CloseAndRecv.
		for msg := (&vzpb.ImportTemplateRequest{Part: &vzpb.ImportTemplateRequest_Header_{Header: head}}); stream.Send(msg) == nil; {
			_ = c.control.SetReadDeadline(time.Now().Add(ioTimeout))
			data, err := io.ReadAll(io.LimitReader(c.req.Body, uploadChunk))
			_ = c.control.SetReadDeadline(time.Time{})
			if err != nil {
				return invalid("the upload was interrupted: %v; nothing was stored", err)
			}
			if len(data) == 0 {
				break
			}
			msg = &vzpb.ImportTemplateRequest{Part: &vzpb.ImportTemplateRequest_Data{Data: data}}
		}
		resp, err := stream.CloseAndRecv()
		if err != nil {
			return err
		}
		out, err := render(resp.ProtoReflect())
		if err != nil {
			return err
		}
		return c.reply(out)
	},
}
