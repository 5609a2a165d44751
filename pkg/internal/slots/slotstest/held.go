package slotstest

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/test/bufconn"
)

// Server serves on a listener until the context ends. The functions that take one run it in memory, and in virtual time.
type Server func(context.Context, net.Listener) error

// sources gives its connections so many addresses in turn.
type sources struct {
	net.Listener
	count, next int64
}

type fromSource struct {
	net.Conn
	n int64
}

func (f fromSource) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(10, 0, byte(f.n>>8), byte(f.n))}
}

// Read reports a timeout as a socket does. TLS takes that of bufconn for the end.
func (f fromSource) Read(p []byte) (int, error) {
	n, err := f.Conn.Read(p)
	if os.IsTimeout(err) {
		err = os.ErrDeadlineExceeded
	}
	return n, err
}

func (l *sources) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if l.next++; err != nil {
		return nil, net.ErrClosed
	}
	return fromSource{c, l.next % l.count}, nil
}

// Talk runs a client, whose connections come from so many addresses.
func (serve Server) Talk(t *testing.T, addresses int64, client func(dial func() net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		lis := bufconn.Listen(16 << 10)
		defer time.Sleep(time.Minute) // a server may linger over a connection that has ended
		defer lis.Close()
		go func() { _ = serve(t.Context(), &sources{Listener: lis, count: addresses}) }()
		var all []net.Conn
		client(func() net.Conn {
			c, err := lis.Dial()
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, c)
			synctest.Wait()
			return c
		})
		for _, c := range all {
			c.Close()
		}
	})
}

// Keeps fails unless the server keeps count connections that are silent after greet, which may be nil. No time passes, so none times out.
func (serve Server) Keeps(t *testing.T, count, addresses int64, greet func(net.Conn)) (err error) {
	serve.Talk(t, addresses, func(dial func() net.Conn) {
		var closed atomic.Int64
		for range count {
			c := dial()
			go func() {
				if greet != nil {
					greet(c)
				}
				_, _ = io.Copy(io.Discard, c)
				closed.Add(1)
			}()
			synctest.Wait()
		}
		if n := closed.Load(); n > 0 {
			err = fmt.Errorf("%d are closed", n)
		}
	})
	return err
}

// Lasts returns how long the server keeps a connection that is silent after greet, which may be nil.
func (serve Server) Lasts(t *testing.T, greet func(net.Conn)) (d time.Duration) {
	serve.Talk(t, 1, func(dial func() net.Conn) {
		c, begun := dial(), time.Now()
		if greet != nil {
			greet(c)
		}
		_, _ = io.Copy(io.Discard, c)
		d = time.Since(begun)
	})
	return d
}
