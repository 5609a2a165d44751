package hosts

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/access"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func MasterCommand(a *app.Invocation) *cobra.Command {
	return app.Parent("master", "the masters of the cluster",
		masterListCommand(a), masterAddCommand(a), masterRemoveCommand(a), masterStepDownCommand(a), access.NewTokenCommand(a, identity.Master))
}

func masterListCommand(a *app.Invocation) *cobra.Command {
	cmd := &cobra.Command{Use: "list", Short: "list the masters with their roles and states"}
	type d = cluster.MasterInfo
	state := func(r d) cluster.MasterState { return app.OrZero(r.State) }
	columns := []cli.Column[d]{
		app.TextColumn("id", "MASTER", "its id", func(r d) string { return r.ID }),
		app.TextColumn("role", "ROLE", "leader, voter, follower (without a vote so far), or enrolled (it has a certificate, but has not joined)", masterRole),
		app.TextColumn("status", "STATUS", "up, or silent: it does not answer", func(r d) string {
			if r.State == nil {
				return "silent"
			}
			return "up"
		}),
		{Name: "lag", Title: "LAG", Help: "log entries that it is behind", Right: true, Value: func(r d) any { return r.Lag }},
		{Name: "knows", Title: "KNOWS", Help: "masters that it knows; it votes for no other", Right: true,
			Value: func(r d) any { return int64(len(state(r).Knows)) }},
		{Name: "starts", Title: "STARTS", Help: "starts on its data directory", Right: true, Value: func(r d) any { return r.Starts }},
		app.TextColumn("api", "API", "address of its API", func(r d) string { return r.APIAddr }),
		app.TextColumn("raft", "RAFT", "address of its raft; none with etcd", func(r d) string { return r.RaftAddr }),
		app.TextColumn("version", "VERSION", "of its program", func(r d) string { return state(r).Version }),
		app.TextColumn("error", "ERROR", "why it does not answer", func(r d) string { return r.Error }),
	}
	return app.Listing(a, cmd, columns, "id,role,status,lag,knows,api,raft,version", app.Records[d](a, vzpb.ClusterClient.ListMasters, &vzpb.ListMastersRequest{}))
}

func masterRole(r cluster.MasterInfo) string {
	switch {
	case r.Leader:
		return "leader"
	case r.Voter:
		return "voter"
	case r.NotJoined:
		return "enrolled"
	}
	return "follower"
}

func masterAddCommand(a *app.Invocation) *cobra.Command {
	var api, raft string
	var detach bool
	patience := app.OrderWait
	cmd := &cobra.Command{
		Use:   "add ID --api HOST:PORT [--raft HOST:PORT]",
		Short: "add a master; it gets a vote when it has caught up and an odd number of voters results",
		Long: "add a master. A master that is started with --join adds itself; this command registers it before it is started.\n" +
			"It follows without a vote, so an unreachable one does no harm, until it has caught up and an odd number of voters results.",
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &vzpb.AddMasterRequest{Id: args[0], ApiAddr: api, RaftAddr: raft}
			if _, err := client.Query(cmd.Context(), a.API(), vzpb.ClusterClient.AddMaster, req); err != nil { // the same again does nothing
				return err
			}
			if detach {
				return a.Result(req, "master %s was added; it gets a vote when it has caught up", args[0])
			}
			return awaitMaster(cmd.Context(), a, args[0], patience)
		},
	}
	f := cmd.Flags()
	f.StringVar(&api, "api", "", "address of its API, as the other masters reach it, `HOST:PORT`")
	f.StringVar(&raft, "raft", "", "address of its raft, as the other masters reach it, `HOST:PORT`; none with etcd")
	f.BoolVar(&detach, "detach", false, "don't wait until it has caught up")
	f.Var(app.DurationFlag(&patience), "wait", "how long to wait until it has caught up (default 10m)")
	return cmd
}

// awaitMaster waits until a master has caught up: it votes, or only waits for another one to make the number odd.
func awaitMaster(ctx context.Context, a *app.Invocation, id string, patience time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var m cluster.MasterInfo
	var result string
	_, err := client.PollRecord(ctx, a.API(), vzpb.ClusterClient.ListMasters, &vzpb.ListMastersRequest{}, func(all []cluster.MasterInfo) bool {
		i := slices.IndexFunc(all, func(m cluster.MasterInfo) bool { return m.ID == id && !m.NotJoined })
		if i < 0 {
			return true
		}
		if m = all[i]; m.Voter && m.State != nil {
			result = "votes"
		} else if m.State != nil && m.Lag == 0 && m.Instance != "" && voters(all)%2 == 1 && followers(all) == 1 {
			result = "has caught up and follows; it gets a vote together with the next one: an even number of voters gains nothing"
		}
		return result != ""
	})
	switch {
	case err == nil && result == "":
		return cli.Errorf(cli.Conflict, "master %s was removed in the meantime", id)
	case err == nil || ctx.Err() == nil:
		return a.Report(err, m, "master %s %s", id, result)
	case errors.Is(ctx.Err(), context.Canceled):
		return cli.Errorf(cli.Interrupted, "interrupted; master %s was added and has not caught up yet; see 'master list'", id)
	}
	return cli.Errorf(cli.Partial, "master %s was added, but has not caught up after %v (%s); see 'master list'; 'master remove %s' removes it",
		id, patience, cmp.Or(m.Error, "no reason was given"), id)
}

func voters(docs []cluster.MasterInfo) int {
	return app.Count(docs, func(m cluster.MasterInfo) bool { return m.Voter })
}

func followers(docs []cluster.MasterInfo) int {
	return app.Count(docs, func(m cluster.MasterInfo) bool { return !m.Voter && !m.NotJoined })
}

func masterRemoveCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var force bool
	cmd := &cobra.Command{
		Use:   "remove ID...",
		Short: "remove masters; a leader among them hands over first",
		Long: "remove masters. Of those that remain a quorum must answer, and their number must be odd\n" +
			"unless --force is given. A leader hands over first. A master that was removed can only come back with an empty data directory.",
		Args: app.AtLeast(1, "ID missing"),
		RunE: func(cmd *cobra.Command, args []string) error {
			req := &vzpb.RemoveMasterRequest{OpKey: o.Key(), Ids: args, Force: force}
			docs, err := client.SubmitRecord[[]cluster.MasterInfo](cmd.Context(), a.API(), vzpb.ClusterClient.RemoveMaster, req)
			return a.Report(err, docs, "%s removed; %d of %d masters vote", strings.Join(args, ", "), voters(docs), voters(docs)+followers(docs))
		},
	}
	cmd.Flags().BoolVar(&force, "force", false, "even if an even number of voters remains")
	return o.Command(cmd)
}

func masterStepDownCommand(a *app.Invocation) *cobra.Command {
	var o app.Order
	var to string
	cmd := &cobra.Command{
		Use:   "step-down",
		Short: "have the leader hand over to another master",
		RunE: func(cmd *cobra.Command, _ []string) error {
			req := &vzpb.StepDownRequest{OpKey: o.Key(), To: to}
			resp, err := client.Submit(cmd.Context(), a.API(), vzpb.ClusterClient.StepDown, req)
			return a.Report(err, map[string]string{"was": resp.GetWas(), "op": o.Key()}, "master %s has handed over", resp.GetWas())
		},
	}
	cmd.Flags().StringVar(&to, "to", "", "the next leader, `ID` (default: the most up-to-date master)")
	return o.Command(cmd)
}
