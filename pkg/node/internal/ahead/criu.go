package ahead

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"time"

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

	socketName = "ahead.socket"
)

type order struct {
	What, TID int32
	Result    int64
	Registers blocked.Registers
}

const startLimit = 10 * time.Second

// CRIU is one that dumps ahead. Without its client it finishes the process that it holds, lets go of it, and ends. It must not be killed: the code that
// it injects competes with the container's other processes, and may wait long for a processor.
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
	if c.err != nil {
		return false
	}
	if r == nil {
		r = new(blocked.Registers)
	}
	o := order{What: what, TID: int32(tid), Registers: *r}
	var packet bytes.Buffer
	c.err = binary.Write(&packet, binary.NativeEndian, o)
	if c.err == nil {
		_, c.err = c.conn.Write(packet.Bytes())
	}
	if c.err == nil {
		c.err = binary.Read(c.conn, binary.NativeEndian, &o)
	}
	if c.err != nil {
		c.err = fmt.Errorf("criu does not answer: %w", c.err)
		return false
	}
	*r = o.Registers
	return o.Result == 0
}

// End returns when CRIU has ended, and so holds no process.
func (c *CRIU) End() error {
	c.conn.Close()
	return <-c.ended
}
