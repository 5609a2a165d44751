package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const enrollTimeout = 2 * time.Minute

func enrollCommand() *cobra.Command {
	var o options
	var user string
	var masters []string
	c := &cobra.Command{
		Use:   "enroll --id NAME --join HOST:PORT,... --token-file FILE [--user NAME]",
		Short: "Exchange a join token for this master's certificate, without starting the master",
		Long: "Exchanges a join token for this master's certificate, without starting the master. With --user it also adds an administrator, and gives\n" +
			"the context to the user who runs this, unless that user has a context for the cluster.",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if err := cluster.ValidateNodeName(o.id); err != nil {
				return fmt.Errorf("--id: %w", err)
			}
			if len(o.join) == 0 {
				return errors.New("--join is needed: the API address of a master or node")
			}
			if user != "" {
				if err := cluster.ValidateUserName(user); err != nil {
					return err
				}
			}
			ctx, cancel := context.WithTimeout(c.Context(), enrollTimeout)
			defer cancel()
			who, err := o.identity(ctx)
			if err != nil || user == "" {
				return err
			}
			return addAdmin(ctx, who.id, user, o.join, masters, c.OutOrStdout())
		},
	}
	f := c.Flags()
	f.StringVar(&o.id, "id", "", "permanent name of this master")
	f.StringSliceVar(&o.join, "join", nil, "API addresses of other masters, or of nodes, which know them")
	o.enroll.Flags(f, defaultIdentityDir)
	f.StringVar(&user, "user", "", "name of an administrator to add")
	f.StringSliceVar(&masters, "masters", nil, "addresses that the context has before those of the present masters")
	return c
}

// addAdmin has the masters at join certify a new administrator, which a master may ask for.
func addAdmin(ctx context.Context, self *identity.Identity, user string, join, masters []string, out io.Writer) error {
	all, err := cli.DefaultContexts(os.Getenv)
	if err != nil {
		return err
	}
	have, err := all.List()
	if err != nil || slices.ContainsFunc(have, func(c cli.Context) bool { return c.ClusterID == self.Self().Cluster }) {
		return err
	}
	key, err := identity.NewRequest()
	if err != nil {
		return err
	}
	others := connect(self, join, enrollTimeout)
	defer others.Close()
	req := &vzpb.AddUserRequest{OpKey: rand.Text(), Name: user, Role: string(cluster.RoleAdmin), Csr: key.CSR}
	resp, err := client.Submit(ctx, others, vzpb.ClusterClient.AddUser, req)
	if client.Is(err, cli.Conflict) {
		return fmt.Errorf("user %s was not added (%w); if it is left from an earlier master of this name, run 'vzctl-cluster user remove %[1]s' on another", user, err)
	} else if err != nil {
		return fmt.Errorf("add user %s: %w", user, err)
	}
	text, err := key.Complete([]byte(resp.Certificates))
	if err != nil {
		return err
	}
	c := cli.Context{Name: "default", ClusterID: resp.ClusterId, Masters: masters}
	for _, addr := range slices.Concat(resp.Masters, join) {
		if !slices.Contains(c.Masters, addr) {
			c.Masters = append(c.Masters, addr)
		}
	}
	if c, err = c.WithIdentity(text, []byte(resp.Trust)); err != nil {
		return err
	}
	path, err := new(founder).save(c)
	if err == nil {
		fmt.Fprintf(out, "administrator %s: %s\n", user, path)
	}
	return err
}
