package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// migrationDoc is a migration in JSON: its record, and what is known besides.
type migrationDoc struct {
	cluster.Migration
	Progress *progressDoc `json:"progress,omitempty"`
	Op       string       `json:"op,omitempty"`
	DryRun   bool         `json:"dry_run,omitempty"`
	Detached bool         `json:"detached,omitempty"`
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
func migrationOf(r *vzpb.MigrationResponse) (migrationDoc, error) {
	var d migrationDoc
	if err := decode(r.GetJson(), &d.Migration); err != nil {
		return d, err
	}
	if p := r.GetProgress(); p != nil {
		d.Progress = &progressDoc{p.GetWhat(), p.GetDoneBytes(), p.GetTotalBytes(), p.GetDoneFiles(), p.GetTotalFiles(), p.GetRateBps()}
	}
	return d, nil
}

// follow watches a migration until it is closed, shows it, and says how it ended.
func (a *app) follow(ctx context.Context, o *order, id string) (migrationDoc, error) {
	c, err := a.cluster()
	if err != nil {
		return migrationDoc{}, err
	}
	wctx, cancel := o.limit(ctx)
	defer cancel()
	show := a.newProgress()
	defer show.close()
	var last migrationDoc
	open := func(ctx context.Context, stub vzpb.ClusterClient) (cli.Stream[*vzpb.MigrationResponse], error) {
		return stub.WatchMigration(ctx, &vzpb.WatchMigrationRequest{Id: id})
	}
	err = cli.Watch(wctx, c, a.window(mutateTimeout), open, func(r *vzpb.MigrationResponse) (bool, error) {
		d, err := migrationOf(r)
		if err != nil {
			return false, err
		}
		last = d
		show.update(d)
		return d.Closed, nil
	})
	last.Op = o.key()
	if err := o.lost(ctx, err, "migration "+id); err != nil {
		return last, err
	}
	return last, outcome(last)
}

// outcome says how a closed migration ended: nil if the container was moved as it was to be.
func outcome(d migrationDoc) error {
	e := cli.Errorf(cli.Conflict, "migration %s of %s to %s was aborted; %s: %s", d.ID, d.CTID, d.Target, afterAbort(d.Migration), why(d.Reason))
	e.Retryable = true
	switch {
	case d.Lost() && d.Stats.NotStarted:
		e = cli.Errorf(cli.Partial, "container %s does not run: %s; correct that and 'start %[1]s', or move it back: 'migrate %[1]s --to %[3]s'", d.CTID, d.Stats.Lost, d.Source)
	case d.Lost():
		e = cli.Errorf(cli.Partial, "migration %s of %s to %s is done, but not live: %s", d.ID, d.CTID, d.Target, d.Stats.Lost)
	case d.Phase == cluster.PhaseDone, d.Rehearsed():
		return nil
	case d.Rehearse:
		e.Message = fmt.Sprintf("rehearsal %s of %s to %s has failed; %s: %s", d.ID, d.CTID, d.Target, afterAbort(d.Migration), why(d.Reason))
	}
	e.Op, e.Details = d.Op, d
	return e
}

// afterAbort says what has become of the container of an aborted migration.
func afterAbort(m cluster.Migration) string {
	switch {
	case m.Stats.Lost != "":
		return m.Stats.Lost
	case m.Mode == cluster.ModeCold:
		return "the container stays on " + m.Source
	case m.From.Step == cluster.SourceCopied || m.From.Step == cluster.SourceShipped:
		return "the container may be frozen or down until " + m.Source + " reaches the masters again"
	case m.Stats.Frozen > 0 && !cluster.Live(m.Mode):
		return "the container was stopped and is started again on " + m.Source
	case m.Stats.Frozen > 0:
		return "after " + millis(m.Stats.Frozen) + " of downtime the container is still running on " + m.Source
	}
	return "the container is still running on " + m.Source
}

func why(reason string) string {
	if reason == "" {
		return "no reason was given"
	}
	return reason
}

// stageRow is one line of the table of stages.
type stageRow struct {
	side string
	cluster.StageTime
}

// printStages prints where the time of a migration went.
func (a *app) printStages(d migrationDoc) error {
	var rows []stageRow
	for _, s := range d.From.Stages {
		rows = append(rows, stageRow{d.Source, s})
	}
	for _, s := range d.To.Stages {
		rows = append(rows, stageRow{d.Target, s})
	}
	slices.SortStableFunc(rows, func(x, y stageRow) int { return x.Start.Compare(y.Start) })
	if len(rows) > 0 {
		begin := rows[0].Start
		err := cli.Render(a.out, []cli.Column[stageRow]{
			{Title: "STAGE", Value: func(r stageRow) any { return r.Stage }},
			{Title: "NODE", Value: func(r stageRow) any { return r.side }},
			{Title: "AT", Right: true, Value: func(r stageRow) any { return millis(r.Start.Sub(begin)) }},
			{Title: "TOOK", Right: true, Value: func(r stageRow) any { return millis(r.Duration) }},
		}, rows, true)
		if err != nil {
			return err
		}
	}
	s := d.Stats
	return a.pairs([][2]string{
		{"frozen", frozenLine(s)},
		{"total", millis(d.Changed.Sub(d.Created))},
		{"files", fmt.Sprintf("%s in %d files, %d rounds, %s of it while frozen", cli.HumanSize(s.RootfsBytes), s.RootfsFiles, s.Rounds, cli.HumanSize(s.FinalBytes))},
		{"way", wayLine(d)},
		{"memory", memoryLine(s)},
		{"images", cli.HumanSize(s.ImageBytes)},
	})
}

func frozenLine(s cluster.MigrationStats) string {
	line := millis(s.Frozen)
	if s.Expected > 0 {
		line += fmt.Sprintf(" (%s expected)", millis(s.Expected))
	}
	if s.Widened > 0 {
		line += fmt.Sprintf("; widened to %d streams", s.Widened)
	}
	if s.Throttled > 0 {
		line += fmt.Sprintf("; slowed down to %.0f%% of its CPU time before", 100*s.Throttled)
	}
	return line
}

// wayLine says how the container went, and why so.
func wayLine(d migrationDoc) string {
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

// millis writes a duration in milliseconds with one decimal: stages are compared with each other. A long one is written as 12.3s or 6m27s.
func millis(d time.Duration) string {
	switch {
	case d >= time.Minute:
		return d.Round(time.Second).String()
	case d >= 10*time.Second:
		return d.Round(100 * time.Millisecond).String()
	}
	return fmt.Sprintf("%.1f ms", float64(d)/float64(time.Millisecond))
}
