package main

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/pkg/master"
)

// founder is the command line of `vzmaster init`.
type founder struct {
	id, dir, user, context, tokenDir string
	masters, joinMasters, joinNodes  []string
	life                             time.Duration
}

func initCommand() *cobra.Command {
	var o founder
	c := &cobra.Command{
		Use:   "init [--id NAME] [--masters HOST:PORT,...]",
		Short: "Initialize a new cluster: its certificate authority, this master's identity, the first administrator",
		Long: "Creates what the members of a new cluster need to authenticate each other: a certificate authority, the identity of this master, and a\n" +
			"context file with which vzctl-cluster is its first administrator. Then start this master with --bootstrap. Nothing is sent anywhere,\n" +
			"and a host that has an identity already is left alone.\n\n" +
			"Join tokens for the other hosts can be created right away, a file for each in --token-dir; or later with 'vzctl-cluster node token' and\n" +
			"'vzctl-cluster master token'.",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return o.run(time.Now(), c.OutOrStdout()) },
	}
	f := c.Flags()
	f.StringVar(&o.id, "id", "", "permanent name of this master (default: the host's name)")
	f.StringVar(&o.dir, "identity-dir", defaultIdentityDir, "directory of this master's key and certificate")
	f.StringSliceVar(&o.masters, "masters", []string{"127.0.0.1:" + master.DefaultPort}, "API addresses of the masters, for the context file")
	f.StringVar(&o.user, "user", "admin", "name of the first administrator")
	f.StringVar(&o.context, "context", "", "write the context file here (default: among the contexts of the user who runs this, as the one in use)")
	f.StringSliceVar(&o.joinMasters, "join-masters", nil, "names of masters to create join tokens for")
	f.StringSliceVar(&o.joinNodes, "join-nodes", nil, "names of nodes to create join tokens for")
	f.StringVar(&o.tokenDir, "token-dir", "", "directory for the join tokens: a file NAME.token for each host")
	f.DurationVar(&o.life, "token-life", time.Hour, "how long the join tokens are valid")
	return c
}

func (o *founder) run(now time.Time, out io.Writer) error {
	if err := o.check(); err != nil {
		return err
	}
	var domain [16]byte
	_, _ = rand.Read(domain[:]) // never fails
	ca, err := identity.NewAuthority(hex.EncodeToString(domain[:]), nil, now)
	if err != nil {
		return err
	}
	seal := identity.NewSealKey()
	rec, err := ca.Record(seal, now)
	if err != nil {
		return err
	}
	f := identity.Founding{Authorities: []cluster.Authority{rec}, Enrolments: 2}
	self, err := ca.Issue(identity.Grant{Kind: identity.Master, Name: o.id, Enrolment: 1}, now)
	if err != nil {
		return err
	}
	admin, err := ca.Issue(identity.Grant{Kind: identity.User, Name: o.user, Enrolment: 2}, now)
	if err != nil {
		return err
	}
	f.Users = []cluster.User{cluster.User{Name: o.user, Role: cluster.RoleAdmin, Created: now.UTC(), CreatedBy: "vzmaster init", Changed: now.UTC()}.
		WithCertificate(cluster.UserCertificate{Serial: admin.Self().Serial, Expires: admin.Expires().UTC()}, now)}
	if err := o.tokens(&f, ca.Pin(), now); err != nil {
		return err
	}
	key, chain := admin.Split()
	path, err := o.save(cli.Context{Name: "default", ClusterID: hex.EncodeToString(domain[:]), User: o.user, Masters: o.masters,
		CA: rec.Certificate, Certificate: chain, Key: key})
	if err != nil {
		return err
	}
	// The identity last: it makes the directory one that is complete.
	if err := errors.Join(seal.Write(o.dir), f.Write(o.dir)); err != nil {
		return err
	}
	if _, err := identity.Create(o.dir, self); err != nil {
		return err
	}
	fmt.Fprintf(out, "cluster authority %s, master %s: %s (back it up: whoever has it controls the cluster)\nadministrator %s: %s\nnext: vzmaster --bootstrap\n", ca.ID(), o.id, o.dir, o.user, path)
	return nil
}

// check finds what is wrong before anything is written.
func (o *founder) check() error {
	if o.id == "" {
		host, err := os.Hostname()
		if err != nil {
			return fmt.Errorf("--id is not given and the host has no name: %w", err)
		}
		o.id, _, _ = strings.Cut(strings.ToLower(host), ".")
	}
	if err := errors.Join(cluster.ValidateNodeName(o.id), cluster.ValidateUserName(o.user)); err != nil {
		return err
	}
	if len(o.joinMasters)+len(o.joinNodes) > 0 && o.tokenDir == "" {
		return errors.New("--token-dir is needed: where to put the join tokens")
	}
	if _, err := identity.Open(o.dir); !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%s: this host has an identity already; a new cluster needs a new --identity-dir and --data-dir; nothing was changed", o.dir)
	}
	return nil
}

// tokens makes the join tokens and notes them for the cluster's records.
func (o *founder) tokens(f *identity.Founding, pin identity.Pin, now time.Time) error {
	add := func(kind identity.Kind, names []string) error {
		for _, name := range names {
			if err := cluster.ValidateNodeName(name); err != nil {
				return err
			}
			t := identity.NewToken(kind).For(pin)
			f.Tokens = append(f.Tokens, cluster.Token{ID: t.ID, Kind: string(kind), Name: name, Hash: identity.HashSecret(t.Secret()), Created: now.UTC(), Expires: now.Add(o.life).UTC()})
			if err := identity.WriteSecret(filepath.Join(o.tokenDir, name+".token"), t.Reveal()+"\n"); err != nil {
				return err
			}
		}
		return nil
	}
	return errors.Join(add(identity.Master, o.joinMasters), add(identity.Node, o.joinNodes))
}

// save writes the administrator's context and tells where.
func (o *founder) save(ctx cli.Context) (string, error) {
	if o.context != "" {
		return o.context, cli.WriteContext(o.context, ctx)
	}
	all, err := cli.DefaultContexts(os.Getenv)
	if err != nil {
		return "", err
	}
	if _, err := all.Get(ctx.Name); err == nil {
		ctx.Name = "cluster-" + ctx.ClusterID[:8] // another cluster's is not overwritten
	}
	return all.Save(ctx, true)
}
