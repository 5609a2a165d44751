package sim

import (
	"context"
	"net"
	"path/filepath"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/vzcluster/vzcluster/pkg/audit"
	"github.com/vzcluster/vzcluster/pkg/master"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// This file lets the tests of a client program use a world.

// WebPort is where masters serve the REST API.
const WebPort = ":7743"

func (w *World) serveWeb(h *masterHost, p *process, cfg *master.Config) {
	if h.audit == nil {
		var err error
		h.audit, err = audit.Open(filepath.Join(w.dir, h.name), h.name)
		w.must(err)
		w.t.Cleanup(func() { h.audit.Close() })
	}
	cfg.Audit, cfg.HTTP = h.audit, &master.HTTPConfig{Listener: w.net.listen(p, h.name+WebPort), Advertise: h.name + WebPort, Rate: 1e6}
}

// Do runs a line of the scenario language.
func (w *World) Do(line string) error { return (&script{w}).run(line) }

// Finish ends all faults, and checks the product's promises.
func (w *World) Finish() error {
	w.finishing.Store(true)
	return w.finish()
}

// Records are what the masters have agreed on.
func (w *World) Records() *store.State { return w.records.View() }

// Masters returns their addresses.
func (w *World) Masters() []string { return w.masterAddrs() }

// Dial is rpc.Dial on the operator's machine.
func (w *World) Dial(addr string, creds credentials.TransportCredentials, opts ...grpc.DialOption) (*grpc.ClientConn, error) {
	return w.net.dialer(w.client.proc)(addr, creds, opts...)
}

// Connect is [net.Dialer.DialContext] there.
func (w *World) Connect(ctx context.Context, _, addr string) (net.Conn, error) {
	return w.net.connect(ctx, w.client.proc, addr)
}

// ByHand accepts that a container loses any amount in a failover.
func (w *World) ByHand(name string) {
	w.truth.note(name, func(h *history) { h.byHand = true })
	if w.lineage != nil {
		_ = w.goingBack(w.ctidOf(name), func() error { return nil })
	}
}

// MayDestroy accepts that a container's last copy is deleted, in a world with [Topology.Tasks].
func (w *World) MayDestroy(ctid string) { w.lineage.mark("destroyed", ctid) }
