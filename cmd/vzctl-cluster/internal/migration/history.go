package migration

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const migrationStandard = "id,ctid,from,to,mode,phase,frozen,moved,took,created,reason"

func MigrationsCommand(a *app.Invocation) *cobra.Command {
	var all bool
	cmd := app.Listing(a, &cobra.Command{Use: "migrations [ID]", Short: "list the migrations in progress, or show one"}, migrationColumns(), migrationStandard,
		func(ctx context.Context, args []string, _ *app.ListFlags) ([]Doc, error) {
			if len(args) == 0 {
				return migrations(ctx, a, "", all)
			}
			d, err := ByID(ctx, a, args[0])
			return []Doc{d}, err
		})
	cmd.Flags().BoolVarP(&all, "all", "a", false, "finished ones, too")
	return cmd
}

func HistoryCommand(a *app.Invocation) *cobra.Command {
	of := func(ctx context.Context, args []string, _ *app.ListFlags) ([]Doc, error) {
		return migrations(ctx, a, strings.Join(args, ""), true)
	}
	cmd := app.Listing(a, &cobra.Command{Use: "history [CTID]", Short: "list all migrations, of one container or of all"}, migrationColumns(), migrationStandard, of)
	var stats bool
	list := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !stats {
			return list(cmd, args)
		}
		docs, err := of(cmd.Context(), args, nil)
		if err != nil {
			return err
		}
		return printStats(a, docs)
	}
	cmd.Flags().BoolVar(&stats, "stats", false, "summarize instead: their number, their downtime, and how good its estimates were")
	return cmd
}

// migrations asks for the migrations of a container, or of all; without all only for those under way.
func migrations(ctx context.Context, a *app.Invocation, name string, all bool) ([]Doc, error) {
	return client.Collect(client.QueryPages(ctx, a.API(), vzpb.ClusterClient.ListMigrations, &vzpb.ListMigrationsRequest{Name: name, All: all, Page: &vzpb.Page{}},
		(*vzpb.ListMigrationsResponse).GetMigrations, migrationOf))
}

// elapsed is how long a migration took, or has been taking by now: an open one's record may not have changed for a while.
func elapsed(m cluster.Migration, now time.Time) time.Duration {
	if m.Closed {
		return m.Changed.Sub(m.Created)
	}
	return max(now.Sub(m.Created), 0)
}

func migrationColumns() []cli.Column[Doc] {
	type d = Doc
	took := func(name, title, help string, f func(d) time.Duration) cli.Column[d] {
		return cli.Column[d]{Name: name, Title: title, Help: help, Right: true, Value: func(r d) any { return int64(f(r)) },
			Text: func(r d) string { return app.When(f(r) != 0, cli.Millis(f(r))) }}
	}
	number := func(s string) any { n, _ := cli.ParseCount(s); return n }
	return []cli.Column[d]{
		{Name: "id", Title: "ID", Help: "number of the migration", Right: true, Value: func(r d) any { return number(r.ID) }},
		{Name: "ctid", Title: "CTID", Help: "the container", Right: true, Value: func(r d) any { return number(r.CTID) }},
		app.TextColumn("from", "FROM", "the source node", func(r d) string { return r.Source }),
		app.TextColumn("to", "TO", "the target node", func(r d) string { return r.Target }),
		app.TextColumn("mode", "MODE", "as requested: "+strings.Join(cluster.Modes, ", "), func(r d) string { return r.Mode }),
		app.TextColumn("phase", "PHASE", "its current phase: done, failed, rehearsed or rehearsal-failed at the end", func(r d) string { return r.Outcome() }),
		took("frozen", "FROZEN", "how long the container was frozen; ns in JSON", func(r d) time.Duration { return r.Stats.Frozen }),
		app.NumberColumn("moved", "MOVED", "bytes of files and memory", func(r d) uint64 { return r.Stats.Moved() }, cli.HumanSize),
		took("took", "TOOK", "from the request to its end, or to now; ns in JSON", func(r d) time.Duration { return elapsed(r.Migration, time.Now()) }),
		app.FlagColumn("closed", "CLOSED", "both nodes have cleaned up", func(r d) bool { return r.Closed }),
		{Name: "rounds", Title: "ROUNDS", Help: "rounds of file copying", Right: true, Value: func(r d) any { return int64(r.Stats.Rounds) }},
		app.TextColumn("way", "WAY", "the mode that it used", func(r d) string { return r.Stats.Way }),
		app.TextColumn("why", "WHY", "why the downtime was longer: pre-copy was not possible, or did not converge", func(r d) string { return r.Stats.Why }),
		{Name: "epoch", Title: "EPOCH", Help: "of the container when it was planned", Right: true, Value: func(r d) any { return uint64(r.Epoch) }},
		app.TextColumn("created", "CREATED", "when it was requested", func(r d) string { return app.Stamp(r.Created) }),
		app.TextColumn("changed", "CHANGED", "when its record changed last", func(r d) string { return app.Stamp(r.Changed) }),
		app.TextColumn("source_step", "SOURCE_STEP", "what the source reported last", func(r d) string { return fmt.Sprint(r.From.Step) }),
		app.TextColumn("target_step", "TARGET_STEP", "what the target reported last", func(r d) string { return fmt.Sprint(r.To.Step) }),
		app.TextColumn("health", "HEALTH", "the state of its health check; empty: there is none", func(r d) string { return string(r.Health.State) }),
		app.TextColumn("reason", "REASON", "why it was aborted, or what was lost by it", func(r d) string { return r.Reason }),
	}
}

// ByID asks for one migration.
func ByID(ctx context.Context, a *app.Invocation, id string) (Doc, error) {
	docs, err := migrations(ctx, a, "", true)
	if i := slices.IndexFunc(docs, func(d Doc) bool { return d.ID == id }); i >= 0 {
		return docs[i], nil
	}
	return Doc{}, cmp.Or[error](err, cli.Errorf(cli.NotFound, "no migration %q", id))
}

// spread is how some measured values lie. Times are in ns.
type spread struct {
	Median int64 `json:"median"`
	P90    int64 `json:"p90"`
	Worst  int64 `json:"worst"`
}

// spreadOf takes values in any order.
func spreadOf(v []int64) spread {
	if len(v) == 0 {
		return spread{}
	}
	slices.Sort(v)
	at := func(percent int) int64 { return v[(len(v)*percent+99)/100-1] } // nearest rank
	return spread{at(50), at(90), at(100)}
}

// historyDoc sums migrations up.
type historyDoc struct {
	Moved      int    `json:"moved"`
	Lost       int    `json:"lost"` // of those that were moved: had to be started anew from their disk
	Aborted    int    `json:"aborted"`
	Open       int    `json:"open"`
	Rehearsals int    `json:"rehearsals,omitempty"` // that have ended; they are in no other figure
	Frozen     spread `json:"frozen"`
	Total      spread `json:"total"`
	Bytes      spread `json:"bytes"`
	// Foreseen is how many of those for which a frozen time was expected took no more than one and a half times as long.
	Foreseen int `json:"foreseen"`
	Expected int `json:"expected"`
}

// sumUp counts migrations, and takes the times of those that have moved their container.
func sumUp(all []cluster.Migration) (d historyDoc) {
	var frozen, total, bytes []int64
	for _, m := range all {
		switch {
		case !m.Closed:
			d.Open++
			continue
		case m.Rehearse:
			d.Rehearsals++
			continue
		case m.Phase != cluster.PhaseDone:
			d.Aborted++
			continue
		}
		d.Moved++
		total, bytes = append(total, int64(m.Changed.Sub(m.Created))), append(bytes, int64(m.Stats.Moved()))
		if m.Lost() {
			d.Lost++
			continue // it has not just stood still
		}
		if m.Stats.Frozen == 0 {
			continue // it did not run, or nobody could tell
		}
		frozen = append(frozen, int64(m.Stats.Frozen))
		if expected := cmp.Or(m.Stats.Expected, m.Predicted.Frozen); expected > 0 {
			d.Expected++
			if m.Stats.Frozen <= expected*3/2 {
				d.Foreseen++
			}
		}
	}
	d.Frozen, d.Total, d.Bytes = spreadOf(frozen), spreadOf(total), spreadOf(bytes)
	return d
}

// printStats prints what migrations sum up to.
func printStats(a *app.Invocation, docs []Doc) error {
	var all []cluster.Migration
	for _, d := range docs {
		all = append(all, d.Migration)
	}
	d := sumUp(all)
	a.Print("%s", app.Rows{
		{"moved", fmt.Sprint(d.Moved)}, {"of them restarted", fmt.Sprint(d.Lost)}, {"aborted", fmt.Sprint(d.Aborted)}, {"under way", fmt.Sprint(d.Open)},
		{"rehearsals", app.Nonzero(uint64(d.Rehearsals), "")},
		{"foreseen", fmt.Sprintf("%d of %d had at most 1.5 times the estimated downtime", d.Foreseen, d.Expected)},
	})
	if d.Moved > 0 {
		ms := func(n int64) string { return cli.Millis(time.Duration(n)) }
		size := func(n int64) string { return cli.HumanSize(uint64(n)) }
		g := app.NewGrid("OF EACH", ">MEDIAN", ">P90", ">WORST")
		g.Add("frozen", ms(d.Frozen.Median), ms(d.Frozen.P90), ms(d.Frozen.Worst))
		g.Add("total", ms(d.Total.Median), ms(d.Total.P90), ms(d.Total.Worst))
		g.Add("bytes", size(d.Bytes.Median), size(d.Bytes.P90), size(d.Bytes.Worst))
		a.PrintGrid(g)
	}
	return a.Answer(d)
}
