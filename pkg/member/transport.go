package member

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/vzcluster/vzcluster/pkg/internal/slots"
)

// transport is memberlist's, but it limits incoming streams, and a member that ends does not wait for one that does not answer.
type transport struct {
	*memberlist.NetTransport
	ctx     context.Context
	streams chan net.Conn
	end     func()
}

func newTransport(ctx context.Context, below *memberlist.NetTransport) transport {
	ended := make(chan struct{})
	t := transport{below, ctx, make(chan net.Conn), sync.OnceFunc(func() { close(ended) })}
	go func() {
		var pool slots.Pool
		for {
			select {
			case raw := <-below.StreamCh():
				if c, ok := pool.Admit(raw, slots.Strangers); ok {
					select {
					case t.streams <- c:
					case <-time.After(streamTimeout): // nobody reads them while a member is set up or ends
						c.Close()
					}
				}
			case <-ended:
				return
			}
		}
	}()
	return t
}

func (t transport) StreamCh() <-chan net.Conn { return t.streams }

func (t transport) Shutdown() error {
	defer t.end()
	return t.NetTransport.Shutdown()
}

func (t transport) DialAddressTimeout(a memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return (&net.Dialer{Timeout: timeout}).DialContext(t.ctx, "tcp", a.Addr)
}
