package client

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/internal/clienterr"
	"github.com/vzcluster/vzcluster/pkg/internal/masterconn"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Method is a unary call of the Cluster service, such as vzpb.ClusterClient.ListJobs.
type Method[Req, Resp any] func(vzpb.ClusterClient, context.Context, Req, ...grpc.CallOption) (Resp, error)

func (m Method[Req, Resp]) call(req Req, resp *Resp) masterconn.Call {
	return func(ctx context.Context, stub vzpb.ClusterClient, opts ...grpc.CallOption) (err error) {
		*resp, err = m(stub, ctx, req, opts...)
		return err
	}
}

// Query makes a call that changes nothing.
func Query[Req, Resp any](ctx context.Context, c *Client, m Method[Req, Resp], req Req) (resp Resp, err error) {
	err = c.read(ctx, m.call(req, &resp))
	return resp, err
}

// Keyed is a request with an operation key. [Key] makes one.
type Keyed interface{ GetOpKey() string }

// Submit makes a change.
func Submit[Req Keyed, Resp any](ctx context.Context, c *Client, m Method[Req, Resp], req Req) (resp Resp, err error) {
	err = c.change(ctx, req.GetOpKey(), m.call(req, &resp))
	return resp, err
}

// QueryRecord is [Query] for an answer that holds a T as JSON.
func QueryRecord[T, Req any, Resp jsonResponse](ctx context.Context, c *Client, m Method[Req, Resp], req Req) (T, error) {
	return Record[T](Query(ctx, c, m, req))
}

// SubmitRecord is [Submit] for an answer that holds a T as JSON.
func SubmitRecord[T any, Req Keyed, Resp jsonResponse](ctx context.Context, c *Client, m Method[Req, Resp], req Req) (T, error) {
	return Record[T](Submit(ctx, c, m, req))
}

// pollPeriod is how often a record is read that has no watch.
const pollPeriod = 250 * time.Millisecond

// PollRecord repeats [QueryRecord] until done says yes. It returns the last record that it has read, also with an error.
func PollRecord[T, Req any, Resp jsonResponse](ctx context.Context, c *Client, m Method[Req, Resp], req Req, done func(T) bool) (T, error) {
	return poll(ctx, func() (T, error) { return QueryRecord[T](ctx, c, m, req) }, done)
}

func poll[T any](ctx context.Context, read func() (T, error), done func(T) bool) (last T, _ error) {
	for {
		now, err := read()
		if err != nil {
			return last, err
		}
		if last = now; done(now) {
			return last, nil
		}
		if err := wait.Sleep(ctx, pollPeriod); err != nil {
			return last, err
		}
	}
}

// only reads the object that a list was asked for by its name. kind is as in "node".
func only[R, T any](kind, name string, list []R, err error, convert func(R) (T, error)) (T, error) {
	if err == nil && (name == "" || len(list) != 1) {
		err = clienterr.Errorf(NotFound, "no %s %q", kind, name)
	}
	if err != nil {
		return *new(T), err
	}
	return convert(list[0])
}

func recordOf[T any, R jsonResponse](r R) (T, error) { return Record[T](r, nil) }

// jsonResponse is an answer that holds a record.
type jsonResponse interface{ GetJson() []byte }

// Record decodes the JSON of an answer, or passes on the error of its call.
func Record[T any](r jsonResponse, err error) (T, error) {
	var v T
	if err == nil {
		err = Decode(r.GetJson(), &v)
	}
	return v, err
}

// Records is [Record] for a list.
func Records[T any, R jsonResponse](list []R, err error) ([]T, error) {
	all := make([]T, len(list))
	for i := 0; i < len(list) && err == nil; i++ {
		all[i], err = Record[T](list[i], nil)
	}
	return all, err
}

// Decode reads a JSON field of an answer. It leaves v as it is if the field is absent.
func Decode(b []byte, v any) error {
	if len(b) == 0 {
		return nil
	}
	if err := json.Unmarshal(b, v); err != nil {
		return fmt.Errorf("decode answer: %w", err)
	}
	return nil
}

// Paged is a request for a list.
type Paged interface {
	proto.Message
	GetPage() *vzpb.Page
}

// QueryPages yields the elements of all pages of a list. An error is the last thing that it yields. first must have a Page; list takes the
// elements out of an answer, and convert reads each.
func QueryPages[T, R any, Req Paged, Resp interface{ GetNextPageToken() string }](ctx context.Context, c *Client,
	m Method[Req, Resp], first Req, list func(Resp) []R, convert func(R) (T, error)) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		for req := proto.CloneOf(first); ; {
			page, err := Query(ctx, c, m, req)
			if err != nil {
				yield(*new(T), err)
				return
			}
			for _, r := range list(page) {
				if v, err := convert(r); !yield(v, err) || err != nil {
					return
				}
			}
			if req.GetPage().Token = page.GetNextPageToken(); req.GetPage().Token == "" {
				return
			}
		}
	}
}

// Collect reads a list to its end.
func Collect[T any](list iter.Seq2[T, error]) ([]T, error) {
	all := []T{}
	for v, err := range list {
		if err != nil {
			return nil, err
		}
		all = append(all, v)
	}
	return all, nil
}
