package slotstest

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/test/bufconn"
)

type oneSource struct{ net.Listener }

type fromSource struct{ net.Conn }

func (fromSource) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1)} }

func (l oneSource) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return fromSource{c}, err
}

// Held returns how many of count idle connections of one source a server keeps. It runs in memory, and no time passes, so none times out.
func Held(t *testing.T, count int, serve func(context.Context, net.Listener) error) (held int) {
	synctest.Test(t, func(t *testing.T) {
		lis := bufconn.Listen(1024)
		go func() { _ = serve(t.Context(), oneSource{lis}) }()
		var closed atomic.Int64
		for range count {
			c, err := lis.Dial()
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			go func() {
				_, _ = c.Read(make([]byte, 1))
				closed.Add(1)
			}()
		}
		synctest.Wait()
		held = count - int(closed.Load())
	})
	return held
}
