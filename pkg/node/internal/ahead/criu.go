package ahead

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"
	"unsafe"

	"github.com/checkpoint-restore/go-criu/v7/rpc"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/vzcluster/vzcluster/pkg/node/criu"
	"github.com/vzcluster/vzcluster/pkg/node/internal/blocked"
)

// Feature is that of our build of CRIU.
const Feature = "dump-ahead"

// The fields that its patch adds to criu_opts.
const (
	optDumpAhead protowire.Number = 1007
	optAheadDir  protowire.Number = 1008
)

// As in criu/vz/ahead.c.
const (
	orderStop int32 = iota
	orderGetRegisters
	orderSetRegisters
	orderDump
	orderRelease
	orderTell

	socketName = "ahead.socket"
)

type order struct {
	What, TID int32
	Result    int64
	Registers blocked.Registers
}

const startLimit = 10 * time.Second

// CRIU is one that dumps ahead. Without its client it finishes the process that it holds, lets go of it, and ends. It is not killed: a thread may wait long for
// a processor to stop on, and only its tracer can then keep its call from ending with EINTR.
type CRIU struct {
	dir   string
	conn  net.Conn
	ended chan error
	err   error // of the connection
}

// Start gives a worker its request. opts name the container's init, and dir as the directory of the images. Call End unless there is an error.
func Start(ctx context.Context, w *criu.Worker, opts *rpc.CriuOpts, dir string) (*CRIU, error) {
	l, err := criu.ListenAmongImages(dir, socketName, 0o600)
	if err != nil {
		w.Kill()
		return nil, err
	}
	defer l.Close()
	defer context.AfterFunc(ctx, func() { l.Close() })()
	opts.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(opts.ProtoReflect().GetUnknown(), optDumpAhead, protowire.VarintType), 1))
	c := &CRIU{dir: dir, ended: make(chan error, 1)}
	go func() {
		defer l.Close()
		c.ended <- w.Dump(context.WithoutCancel(ctx), opts, nil)
	}()
	if err = l.SetDeadline(time.Now().Add(startLimit)); err == nil {
		c.conn, err = l.Accept()
	}
	if err != nil {
		w.Kill()
		return nil, errors.Join(err, <-c.ended)
	}
	return c, nil
}

// order tells whether it was carried out. r goes to CRIU and comes back; it may be nil.
func (c *CRIU) order(what int32, tid int, r *blocked.Registers) bool {
	if r == nil {
		r = new(blocked.Registers)
	}
	o := order{What: what, TID: int32(tid), Registers: *r}
	done := c.exchange(&o, nil)
	*r = o.Registers
	return done
}

// tell comes before orderDump for each thread, and begins with the first.
func (c *CRIU) tell(tid int, f *facts) bool {
	return c.exchange(&order{What: orderTell, TID: int32(tid)}, bytesOf(f))
}

func (c *CRIU) exchange(o *order, more []byte) bool {
	if c.err != nil {
		return false
	}
	if _, c.err = c.conn.Write(slices.Concat(bytesOf(o), more)); c.err == nil {
		_, c.err = io.ReadFull(c.conn, bytesOf(o))
	}
	if c.err != nil {
		c.err = fmt.Errorf("criu does not answer: %w", c.err)
	}
	return c.err == nil && o.Result == 0
}

func bytesOf[T order | facts](v *T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(v)), unsafe.Sizeof(*v))
}

// End returns when CRIU has ended, and so holds no process.
func (c *CRIU) End() error {
	c.conn.Close()
	return <-c.ended
}
