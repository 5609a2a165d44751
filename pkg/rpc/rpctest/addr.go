// Package rpctest has what tests with servers on the real loopback network need.
package rpctest

import (
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"testing"
)

var given atomic.Uint32

// FreeAddr returns a host and port for a server that others have to know of before it listens, or that is started again. The kernel offers
// a port that nobody holds more than once, so each call has a loopback address of its own, at which no outgoing connection begins either.
func FreeAddr(t testing.TB) string {
	t.Helper()
	n := given.Add(1)
	lis, err := net.Listen("tcp", fmt.Sprintf("127.%d.%d.%d:0", 1+os.Getpid()%254, byte(n>>8), byte(n)))
	if err != nil {
		t.Fatal(err)
	}
	defer lis.Close()
	return lis.Addr().String()
}
