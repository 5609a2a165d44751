package node

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// formerGateway has connections that take so many bytes, with their slices.
type formerGateway struct {
	vzpb.UnimplementedNodeServer
	bytes int
}

func (f formerGateway) GetConnections(_ *vzpb.GatewayRequest, stream grpc.ServerStreamingServer[vzpb.TrackedConnections]) (err error) {
	const slice = 24
	entry := make([]byte, 1_000_000)
	for left := f.bytes; left > 0 && err == nil; left -= len(entry) + slice {
		err = stream.Send(&vzpb.TrackedConnections{Entries: [][]byte{entry[:min(len(entry), left-slice)]}})
	}
	return err
}

func TestLimitOfAHandover(t *testing.T) {
	limittest.Try(t, "connections that a gateway hands over", func(t *testing.T, n int64) (err error) {
		synctest.Test(t, func(t *testing.T) {
			lis, server := bufconn.Listen(1<<20), grpc.NewServer()
			vzpb.RegisterNodeServer(server, formerGateway{bytes: int(n)})
			go server.Serve(lis)
			defer server.Stop()
			dial := func(string, credentials.TransportCredentials, ...grpc.DialOption) (*grpc.ClientConn, error) {
				return grpc.NewClient("passthrough:n1", grpc.WithTransportCredentials(insecure.NewCredentials()),
					grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return lis.DialContext(ctx) }))
			}
			var network cluster.NodeNetwork
			network.Role.From = "n1"
			g := &gateways{a: &Agent{cfg: Config{Name: "n2", Identity: identitytest.Node("n2"), Dial: dial}}}
			_, err = g.fetchConnections(t.Context(), network)
		})
		return err
	})
}
