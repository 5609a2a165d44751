package main

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// method is a unary call of the Cluster service, such as vzpb.ClusterClient.ListJobs.
type method[Req, Resp any] func(vzpb.ClusterClient, context.Context, Req, ...grpc.CallOption) (Resp, error)

// query makes a call that changes nothing.
func query[Req, Resp any](ctx context.Context, a *app, m method[Req, Resp], req Req) (resp Resp, err error) {
	err = a.read(ctx, func(ctx context.Context, stub vzpb.ClusterClient, opts ...grpc.CallOption) (err error) {
		resp, err = m(stub, ctx, req, opts...)
		return err
	})
	return resp, err
}

// submit makes a call that carries an operation key.
func submit[Req interface{ GetOpKey() string }, Resp any](ctx context.Context, a *app, m method[Req, Resp], req Req) (resp Resp, err error) {
	err = a.mutate(ctx, req.GetOpKey(), func(ctx context.Context, stub vzpb.ClusterClient, opts ...grpc.CallOption) (err error) {
		resp, err = m(stub, ctx, req, opts...)
		return err
	})
	return resp, err
}

// pagedResponse is one page of a list.
type pagedResponse interface {
	proto.Message
	GetNextPageToken() string
}

// queryAll fetches every page of a list and merges them. req must have a Page.
func queryAll[Req interface{ GetPage() *vzpb.Page }, Resp pagedResponse](ctx context.Context, a *app, m method[Req, Resp], req Req) (Resp, error) {
	all, err := query(ctx, a, m, req)
	for page := all; err == nil && page.GetNextPageToken() != ""; {
		req.GetPage().Token = page.GetNextPageToken()
		if page, err = query(ctx, a, m, req); err == nil {
			proto.Merge(all, page)
		}
	}
	return all, err
}
