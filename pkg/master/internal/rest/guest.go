package rest

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// RestartOptions say how the container is stopped.
type RestartOptions struct {
	Force     bool          `json:"force"`
	TimeoutNs time.Duration `json:"timeout_ns"`
	DryRun    bool          `json:"dry_run"`
}

// restart answers when the container has stopped and its start is stored. It goes on if the client leaves, which matters before store format 6.
var restart = exchange(func(c *call, o RestartOptions) (cluster.Container, error) {
	if o.DryRun {
		req := &vzpb.ContainerOpRequest{OpKey: c.opKey(), Name: c.req.PathValue("container"), Force: o.Force, TimeoutNs: int64(o.TimeoutNs), DryRun: true}
		return client.SubmitRecord[cluster.Container](c.ctx, c.server.cfg.Client, vzpb.ClusterClient.RestartContainer, req)
	}
	ctx, cancel := context.WithTimeout(client.WithKey(context.WithoutCancel(c.ctx), c.opKey()), max(o.TimeoutNs, 0)+10*time.Minute)
	defer cancel()
	op, err := c.server.cfg.Client.Restart(ctx, c.req.PathValue("container"), client.StopOptions{Force: o.Force, Timeout: o.TimeoutNs})
	if err != nil {
		return cluster.Container{}, err
	}
	return op.Accepted.Container, nil
})

var setLogins = composite(func(s *schemas, r *route, op *huma.Operation) {
	jsonBody[client.Logins](s, r, op)
	op.Responses["200"].Content = content(mediaJSON, &huma.Schema{Type: huma.TypeObject})
}, func(c *call) (any, error) {
	l, err := bodyOf[client.Logins](c)
	if err != nil {
		return nil, err
	}
	if l.IsZero() {
		return nil, invalid("passwords, ssh_keys: both are empty; give one of them")
	}
	api := c.server.cfg.Client
	of, err := api.Container(c.ctx, c.req.PathValue("container"))
	if err == nil {
		err = api.SetLogins(c.ctx, of.Container, l)
	}
	return object{}, err
})

// fileParams are the query of the routes for files. A download takes the first two.
var fileParams = []*huma.Param{
	{In: "query", Name: "path", Required: true, Schema: &huma.Schema{Type: huma.TypeString}, Description: "The absolute path in the container."},
	{In: "query", Name: "recursive", Schema: &huma.Schema{Type: huma.TypeBoolean}, Description: "The path is a directory, and the body is a tar of its content."},
	{In: "query", Name: "mode", Schema: &huma.Schema{Type: huma.TypeString}, Description: "Octal, such as 640. Default: that of the existing file, or 644."},
	{In: "query", Name: "owner", Schema: &huma.Schema{Type: huma.TypeString}, Description: "USER or USER:GROUP. Default: that of the existing file, or root."},
}

func (c *call) fileQuery(params []*huma.Param) (query url.Values, recursive bool, err error) {
	if query, err = url.ParseQuery(c.req.URL.RawQuery); err != nil {
		return nil, false, invalid("query: %v", err)
	}
	for name, values := range query {
		if !slices.ContainsFunc(params, func(p *huma.Param) bool { return p.Name == name }) || len(values) > 1 {
			return nil, false, invalidField(name, "query parameter %.40q: unknown, or given twice; see /openapi.json", name)
		}
	}
	if query.Has("recursive") {
		if recursive, err = strconv.ParseBool(cmp.Or(query.Get("recursive"), "true")); err != nil {
			return nil, false, invalidField("recursive", "query parameter recursive: %.40q is neither true nor false", query.Get("recursive"))
		}
	}
	return query, recursive, nil
}

var pullFile = handler{
	raw: true,
	describe: func(_ *schemas, _ *route, op *huma.Operation) {
		op.Parameters = append(op.Parameters, fileParams[:2]...)
		op.Responses["200"].Content = binary(mediaBinary)
	},
	serve: func(c *call) (any, error) {
		if err := c.admit(); err != nil {
			return nil, err
		}
		query, recursive, err := c.fileQuery(fileParams[:2])
		if err != nil {
			return nil, err
		}
		pull := c.server.cfg.Client.PullFile
		if recursive {
			pull = c.server.cfg.Client.PullTree
		}
		return nil, c.sendFile(mediaBinary, func(w io.Writer) error { return pull(c.ctx, c.req.PathValue("container"), query.Get("path"), w) })
	},
}

var pushFile = composite(func(_ *schemas, _ *route, op *huma.Operation) {
	op.Parameters = append(op.Parameters, fileParams...)
	op.RequestBody = &huma.RequestBody{Required: true, Content: binary(mediaBinary)}
	op.Responses["200"].Content = content(mediaJSON, &huma.Schema{Type: huma.TypeObject})
}, func(c *call) (any, error) {
	query, recursive, err := c.fileQuery(fileParams)
	api, name, body := c.server.cfg.Client, c.req.PathValue("container"), c.longBody()
	switch {
	case err != nil:
		return nil, err
	case recursive && (query.Has("mode") || query.Has("owner")):
		return nil, invalidField("recursive", "query parameter recursive: a tar has its own modes, and its files become root's; leave out mode and owner")
	case recursive:
		err = api.PushTree(c.ctx, name, query.Get("path"), body)
	case c.req.ContentLength < 0:
		return nil, problem(http.StatusLengthRequired, "INVALID_ARGUMENT", "the file's size must be known; send Content-Length")
	default:
		err = api.PushFile(c.ctx, name, client.File{Path: query.Get("path"), Size: c.req.ContentLength, Mode: query.Get("mode"), Owner: query.Get("owner")}, body)
	}
	if broken := body.close(); broken != nil && recursive {
		return nil, problem(http.StatusConflict, "PARTIAL", "%v; the directory may be incomplete", broken)
	}
	return object{}, err
})
