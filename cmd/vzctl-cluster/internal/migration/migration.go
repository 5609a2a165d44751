package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Doc is a migration in JSON: its record, and what is known besides.
type Doc struct {
	cluster.Migration
	Progress *progressDoc `json:"progress,omitempty"`
	Op       string       `json:"op,omitempty"`
	DryRun   bool         `json:"dry_run,omitempty"`
	Detached bool         `json:"detached,omitempty"`
	warned
}

// warned is the part of a document that has its warnings.
type warned struct {
	Warnings           []string             `json:"warnings,omitempty"`
	WarningDiagnostics []cluster.Diagnostic `json:"warning_diagnostics,omitempty"`
}

// warnOfIdentity prints a container's warning of [cluster.CodeIdentityChanges], if it has one.
func warnOfIdentity(a *app.Invocation, ctid, text string) (w warned) {
	if text != "" {
		a.Warn("container %s: %s", ctid, text)
		cluster.Diagnose(cluster.CodeIdentityChanges, cluster.ContainerRef(ctid)).AddTo(&w.Warnings, &w.WarningDiagnostics, text)
	}
	return w
}

// progressDoc is the live progress of the long part of a migration.
type progressDoc struct {
	What       string `json:"what"`
	DoneBytes  uint64 `json:"done_bytes"`
	TotalBytes uint64 `json:"total_bytes"`
	DoneFiles  uint64 `json:"done_files"`
	TotalFiles uint64 `json:"total_files"`
	RateBPS    uint64 `json:"rate_bps"`
}

// migrationOf reads an answer.
func migrationOf(r *vzpb.MigrationResponse) (Doc, error) {
	d := Doc{Progress: progressOf(r.GetProgress())}
	err := client.Decode(r.GetJson(), &d.Migration)
	return d, err
}

func progressOf(p *vzpb.Progress) *progressDoc {
	if p == nil {
		return nil
	}
	return &progressDoc{p.GetWhat(), p.GetDoneBytes(), p.GetTotalBytes(), p.GetDoneFiles(), p.GetTotalFiles(), p.GetRateBps()}
}

// Follow watches a migration until it is closed, shows it, and says how it ended.
func Follow(ctx context.Context, a *app.Invocation, o *app.Order, id string) (Doc, error) {
	wctx, cancel := o.Limit(ctx)
	defer cancel()
	bar := a.NewBar("waiting for the record")
	defer bar.Close()
	var last Doc
	var frame app.Frame
	_, err := a.API().AwaitMigration(wctx, id, func(m cluster.Migration, p *vzpb.Progress) {
		last = Doc{Migration: m, Progress: progressOf(p)}
		before := frame.Done
		if frame = app.Transfer(fmt.Sprintf("%s %s>%s %s", m.CTID, m.Source, m.Target, cmp.Or(app.When(m.Checking(), "health check"), m.Outcome())), p); m.Phase == cluster.PhaseDone {
			frame.Done = 1
		} else if p == nil { // between the long parts
			frame.Done = before
		}
		if bar.Draw(frame); !bar.Drawn() {
			bar.Tell("phase", string(m.Phase), Headline(last))
		}
		if m.Checking() && !bar.Drawn() {
			bar.Tell("health", "checking", fmt.Sprintf("migration %s: checking the guest's health", m.ID))
		}
		if why := m.CleanupError(); why != "" {
			bar.Tell("cleanup", why, fmt.Sprintf("migration %s: cleanup failed and is being retried (Ctrl-C detaches): %s", m.ID, why))
		}
	})
	last.Op = o.Key()
	if err := o.Lost(ctx, err, "migration "+id); err != nil {
		return last, err
	}
	if e, failed := errors.AsType[*cli.Error](client.MigrationError(last.Migration)); failed {
		e.Op, e.Details = last.Op, last
		return last, e
	}
	return last, nil
}

// Headline names a migration and where it stands.
func Headline(d Doc) string {
	s := fmt.Sprintf("migration %s: %s from %s to %s: %s", d.ID, d.CTID, d.Source, d.Target, d.Outcome())
	if d.Reason != "" {
		s += " (" + d.Reason + ")"
	}
	return cli.Line(s)
}

// printCost says in one line what a migration has cost, or is expected to.
func printCost(a *app.Invocation, d Doc) error {
	s := d.Stats
	text := fmt.Sprintf("%s copied in %v", cli.HumanSize(s.Moved()), d.Changed.Sub(d.Created).Round(100*time.Millisecond))
	switch {
	case d.DryRun && (!cluster.Live(d.Mode) || d.Predicted.Frozen == 0):
		return a.Answer(d)
	case d.DryRun:
		if text = "expected downtime " + cli.Millis(d.Predicted.Frozen); d.Predicted.Guess {
			text += "; a guess, since nothing was moved in this cluster yet"
		}
	case s.Frozen > 0 && d.Mode != cluster.ModeCold:
		text = "downtime " + cli.Millis(s.Frozen) + "; " + text
	}
	return a.Result(d, "%s", strings.TrimSuffix(text+"; "+s.Why, "; "))
}

// stageRow is one line of the table of stages.
type stageRow struct {
	side string
	cluster.StageTime
}

// printStages prints where the time of a migration went.
func printStages(a *app.Invocation, d Doc) error {
	var rows []stageRow
	for _, s := range d.From.Stages {
		rows = append(rows, stageRow{d.Source, s})
	}
	for _, s := range d.To.Stages {
		rows = append(rows, stageRow{d.Target, s})
	}
	slices.SortStableFunc(rows, func(x, y stageRow) int { return x.Start.Compare(y.Start) })
	g := app.NewGrid("STAGE", "NODE", ">AT", ">TOOK")
	for _, r := range rows {
		g.Add(r.Stage, r.side, cli.Millis(r.Start.Sub(rows[0].Start)), cli.Millis(r.Duration))
	}
	a.PrintGrid(g)
	s := d.Stats
	figures := app.Rows{
		{"frozen", frozenLine(s)},
		{"total", cli.Millis(d.Changed.Sub(d.Created))},
		{"files", fmt.Sprintf("%s in %d files, %d rounds, %s of it while frozen", cli.HumanSize(s.RootfsBytes), s.RootfsFiles, s.Rounds, cli.HumanSize(s.FinalBytes))},
		{"way", wayLine(d)},
		{"memory", memoryLine(s)},
		{"images", cli.HumanSize(s.ImageBytes)},
	}
	if line := twinsLine(s); line != "" {
		figures.Add("twins", line)
	}
	if h := d.Health; h.State != "" {
		figures.Add("health", strings.TrimSuffix(string(h.State)+": "+h.Detail, ": "))
	}
	return a.Details(d, figures)
}

func frozenLine(s cluster.MigrationStats) string {
	line := cli.Millis(s.Frozen)
	if s.Expected > 0 {
		line += fmt.Sprintf(" (%s expected)", cli.Millis(s.Expected))
	}
	if s.Widened > 0 {
		line += fmt.Sprintf("; widened to %d streams", s.Widened)
	}
	if s.Throttled > 0 {
		line += fmt.Sprintf("; slowed down to %.0f%% of its CPU time before", 100*s.Throttled)
	}
	return line
}

// twinsLine says what came of a stand-by restore; empty if it was turned off.
func twinsLine(s cluster.MigrationStats) string {
	line := app.When(s.NoTwins != "", "none: "+s.NoTwins)
	if s.Twins > 0 {
		line = fmt.Sprintf("%d processes", s.Twins)
	}
	if s.EarlyPause > 0 {
		line += "; an earlier freeze took " + cli.Millis(s.EarlyPause)
	}
	return strings.TrimPrefix(line, "; ")
}

// wayLine says how the container went, and why so.
func wayLine(d Doc) string {
	s := d.Stats
	switch {
	case s.Why != "":
		return s.Way + ": " + s.Why
	case d.Mode != cluster.ModeAuto:
		return s.Way + ", as requested"
	case d.MaxDowntime > 0:
		return fmt.Sprintf("%s: the safest mode, and within %v", s.Way, d.MaxDowntime)
	}
	return s.Way + ": the safest mode"
}

// memoryLine says how the container's memory went.
func memoryLine(s cluster.MigrationStats) string {
	switch s.Way {
	case cluster.ModePreCopy:
		return fmt.Sprintf("%s in %d rounds, %s of it while frozen", cli.HumanSize(s.MemoryBytes), s.MemoryRounds, cli.HumanSize(s.MemoryFinal))
	case cluster.ModePostCopy:
		return fmt.Sprintf("%s in %d rounds, %s of it while frozen, and %s after it resumed", cli.HumanSize(s.MemoryBytes), s.MemoryRounds, cli.HumanSize(s.MemoryFinal), cli.HumanSize(s.MemoryLate))
	case cluster.ModeStopCopy:
		return "in the images, copied while frozen"
	}
	return "not copied"
}
