package client

import (
	"context"
	"encoding/json"
	"io"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/clienterr"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Templates lists the templates.
func (c *Client) Templates(ctx context.Context) ([]cluster.Template, error) {
	r, err := Query(ctx, c, vzpb.ClusterClient.ListTemplates, &vzpb.ListTemplatesRequest{})
	return Records[cluster.Template](r.GetTemplates(), err)
}

// ImportTemplate stores a root file system as a template: a tar of size bytes, plain or compressed with gzip or zstd. It reads the tar
// again if it has to turn to another master.
func (c *Client) ImportTemplate(ctx context.Context, name string, tar io.ReaderAt, size int64) (cluster.Template, error) {
	return c.ImportImage(ctx, name, tar, size, nil)
}

// ImportImage is [Client.ImportTemplate] for the merged layers of an OCI image, whose configuration application containers run by. image may
// be nil. Masters before store format 6 drop it, and the result then has none.
func (c *Client) ImportImage(ctx context.Context, name string, tar io.ReaderAt, size int64, image *cluster.Image) (cluster.Template, error) {
	h := &vzpb.ImportTemplateRequest_Header{OpKey: Key(ctx), Name: name, Size: uint64(size)}
	if image != nil {
		h.ImageJson, _ = json.Marshal(image) // it has only strings
	}
	var resp *vzpb.TemplateResponse
	err := c.Untimed().change(ctx, h.OpKey, func(ctx context.Context, stub vzpb.ClusterClient, opts ...grpc.CallOption) (err error) {
		resp, err = sendTemplate(ctx, stub, h, io.NewSectionReader(tar, 0, size), opts...)
		return err
	})
	return Record[cluster.Template](resp, err)
}

// StreamTemplate is [Client.ImportTemplate] for a tar that can be read only once. It is never sent twice.
func (c *Client) StreamTemplate(ctx context.Context, name string, tar io.Reader, size int64) (cluster.Template, error) {
	stub, err := c.stream(ctx)
	if err != nil {
		return cluster.Template{}, err
	}
	resp, err := sendTemplate(ctx, stub, &vzpb.ImportTemplateRequest_Header{OpKey: Key(ctx), Name: name, Size: uint64(size)}, tar)
	if err != nil && !Is(err, Internal) {
		err = clienterr.StreamError(ctx, err)
	}
	return Record[cluster.Template](resp, err)
}

func sendTemplate(ctx context.Context, stub vzpb.ClusterClient, h *vzpb.ImportTemplateRequest_Header, tar io.Reader, opts ...grpc.CallOption) (*vzpb.TemplateResponse, error) {
	ctx, cancel := context.WithCancel(ctx) // ends the stream if the tar cannot be read to its end
	defer cancel()
	stream, err := stub.ImportTemplate(ctx, opts...)
	if err != nil {
		return nil, err
	}
	next := &vzpb.ImportTemplateRequest{Part: &vzpb.ImportTemplateRequest_Header_{Header: h}}
	for left := int64(h.Size); stream.Send(next) == nil && left > 0; left -= chunk { // why a Send fails shows at CloseAndRecv
		buf := make([]byte, min(chunk, left))
		if _, err := io.ReadFull(tar, buf); err != nil {
			return nil, clienterr.Errorf(Internal, "read template: %v", err)
		}
		next = &vzpb.ImportTemplateRequest{Part: &vzpb.ImportTemplateRequest_Data{Data: buf}}
	}
	return stream.CloseAndRecv()
}

// RemoveTemplate removes a template. Containers that were created from it are not affected.
func (c *Client) RemoveTemplate(ctx context.Context, name string) error {
	_, err := Submit(ctx, c, vzpb.ClusterClient.RemoveTemplate, &vzpb.RemoveTemplateRequest{OpKey: Key(ctx), Name: name})
	return err
}
