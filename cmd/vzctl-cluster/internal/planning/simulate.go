package planning

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/maintenance"
	"github.com/vzcluster/vzcluster/internal/frontend/capacity"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
	"github.com/vzcluster/vzcluster/pkg/scheduler/ganeti"
	"github.com/vzcluster/vzcluster/pkg/scheduler/textfmt"
)

// simulation is what the sub-commands of simulate have in common.
type simulation struct {
	a                  *app.Invocation
	file, format, util string
	profile, group     string
	evacuate           []string
	maxMoves           uint64
	maxBytes, seed     uint64
	target             float64
	limit              time.Duration
	started            time.Time
	spec               specflags.Flags
	count              uint64
	pack               bool
	noMakeRoom         bool
	relax              []cluster.RuleKind
	defaults           scheduler.Defaults // of the file
}

// simulatedDoc is a plan as JSON. Names and scores are what Ganeti's hbal has, so that plans can be compared.
type simulatedDoc struct {
	Initial float64                  `json:"initial_score"`
	Final   float64                  `json:"final_score"`
	Moves   []capacity.SimulatedMove `json:"moves"`
	Stuck   []scheduler.Stuck        `json:"stuck,omitempty"` // what should leave its node and can't
}

// placeDoc is where containers would go.
type placeDoc struct {
	Placed  []string `json:"placed"` // nodes, in order
	Refused string   `json:"refused,omitempty"`
}

func SimulateCommand(a *app.Invocation) *cobra.Command {
	s := &simulation{a: a, started: time.Now()}
	cmd := &cobra.Command{
		Use:   "simulate -f FILE place|rebalance|evacuate",
		Short: "plan on a file, without a cluster",
		Long: `plan on the text of a cluster, as 'dump' writes it or as a person changed it. No master is asked and nothing is changed.
With --format ganeti the file is in the text format of Ganeti's htools, and scores are those of hbal.`,
		Example: `  vzctl-cluster dump > cluster.txt
  vzctl-cluster simulate -f cluster.txt rebalance --max-moves 20
  vzctl-cluster simulate -f cluster.txt evacuate n3
  vzctl-cluster simulate -f cluster.txt place --ram 2G --count 30 --anti-affinity web@rack
  vzctl-cluster simulate -f cluster.data --format ganeti --util cluster.util -j rebalance`,
	}
	f := cmd.PersistentFlags()
	f.StringVarP(&s.file, "file", "f", "", "the `FILE`; - is standard input")
	f.StringVar(&s.format, "format", "text", "`text|ganeti`")
	f.StringVar(&s.util, "util", "", "with --format ganeti: the `FILE` with what each instance uses (hbal -U); without it loads don't count")
	f.StringVar(&s.group, "group", "", "with --format ganeti: only the node group `NAME` (hbal -G)")
	f.StringVar(&s.profile, "profile", "", "the scoring profile, `default|hbal` (default: hbal for the format ganeti)")
	f.Var(app.Parsed("N", &s.maxMoves, cli.ParseCount), "max-moves", "at most this many migrations")
	f.Var(app.SizeFlag(&s.maxBytes), "max-bytes", "at most this much memory of containers that move; B K M G T, plain numbers are bytes")
	f.Var(app.Parsed("DURATION", &s.limit, parseSeconds), "time-limit",
		"use this time to plan, such as 500ms or 5s; without it the same file always gives the same plan")
	f.StringSliceVar(&s.evacuate, "evacuate", nil, "these `NODE,...` are to be emptied")
	f.Uint64Var(&s.seed, "seed", 0, "random seed `N`; another one may find another plan")
	rebalance := &cobra.Command{
		Use:   "rebalance",
		Short: "which containers should move, in which order",
		RunE:  func(cmd *cobra.Command, _ []string) error { return s.plan(cmd.Context(), nil) },
	}
	rebalance.Flags().Float64Var(&s.target, "target-score", 0, "stop at this `SCORE`, and move as little memory as it takes")
	place := &cobra.Command{
		Use:   "place [--cpus N] [--ram SIZE] [--diskspace SIZE]",
		Short: "where new containers would go, or why nowhere",
		RunE:  func(*cobra.Command, []string) error { return s.place() },
	}
	s.spec.RegisterPlacement(place.Flags())
	s.count = 1
	place.Flags().Var(&app.Param{Kind: "N", Text: "1", Parse: func(v string) (err error) { s.count, err = cli.ParseCount(v); return err }}, "count", "how many containers to place")
	place.Flags().BoolVar(&s.pack, "pack", false, "fill nodes one after the other instead of evenly")
	evacuate := &cobra.Command{
		Use:   "evacuate NODE[,NODE...]",
		Short: "where the containers of a node would go; nothing else moves but what has to make room",
		Args:  app.Operands("NODE"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return s.plan(cmd.Context(), strings.Split(args[0], ","))
		},
	}
	maintenance.LatitudeFlags(evacuate.Flags(), &s.noMakeRoom, func(k cluster.RuleKind) { s.relax = append(s.relax, k) })
	cmd.AddCommand(place, rebalance, evacuate)
	return cmd
}

// parseSeconds reads a duration; a plain number is seconds.
func parseSeconds(v string) (time.Duration, error) {
	if n, err := strconv.ParseFloat(v, 64); err == nil && n > 0 && n < 1e9 {
		return time.Duration(n * float64(time.Second)), nil
	}
	return specflags.ParseDuration(v)
}

// model reads the file.
func (s *simulation) model() (*scheduler.Model, error) {
	if s.file == "" {
		return nil, cli.Errorf(cli.Usage, "file missing; give -f FILE; 'vzctl-cluster dump > FILE' writes one")
	}
	profiles := map[string]scheduler.Profile{"default": scheduler.DefaultProfile, "hbal": scheduler.HbalProfile}
	s.profile = cmp.Or(s.profile, map[string]string{"ganeti": "hbal"}[s.format], "default")
	profile, ok := profiles[s.profile]
	if !ok {
		return nil, cli.Errorf(cli.Usage, "--profile %q: there are default and hbal", s.profile)
	}
	in, err := s.open(s.file)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	var snap scheduler.Snapshot
	switch {
	case s.format == "text" && s.util == "" && s.group == "":
		snap, err = textfmt.Read(in)
	case s.format == "ganeti":
		var util io.Reader
		if s.util != "" {
			f, err := s.open(s.util)
			if err != nil {
				return nil, err
			}
			defer f.Close()
			util = f
		}
		var warnings []string
		snap, warnings, err = ganeti.ReadGroup(in, util, s.group)
		for _, w := range warnings {
			s.a.Warn("%s: %s", s.file, w)
		}
	case s.format == "text":
		return nil, cli.Errorf(cli.Usage, "--util and --group go with --format ganeti; in a text the loads are in the file")
	default:
		return nil, cli.Errorf(cli.Usage, "--format %q: there are text and ganeti", s.format)
	}
	if err != nil {
		return nil, cli.Errorf(cli.Usage, "%s: %v", s.file, err)
	}
	s.defaults = snap.Defaults
	return scheduler.NewModelFor(snap, profile), nil
}

func (s *simulation) open(name string) (io.ReadCloser, error) {
	f, err := s.a.Open(name)
	if errors.Is(err, os.ErrNotExist) {
		return nil, cli.Errorf(cli.NotFound, "%v", err)
	}
	return f, err
}

// searchShare of the time limit is for the search; the rest is to put the moves in order and to print them.
const searchShare = 0.8

// plan plans a rebalance, or the evacuation of only.
func (s *simulation) plan(ctx context.Context, only []string) error {
	m, err := s.model()
	if err != nil {
		return err
	}
	for _, name := range slices.Concat(only, s.evacuate) {
		if m.Version(name) == 0 {
			return cli.Errorf(cli.NotFound, "node %q is not in %s", name, s.file)
		}
	}
	o := scheduler.Options{Seed: s.seed, MaxMoves: int(min(s.maxMoves, 1<<31)), MaxBytes: s.maxBytes, Target: s.target, Stop: func() bool { return ctx.Err() != nil }}
	if s.limit > 0 {
		o.Elapsed = func() float64 { return time.Since(s.started).Seconds() / (searchShare * s.limit.Seconds()) }
	}
	var p *scheduler.Plan
	if only != nil {
		o.NoMakeRoom, o.MoveGroups, o.Relax = s.noMakeRoom, true, s.relax
		p = scheduler.Evacuate(m, slices.Concat(only, s.evacuate), o)
	} else {
		m.Drain(s.evacuate...)
		p = scheduler.Balance(m, o)
	}
	d := simulatedDoc{Initial: p.Before.Score(), Final: p.After.Score(), Moves: make([]capacity.SimulatedMove, len(p.Moves)), Stuck: p.Stuck}
	for i, mv := range p.Moves {
		d.Moves[i] = capacity.Simulated(mv)
	}
	printSimulated(s.a, p)
	return s.a.Answer(d)
}

// printSimulated writes a plan as 'rebalance' does, and what can't leave its node.
func printSimulated(a *app.Invocation, p *scheduler.Plan) {
	c := cluster.Plan{Objective: p.Before.String(), Final: p.After.String()}
	for _, mv := range p.Moves {
		c.Steps = append(c.Steps, cluster.PlanStep{CTID: mv.Container, Name: mv.Name, From: mv.From, To: mv.To, Objective: mv.After.String(), Why: mv.Why,
			Predicted: cluster.Prediction(mv.Cost)})
	}
	for _, t := range p.Stuck {
		c.Warnings = append(c.Warnings, fmt.Sprintf("%s stays on %s: %s", t.Container, t.Node, t.Why))
	}
	a.Verbose = true // the scores are what a simulation is for
	printPlan(a, c)
}

// place places containers one after the other.
func (s *simulation) place() error {
	if s.count < 1 || s.count > 1e6 {
		return cli.Errorf(cli.Usage, "--count %d: want 1 to 1000000", s.count)
	}
	spec, err := capacity.Hypothetical(&s.spec)
	if err != nil {
		return err
	}
	m, err := s.model()
	if err != nil {
		return err
	}
	m.Drain(s.evacuate...)
	r := capacity.Request(cluster.PlacementSettings{}, spec, s.spec.Fields, s.defaults)
	if s.pack {
		r.Policy = scheduler.Pack
	}
	var d placeDoc
	perNode := map[string]int{}
	for _, p := range m.PlaceBatch(slices.Repeat([]scheduler.Request{r}, int(s.count))) {
		if p.Err != nil {
			d.Refused = p.Err.Error()
			return app.Failed(cli.Conflict, d, "%d of %d placed: %s", len(d.Placed), s.count, d.Refused)
		}
		d.Placed = append(d.Placed, p.Node)
		perNode[p.Node]++
	}
	if s.count == 1 {
		s.a.Print("%s: %v\n", d.Placed[0], m.Explain(r))
	} else {
		s.a.Say("%s", app.Counts(perNode))
	}
	return s.a.Answer(d)
}
