package kind

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

// master knows one operation, which has made the object 101.
type master struct {
	vzpb.UnimplementedClusterServer
	key chan string
}

func (m master) GetOperation(_ context.Context, r *vzpb.GetOperationRequest) (*vzpb.GetOperationResponse, error) {
	if r.OpKey != <-m.key {
		return nil, status.Error(codes.NotFound, "no such operation")
	}
	b, err := json.Marshal(cluster.Operation{Key: r.OpKey, Object: "101"})
	return &vzpb.GetOperationResponse{Json: b}, err
}

func newCall(t *testing.T, m master) *Call {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	vzpb.RegisterClusterServer(server, m)
	go server.Serve(l)
	t.Cleanup(server.Stop)
	c := client.Over(cli.NewClient([]string{l.Addr().String()}, func(addr string) (*grpc.ClientConn, error) {
		return grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
	}), 0)
	t.Cleanup(c.Close)
	return &Call{Client: c, Notes: map[string]string{}, diags: &diag.Diagnostics{}}
}

func thing() Kind {
	return Kind{Name: "thing", Attributes: []Attribute{{Name: "id", Mode: Computed}, {Name: "a"}, {Name: "b"}},
		Read: func(_ context.Context, _ *Call, prior object.Object) (object.Object, error) {
			return object.Object{"id": prior["id"], "a": "new", "b": "old"}, nil
		}}
}

func TestLostAnswerLeavesNoOrphan(t *testing.T) {
	for _, carriedOut := range []bool{true, false} {
		m, k, deleted := master{key: make(chan string, 1)}, thing(), ""
		k.Create = func(ctx context.Context, c *Call, _ object.Object) (string, error) {
			m.key <- map[bool]string{true: client.Key(c.Creating(ctx))}[carriedOut]
			return "", cli.Errorf(client.UnknownOutcome, "no answer")
		}
		k.Delete = func(_ context.Context, _ *Call, prior object.Object) error { deleted = prior.Text("id"); return nil }
		c := newCall(t, m)
		state, err := k.create(t.Context(), c, object.Object{"id": object.Unknown})
		if err == nil || state == nil || !object.Known(state) {
			t.Fatalf("state %v, error %v", state, err)
		}
		if err := k.delete(t.Context(), c, state); err != nil || (deleted == "101") != carriedOut {
			t.Errorf("carried out: %v; deleted %q, error %v", carriedOut, deleted, err)
		}
	}
}

func TestFailedUpdateStoresTheTruth(t *testing.T) {
	k := thing()
	k.Update = func(context.Context, *Call, object.Object, object.Object) error { return errors.New("half done") }
	state, err := k.update(t.Context(), &Call{}, object.Object{"id": "1", "a": "old", "b": "old"}, object.Object{"id": "1", "a": "new", "b": "new"})
	if err == nil || !object.Equal(state, object.Object{"id": "1", "a": "new", "b": "old"}) {
		t.Errorf("state %v, error %v", state, err)
	}
}
