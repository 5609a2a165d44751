package app

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// OrderWait is how long start, stop, create and destroy are waited for by default.
const OrderWait = 10 * time.Minute

// Order holds the flags of a command that changes something.
type Order struct {
	Op     string // operation key
	Detach bool
	DryRun bool
	Wait   time.Duration // 0: for ever
}

// Register adds the flags that all changes have.
func (o *Order) Register(f *pflag.FlagSet) {
	f.Var(Checked("KEY", &o.Op, cluster.ValidateOpKey), "op-key",
		"repeat the operation with this key instead of starting a new one: completed work is not repeated")
}

// Command returns cmd with the flags that all changes have.
func (o *Order) Command(cmd *cobra.Command) *cobra.Command {
	o.Register(cmd.Flags())
	return cmd
}

// RegisterWait adds the flags of changes whose result is waited for.
func (o *Order) RegisterWait(f *pflag.FlagSet, def time.Duration) {
	o.registerResult(f, def)
	f.BoolVar(&o.DryRun, "dry-run", false, "check everything, change nothing")
}

// Task returns cmd with the flags of a command that opens a task. It has no dry run: only the node can tell whether a task will succeed.
func (o *Order) Task(cmd *cobra.Command) *cobra.Command {
	o.registerResult(cmd.Flags(), 0)
	return cmd
}

func (o *Order) registerResult(f *pflag.FlagSet, def time.Duration) {
	o.Register(f)
	o.Wait = def
	f.BoolVar(&o.Detach, "detach", false, "don't wait for the result")
	text := "how long to wait for the result (default 10m); the operation continues afterwards"
	if def == 0 {
		text = "how long to wait for the result (default: no limit); the operation continues afterwards"
	}
	f.Var(DurationFlag(&o.Wait), "wait", text)
}

// Key returns the operation's key, made at the first use.
func (o *Order) Key() string {
	if o.Op == "" {
		o.Op = NewKey()
	}
	return o.Op
}

// NewKey makes a random UUID.
func NewKey() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

// Limit returns a context that ends with the time to wait.
func (o *Order) Limit(ctx context.Context) (context.Context, context.CancelFunc) {
	if o.Wait <= 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, o.Wait)
}

// Lost gives an error of a wait its meaning: the order was accepted, so whatever ended the wait, the outcome is not known.
func (o *Order) Lost(ctx context.Context, err error, what string) error {
	e, refused := err.(*cli.Error) // not one that is wrapped together with the reason why the wait has ended
	switch {
	case err == nil:
		return nil
	case refused:
		e.Op = o.Key()
		return e
	case ctx.Err() != nil:
		return Reattach(o.Key(), "detached, "+what+" continues")
	case errors.Is(err, context.DeadlineExceeded):
		return Reattach(o.Key(), fmt.Sprintf("%s is not finished after %v and continues", what, o.Wait))
	case errors.Is(err, cli.ErrWatchLost):
		return Reattach(o.Key(), fmt.Sprintf("%s was accepted, then no master answered (%v)", what, err))
	}
	return err
}

// Reattach is the error for an order that was accepted and is not waited for any longer.
func Reattach(op, why string) error {
	return &cli.Error{Code: cli.UnknownOutcome, Op: op, Retryable: true,
		Message: fmt.Sprintf("%s; operation %s: follow it with 'vzctl-cluster job wait %s'", why, op, op)}
}

// Keyed gives the operation's key to a call of the client.
func (o *Order) Keyed(ctx context.Context) context.Context { return client.WithKey(ctx, o.Key()) }

// Doc returns a JSON document with the members of record, which must have some, and the operation's key as "op".
func (o *Order) Doc(record any) json.Marshaler { return keyedDoc{record, o.Key()} }

type keyedDoc struct {
	record any
	op     string
}

func (d keyedDoc) MarshalJSON() ([]byte, error) {
	members, err := json.Marshal(d.record)
	op, _ := json.Marshal(d.op) // a string does not fail
	return fmt.Appendf(bytes.TrimSuffix(members, []byte("}")), `,"op":%s}`, op), err
}
