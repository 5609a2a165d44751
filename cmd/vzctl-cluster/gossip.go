package main

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const (
	keyWait = time.Minute
	keyPoll = 500 * time.Millisecond
)

func (a *app) gossipCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "gossip", Short: "the gossip among masters and nodes", Args: cobra.ArbitraryArgs, RunE: group}
	key := &cobra.Command{Use: "key", Short: "the keys that the gossip is encrypted with", Args: cobra.ArbitraryArgs, RunE: group}
	key.AddCommand(a.keyListCommand(), a.keyRotateCommand(),
		a.keyStepCommand("add", "add", "generate a key and distribute it to all members; the current key stays in use"),
		a.keyStepCommand("use KEY", "use", "encrypt with this key from now on; the one before still decrypts"),
		a.keyStepCommand("remove KEY", "remove", "remove a key that is not in use"))
	cmd.AddCommand(key)
	return cmd
}

func keysOf(r *vzpb.GossipKeysResponse) (cluster.GossipKeys, error) {
	var k cluster.GossipKeys
	return k, decode(r.GetJson(), &k)
}

func (a *app) gossipKeys(ctx context.Context) (cluster.GossipKeys, error) {
	var resp *vzpb.GossipKeysResponse
	err := a.read(ctx, func(ctx context.Context, stub vzpb.ClusterClient, opts ...grpc.CallOption) (err error) {
		resp, err = stub.GossipKeys(ctx, &vzpb.GossipKeysRequest{}, opts...)
		return err
	})
	if err != nil {
		return cluster.GossipKeys{}, err
	}
	return keysOf(resp)
}

func (a *app) changeKey(ctx context.Context, op, action, id string) (cluster.GossipKeys, error) {
	var resp *vzpb.GossipKeysResponse
	err := a.mutate(ctx, op, func(ctx context.Context, stub vzpb.ClusterClient, opts ...grpc.CallOption) (err error) {
		resp, err = stub.ChangeGossipKey(ctx, &vzpb.ChangeGossipKeyRequest{OpKey: op, Action: action, Id: id}, opts...)
		return err
	})
	if err != nil {
		return cluster.GossipKeys{}, err
	}
	return keysOf(resp)
}

func (a *app) keyListCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "list the keys, and who has not confirmed the last change",
		Args:  operands(),
		RunE: runE(func(cmd *cobra.Command, _ []string) error {
			k, err := a.gossipKeys(cmd.Context())
			if err != nil {
				return err
			}
			return a.showKeys(k)
		}),
	}
}

func (a *app) showKeys(k cluster.GossipKeys) error {
	if a.json {
		return a.document(k)
	}
	var rows [][2]string
	for _, key := range k.Keys {
		text := "made " + stamp(key.Created)
		if key.InUse {
			text += ", in use"
		}
		rows = append(rows, [2]string{key.ID, text})
	}
	late := "everybody"
	if l := k.Unconfirmed(); len(l) > 0 {
		late = "all but " + strings.Join(l, ", ")
	}
	return a.pairs(append(rows, [2]string{"confirmed by", late}))
}

func (a *app) keyStepCommand(use, action, short string) *cobra.Command {
	var o order
	cmd := &cobra.Command{
		Use:   use,
		Short: short,
		Long: short + ". A rotation is add, use, remove; each step is refused until every member has\n" +
			"confirmed the one before, so it can be paused at any point for any length of time. 'gossip key rotate' does all of it",
		Args: operands(strings.Fields(use)[1:]...),
		RunE: runE(func(cmd *cobra.Command, args []string) error {
			k, err := a.changeKey(cmd.Context(), o.key(), action, strings.Join(args, ""))
			if err != nil {
				return err
			}
			return a.showKeys(k)
		}),
	}
	o.register(cmd.Flags())
	return cmd
}

func (a *app) keyRotateCommand() *cobra.Command {
	var o order
	wait := keyWait
	cmd := &cobra.Command{
		Use:   "rotate",
		Short: "replace the key: add, use, remove, each when all members have confirmed the step before",
		Long: "replace the key: add, use, remove, each when all members have confirmed the step before. An interrupted rotation is completed.\n" +
			"Do this after a host was removed from the cluster, or if a key may have become known",
		Args: operands(),
		RunE: runE(func(cmd *cobra.Command, _ []string) error { return a.rotateKey(cmd.Context(), o.key(), wait) }),
	}
	cmd.Flags().Var(&param{typ: "DURATION", set: func(s string) (err error) { wait, err = parseDuration(s); return err }}, "wait",
		"how long to wait for all members at each step (default 1m)")
	o.register(cmd.Flags())
	return cmd
}

// rotateKey goes on from wherever the rotation stands. With two keys the newer one is to stay.
func (a *app) rotateKey(ctx context.Context, op string, wait time.Duration) error {
	k, err := a.confirmedKeys(ctx, wait)
	if err != nil {
		return err
	}
	if len(k.Keys) == 1 {
		if _, err := a.changeKey(ctx, op+".add", "add", ""); err != nil {
			return err
		}
		if k, err = a.confirmedKeys(ctx, wait); err != nil {
			return err
		}
	}
	if len(k.Keys) == 2 && k.Keys[1].Created.After(k.Keys[0].Created) {
		if _, err := a.changeKey(ctx, op+".use", "use", k.Keys[1].ID); err != nil {
			return err
		}
		if k, err = a.confirmedKeys(ctx, wait); err != nil {
			return err
		}
	}
	if len(k.Keys) == 2 {
		if _, err := a.changeKey(ctx, op+".remove", "remove", k.Keys[1].ID); err != nil {
			return err
		}
		if k, err = a.confirmedKeys(ctx, wait); err != nil {
			return err
		}
	}
	return a.showKeys(k)
}

// confirmedKeys waits until every member has confirmed the present keys.
func (a *app) confirmedKeys(ctx context.Context, wait time.Duration) (cluster.GossipKeys, error) {
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	for {
		k, err := a.gossipKeys(ctx)
		if err != nil {
			return k, err
		}
		late := k.Unconfirmed()
		if len(late) == 0 {
			return k, nil
		}
		select {
		case <-time.After(keyPoll):
		case <-ctx.Done():
			code, why := cli.Partial, "after "+wait.String()
			if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
				code, why = cli.Interrupted, "interrupted"
			}
			return k, cli.Errorf(code, "%s: the keys are not confirmed by %s; gossip keeps working, and 'gossip key rotate' continues from here", why, strings.Join(late, ", "))
		}
	}
}
