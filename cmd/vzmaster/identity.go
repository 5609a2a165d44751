package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/rpc"
)

// defaultIdentityDir is apart from --data-dir: a master that starts afresh with an empty one is still who it was.
const defaultIdentityDir = "/etc/vzcluster/master"

// credentials are what a master has besides its data.
type credentials struct {
	id       *identity.Identity
	seal     identity.SealKey
	founding identity.Founding
}

// identity is this master's; at its first start it is fetched with the join token.
func (o *options) identity(ctx context.Context) (c credentials, err error) {
	e := o.enroll
	e.Kind, e.Name, e.Masters = identity.Master, o.id, o.join
	c.id, err = e.Open(ctx)
	if errors.Is(err, os.ErrNotExist) {
		return c, fmt.Errorf("this master is in no cluster yet (nothing in %s): for a new cluster run 'vzmaster init'; to join one create a token with 'vzctl-cluster master token' and give it by --token-file", e.Dir)
	}
	if err != nil {
		return c, err
	}
	if c.seal, err = identity.ReadSealKey(e.Dir); err != nil {
		return c, fmt.Errorf("the masters' key: %w", err)
	}
	c.founding, err = identity.ReadFounding(e.Dir)
	return c, err
}

// connect returns a client that calls the masters at addrs, or those that nodes there know, as this master.
func connect(self *identity.Identity, addrs []string, timeout time.Duration) *client.Client {
	conn := cli.NewClient(slices.Clone(addrs), func(addr string) (*grpc.ClientConn, error) { return rpc.Dial(addr, self.Client(identity.AnyMaster)) })
	conn.Locate = func(ctx context.Context, addr string) ([]string, error) {
		return identity.Locate(ctx, addr, self.Authorities())
	}
	return client.Over(conn, timeout)
}
