package client

import (
	"cmp"
	"context"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// PreviewCreate returns the error with which the masters would refuse [Client.Create] now. It changes nothing.
// assumeTemplate is for a template that is yet to be imported.
func (c *Client) PreviewCreate(ctx context.Context, n NewContainer, assumeTemplate bool) error {
	req, err := n.request(ctx)
	if err == nil {
		req.DryRun, req.AssumeTemplate = true, assumeTemplate
		_, err = Query(ctx, c, vzpb.ClusterClient.CreateContainer, req)
	}
	return err
}

// PreviewUpdate is the same for [Client.Update]. It is refused before [cluster.Format6] is in force.
func (c *Client) PreviewUpdate(ctx context.Context, name string, ch Change) error {
	req, err := ch.request(ctx, name)
	if err = cmp.Or(err, c.RequireFormat(ctx, cluster.Format6, "a dry run of a change")); err == nil {
		req.DryRun = true
		_, err = Query(ctx, c, vzpb.ClusterClient.SetContainer, req)
	}
	return err
}

// PreviewDestroy is the same for [Client.Destroy].
func (c *Client) PreviewDestroy(ctx context.Context, name string, force bool) error {
	_, err := Query(ctx, c, vzpb.ClusterClient.DestroyContainer, &vzpb.ContainerOpRequest{OpKey: Key(ctx), Name: name, Force: force, DryRun: true})
	return err
}
