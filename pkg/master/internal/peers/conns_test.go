package peers

import (
	"net"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/pkg/rpc"
)

// TestReadyWaitsForRestart: a connection whose other end was down a moment ago stands again when a call needs it.
func TestReadyWaitsForRestart(t *testing.T) {
	lis, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := lis.Addr().String()
	lis.Close() // the agent is down
	c := &Conns{dial: rpc.Dial, id: identitytest.Master("m1")}
	defer c.Close()
	conn, err := c.Get(Endpoint{addr: addr, name: identity.AnyMaster})
	if err != nil {
		t.Fatal(err)
	}
	conn.Connect()
	for conn.GetState() != connectivity.TransientFailure {
		conn.WaitForStateChange(t.Context(), conn.GetState())
	}
	if lis, err = net.Listen("tcp", addr); err != nil { // and back
		t.Fatal(err)
	}
	srv := rpc.NewServer(identitytest.Server())
	defer srv.Stop()
	go srv.Serve(lis)
	if conn, err = c.Ready(t.Context(), Endpoint{addr: addr, name: identity.AnyMaster}); err != nil || conn.GetState() != connectivity.Ready {
		t.Errorf("after the restart: %v, %v", conn.GetState(), err)
	}
}

func TestEachBootOfANodeGetsItsOwnConnection(t *testing.T) {
	c := &Conns{dial: rpc.Dial, id: identitytest.Master("m1")}
	defer c.Close()
	get := func(boot string) *grpc.ClientConn {
		conn, err := c.Get(NodeAt(cluster.Node{Name: "n1", BootID: boot, Info: cluster.NodeInfo{Address: "127.0.0.1:1"}})) // nothing connects before a call
		if err != nil {
			t.Fatal(err)
		}
		return conn
	}
	first, again, second := get("a"), get("a"), get("b")
	if first != again || second == first || first.GetState() != connectivity.Shutdown {
		t.Errorf("the first boot has %p and %p (%v), the second %p", first, again, first.GetState(), second)
	}
	if get("a") != second || get("b") != second {
		t.Error("a caller with an old record has replaced the connection")
	}
}
