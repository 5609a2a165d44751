package api

import (
	"context"
	"encoding/json"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/peers"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func answersSurveys(n *cluster.Node) bool {
	return n.State == cluster.NodeOnline && n.Info.Features.Format >= cluster.Format6
}

// askNodes puts a question to all nodes at once, and calls take with one decoded answer at a time.
func askNodes[T any, R interface{ GetJson() []byte }](ctx context.Context, s *Server, nodes []cluster.Node,
	call func(vzpb.NodeClient) (R, error), take func(node string, answer T, err error),
) {
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(func() {
			var answer T
			resp, err := askNode(ctx, s, n, call)
			if err == nil {
				err = json.Unmarshal(resp.GetJson(), &answer)
			}
			mu.Lock()
			defer mu.Unlock()
			take(n.Name, answer, err)
		})
	}
	wg.Wait()
}

// askNode asks twice if need be: a connection from before the host's last boot fails at its first use.
func askNode[R any](ctx context.Context, s *Server, n cluster.Node, call func(vzpb.NodeClient) (R, error)) (resp R, err error) {
	for range 2 {
		var conn *grpc.ClientConn
		if conn, err = s.peers.Conns.Ready(ctx, peers.NodeAt(n)); err == nil {
			resp, err = call(vzpb.NewNodeClient(conn))
		}
		if status.Code(err) != codes.Unavailable {
			break
		}
	}
	return resp, err
}
