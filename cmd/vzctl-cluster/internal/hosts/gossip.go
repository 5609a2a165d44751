package hosts

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const keyWait = time.Minute

func GossipCommand(a *app.Invocation) *cobra.Command {
	key := app.Parent("key", "the keys that the gossip is encrypted with", keyListCommand(a), keyRotateCommand(a),
		keyStepCommand(a, "add", "add", "generate a key and distribute it to all members; the current key stays in use"),
		keyStepCommand(a, "use KEY", "use", "encrypt with this key from now on; the one before still decrypts"),
		keyStepCommand(a, "remove KEY", "remove", "remove a key that is not in use"))
	return app.Parent("gossip", "the gossip among masters and nodes", key)
}

func changeKey(ctx context.Context, a *app.Invocation, op, action, id string) (cluster.GossipKeys, error) {
	return client.SubmitRecord[cluster.GossipKeys](ctx, a.API(), vzpb.ClusterClient.ChangeGossipKey, &vzpb.ChangeGossipKeyRequest{OpKey: op, Action: action, Id: id})
}

func keyListCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "list",
		Short: "list the keys, and who has not confirmed the last change",
		RunE: func(cmd *cobra.Command, _ []string) error {
			k, err := client.QueryRecord[cluster.GossipKeys](cmd.Context(), a.API(), vzpb.ClusterClient.GossipKeys, &vzpb.GossipKeysRequest{})
			return showKeys(a, k, err)
		},
	}
}

// showKeys prints what every key command ends with.
func showKeys(a *app.Invocation, k cluster.GossipKeys, err error) error {
	if err != nil {
		return err
	}
	var rows app.Rows
	for _, key := range k.Keys {
		rows.Add(key.ID, "made "+app.Stamp(key.Created)+app.When(key.InUse, ", in use"))
	}
	late := "everybody"
	if l := k.Unconfirmed(); len(l) > 0 {
		late = "all but " + strings.Join(l, ", ")
	}
	return a.Details(k, append(rows, [2]string{"confirmed by", late}))
}

func keyStepCommand(a *app.Invocation, use, action, short string) *cobra.Command {
	var o app.Order
	return o.Command(&cobra.Command{
		Use:   use,
		Short: short,
		Long: short + ". A rotation is add, use, remove; each step is refused until every member has\n" +
			"confirmed the one before, so it can be paused at any point for any length of time. 'gossip key rotate' does all of it",
		RunE: func(cmd *cobra.Command, args []string) error {
			k, err := changeKey(cmd.Context(), a, o.Key(), action, strings.Join(args, ""))
			return showKeys(a, k, err)
		},
	})
}

func keyRotateCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	patience := keyWait
	cmd := &cobra.Command{
		Use:   "rotate",
		Short: "replace the key: add, use, remove, each when all members have confirmed the step before",
		Long: "replace the key: add, use, remove, each when all members have confirmed the step before. An interrupted rotation is completed.\n" +
			"Do this after a host was removed from the cluster, or if a key may have become known",
		RunE: func(cmd *cobra.Command, _ []string) error { return rotateKey(cmd.Context(), a, o.Key(), patience) },
	}
	cmd.Flags().Var(app.DurationFlag(&patience), "wait", "how long to wait for all members at each step (default 1m)")
	return o.Command(cmd)
}

// rotateKey goes on from wherever the rotation stands. With two keys the newer one is to stay.
func rotateKey(ctx context.Context, a *app.Invocation, op string, patience time.Duration) error {
	k, err := confirmedKeys(ctx, a, patience)
	step := func(action, id string) {
		if _, err = changeKey(ctx, a, op+"."+action, action, id); err == nil {
			k, err = confirmedKeys(ctx, a, patience)
		}
	}
	if err == nil && len(k.Keys) == 1 {
		step("add", "")
	}
	if err == nil && len(k.Keys) == 2 && k.Keys[1].Created.After(k.Keys[0].Created) {
		step("use", k.Keys[1].ID)
	}
	if err == nil && len(k.Keys) == 2 {
		step("remove", k.Keys[1].ID)
	}
	return showKeys(a, k, err)
}

// confirmedKeys waits until every member has confirmed the present keys.
func confirmedKeys(ctx context.Context, a *app.Invocation, patience time.Duration) (cluster.GossipKeys, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	k, err := client.PollRecord(ctx, a.API(), vzpb.ClusterClient.GossipKeys, &vzpb.GossipKeysRequest{}, func(k cluster.GossipKeys) bool { return len(k.Unconfirmed()) == 0 })
	late := k.Unconfirmed()
	if len(late) == 0 || ctx.Err() == nil {
		return k, err
	}
	code, why := cli.Partial, "after "+patience.String()
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		code, why = cli.Interrupted, "interrupted"
	}
	return k, cli.Errorf(code, "%s: the keys are not confirmed by %s; gossip keeps working, and 'gossip key rotate' continues from here", why, strings.Join(late, ", "))
}
