// Package app is one invocation of vzctl-cluster: its input and output, the flags that commands share, and its client.
package app

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"time"

	"golang.org/x/term"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/identity"
)

// Invocation is one run of the program: what it reads and writes, and the flags that all commands have.
type Invocation struct {
	BacksUpList bool // "backup list" names a container, and no command

	In   io.Reader
	Out  io.Writer
	Err  io.Writer
	Env  func(string) string
	Now  func() time.Time
	Dial func(addr string, creds credentials.TransportCredentials, opts ...grpc.DialOption) (*grpc.ClientConn, error) // rpc.Dial

	Masters     string
	Config      string // a context's file
	ContextName string
	JSON        bool
	Quiet       bool          // no line for a result
	Verbose     bool          // details also on a terminal
	Yes         bool          // don't ask
	Timeout     time.Duration // 0: the default of the kind of call
	Stale       bool          // any master's own answer will do
	Printed     bool          // the one JSON document is out
	staleSaid   bool          // as of when a stale answer is was told
	unwritten   error         // why stdout lacks some text
	Conn        *cli.Client
	Self        *Self
}

// ExitError passes on the exit code of a command that ran in a container. Nothing is printed for it.
type ExitError int

func (e ExitError) Error() string { return fmt.Sprintf("exit code %d", int(e)) }

// ExitCode is that of the command.
func (e ExitError) ExitCode() int { return int(e) }

// Connect reads the context, and returns the connection for package client. It is made at the first use.
func (a *Invocation) Connect() (*cli.Client, error) {
	if a.Conn == nil {
		who, err := a.Self, error(nil)
		if who == nil {
			if who, err = a.identify(); err != nil {
				return nil, err
			}
		}
		addrs, err := cli.Masters(a.Masters, a.Env("VZ_MASTERS"), who.Masters)
		if err != nil {
			return nil, err
		}
		a.Self = who
		a.Conn = cli.NewClient(addrs, func(addr string) (*grpc.ClientConn, error) { return a.Dial(addr, who.ID.Client(identity.AnyMaster)) })
		a.Conn.Locate = func(ctx context.Context, addr string) ([]string, error) {
			return identity.Locate(ctx, addr, who.ID.Authorities())
		}
	}
	return a.Conn, nil
}

// Window is how long to try: what --timeout says, or the default.
func (a *Invocation) Window(def time.Duration) time.Duration { return cmp.Or(a.Timeout, def) }

// IsTerminal tells whether f is a terminal.
func IsTerminal(f any) bool {
	file, ok := f.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

// API returns the client. If there is no usable context, its calls say so.
func (a *Invocation) API() *client.Client {
	conn, err := a.Connect()
	switch {
	case err != nil:
		return client.Failing(err)
	case a.Stale:
		return client.Over(conn, a.Timeout).Stale(a.tellAge)
	}
	return client.Over(conn, a.Timeout)
}

// Leader is API for a command that cannot do with --stale, although it begins with a read.
func (a *Invocation) Leader() *client.Client {
	if a.Stale {
		return client.Failing(cli.Errorf(cli.Usage, "--stale does not apply: this command needs the leader"))
	}
	return a.API()
}

// tellAge says once how old a stale answer may be.
func (a *Invocation) tellAge(s client.Staleness) {
	age := "the age of this data is unknown"
	if !s.AsOf.IsZero() {
		age = fmt.Sprintf("as of %s, %v ago", s.AsOf.Local().Format("2006-01-02 15:04:05.000"), max(0, a.Now().Sub(s.AsOf)).Round(time.Millisecond))
	}
	if !a.staleSaid {
		a.staleSaid = true
		a.Note("stale: %s (master %s, revision %s)", age, cmp.Or(s.Master, "?"), cmp.Or(s.Revision, "?"))
	}
}

// Open opens a file, or stdin for -.
func (a *Invocation) Open(name string) (io.ReadCloser, error) {
	if name == "-" {
		return io.NopCloser(a.In), nil
	}
	return os.Open(name)
}
