package identity_test

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/test/bufconn"

	"github.com/vzcluster/vzcluster/internal/limittest"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/pkg/internal/slots/slotstest"
	"github.com/vzcluster/vzcluster/pkg/rpc"
)

// wire is a network in memory, with source addresses.
type wire struct {
	*bufconn.Listener
	next chan net.IP
}

type from struct {
	net.Conn
	ip net.IP
}

func (f from) RemoteAddr() net.Addr { return &net.TCPAddr{IP: f.ip} }

func newWire(t *testing.T) *wire {
	w := &wire{bufconn.Listen(16 << 10), make(chan net.IP, 1)}
	t.Cleanup(func() { w.Close() })
	return w
}

func (w *wire) Accept() (net.Conn, error) {
	c, err := w.Listener.Accept()
	if err != nil {
		return nil, net.ErrClosed
	}
	return from{c, <-w.next}, nil
}

func (w *wire) dial(t *testing.T, source int) net.Conn {
	w.next <- net.IPv4(10, 0, byte(source>>8), byte(source))
	c, err := w.Dial()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	synctest.Wait()
	return c
}

// serve greets everybody whom the credentials let in.
func (w *wire) serve(creds credentials.TransportCredentials) {
	for {
		raw, err := w.Accept()
		if err != nil {
			return
		}
		go func() {
			c, _, err := creds.ServerHandshake(raw)
			if err != nil {
				raw.Close()
				return
			}
			greet(c)
		}()
	}
}

func greet(c net.Conn) {
	defer c.Close()
	_, _ = c.Write([]byte{1})
	_, _ = c.Read(make([]byte, 1))
}

func greeted(creds credentials.TransportCredentials, raw net.Conn) (net.Conn, error) {
	c, _, err := creds.ClientHandshake(context.Background(), identity.AnyMaster, raw)
	if err == nil {
		_, err = c.Read(make([]byte, 1))
	}
	return c, err
}

func TestHandshakeSlots(t *testing.T) {
	const honest = 1
	for name, source := range map[string]func(i int) int{
		"another source": func(int) int { return 2 }, "the same source": func(int) int { return honest }, "many sources": func(i int) int { return 2 + i },
	} {
		for _, port := range []string{"master", "agent"} {
			t.Run(port+"/"+name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w, creds, server := newWire(t), identitytest.Server(), identity.AnyMaster
					if port == "agent" {
						creds, server = identitytest.Node("n1").NodeServer(nil), identity.AnyNode
					}
					go w.serve(creds)
					for i := range 1100 {
						w.dial(t, source(i))
					}
					if _, err := greeted(identitytest.Master("m2").Client(server), w.dial(t, honest)); err != nil {
						t.Error(err)
					}
				})
			})
		}
	}
}

// The Raft port shares the slots of its master's API.
func TestHandshakeSlotsOfListener(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		raft, api, id := newWire(t), newWire(t), identitytest.Master("m1")
		id.Listen(raft, identity.Master)
		go api.serve(id.Server())
		for range 1100 {
			raft.dial(t, 2)
		}
		if _, err := greeted(identitytest.Client(), api.dial(t, 1)); err != nil {
			t.Error(err)
		}
	})
}

func TestSlotsForJoining(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWire(t)
		go w.serve(identitytest.Server())
		creds, err := identity.Anonymous([]byte(identitytest.Authority().Certificate))
		if err != nil {
			t.Fatal(err)
		}
		for range 130 {
			_, _ = greeted(creds, w.dial(t, 2))
		}
		if _, err := greeted(creds, w.dial(t, 1)); err != nil {
			t.Error(err)
		}
	})
}

// A master keeps its connections to the nodes, and must not go on using one to a host that was removed or replaced.
func TestRevocationCutsOutgoingConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, master := newWire(t), identitytest.Master("m1")
		go w.serve(identitytest.Node("n1").NodeServer(nil))
		c, err := greeted(master.Client(identity.AnyNode), w.dial(t, 1))
		if err != nil {
			t.Fatal(err)
		}
		master.Revoke([]cluster.Revocation{{Kind: string(identity.Node), Name: "n1", Upto: 1}})
		if _, err := c.Write([]byte{1}); err == nil {
			t.Error("the connection to the removed node is open")
		}
	})
}

func TestLimitsForStrangers(t *testing.T) {
	api := slotstest.Server(func(ctx context.Context, lis net.Listener) error {
		return rpc.Serve(ctx, rpc.NewServer(identitytest.Server()), lis)
	})
	raft := slotstest.Server(func(_ context.Context, lis net.Listener) error {
		_, err := identitytest.Master("m1").Listen(lis, identity.Master).Accept()
		return err
	})
	for name, s := range map[string]slotstest.Server{"API": api, "Raft": raft} {
		t.Run(name, func(t *testing.T) {
			limittest.Try(t, "unknown connections from one address", func(t *testing.T, n int64) error { return s.Keeps(t, n, 1, nil) })
			limittest.Try(t, "unknown connections", func(t *testing.T, n int64) error { return s.Keeps(t, n, n, nil) })
			limittest.Measured(t, "time for a TLS handshake", s.Lasts(t, nil))
		})
	}
	creds, err := identity.Anonymous([]byte(identitytest.Authority().Certificate))
	if err != nil {
		t.Fatal(err)
	}
	join := func(raw net.Conn) {
		if c, _, err := creds.ClientHandshake(context.Background(), identity.AnyMaster, raw); err == nil {
			_, _ = io.WriteString(c, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00") // and no settings
		}
	}
	limittest.Try(t, "connections without a certificate from one address", func(t *testing.T, n int64) error { return api.Keeps(t, n, 1, join) })
	limittest.Try(t, "connections without a certificate", func(t *testing.T, n int64) error { return api.Keeps(t, n, n, join) })
	greeter := slotstest.Server(func(_ context.Context, lis net.Listener) error { // gRPC would end a silent one by itself
		raw, err := lis.Accept()
		if err == nil {
			_, _, err = identitytest.Server().ServerHandshake(raw)
		}
		return err
	})
	limittest.Measured(t, "time of such a connection", greeter.Lasts(t, join))
}
