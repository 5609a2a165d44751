package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/beside"
)

// options are the command line.
type options struct {
	plan  string // empty: one setting
	sizes []int  // MiB
	runs  int
	Setting
	json string
	only string
	lab  string
	turn beside.Turn
}

func main() {
	var o options
	flag.StringVar(&o.plan, "plan", "", "measure all that is asked of a migration, and tell what was reached; `PLAN` is quick (real guests, under 20 minutes), estimates (100 moves of mixed guests), short (about an hour) or full (hours). -runs makes it smaller, and -sizes and -only the latter two")
	flag.Func("sizes", "MiB of data in Redis, `N,N...` (default 0,64,256,1024,4096; with -workload 0)", func(v string) (err error) {
		o.sizes, err = parseSizes(v)
		return err
	})
	flag.IntVar(&o.runs, "runs", 10, "moves of each way with each size")
	flag.StringVar(&o.Rate, "rate", "", "cap the links of the two hosts, such as 1gbit (default: no cap)")
	flag.Float64Var(&o.Dirty, "dirty", 0, "write to so many `PERCENT` of the data's pages per second")
	flag.IntVar(&o.Processes, "processes", 0, "have so many more processes in the container")
	flag.BoolVar(&o.Standby, "standby", false, "order our moves with twins (default: without)")
	flag.DurationVar(&o.Wake, "wake", 0, "have each of the -processes wake at this `INTERVAL` (default: never)")
	flag.IntVar(&o.Clients, "load", 0, "have redis-benchmark read data all the time with so many `CLIENTS`, and tell when it gets as much as before")
	flag.DurationVar(&o.Limit, "max-downtime", 0, "order our moves, but for the first one, with this limit, and tell how many kept it, and how many were refused")
	flag.StringVar(&o.Workload, "workload", "", "run this beside Redis: "+strings.Join(workloads, " or ")+"; implies -only "+oursName)
	flag.BoolVar(&o.BackToBack, "back-to-back", false, "wait little between two moves")
	flag.StringVar(&o.json, "json", "", "write all figures to this `FILE`, too")
	flag.StringVar(&o.only, "only", "", "measure one `WAY` only: "+strings.Join(wayNames, " or "))
	flag.StringVar(&o.lab, "lab", "bench", "`NAME` of the lab; runs with different names can share a machine")
	var sides beside.Options
	sides.Flags()
	flag.Parse()
	sizes := allSizes
	if o.Workload != "" {
		o.only, sizes = cmp.Or(o.only, oursName), []int{0}
	}
	if o.sizes == nil {
		o.sizes = sizes
	}
	if flag.NArg() > 0 || o.runs < 1 || o.Processes < 0 || o.Wake < 0 || (o.Wake > 0 && o.Processes == 0) || o.Clients < 0 || o.Limit < 0 || (o.only != "" && !slices.Contains(wayNames, o.only)) ||
		(o.Workload != "" && (!slices.Contains(workloads, o.Workload) || o.only != oursName)) || ((o.plan == planQuick || o.plan == planEstimates) && o.only != "") ||
		(o.plan != "" && (!slices.Contains(planNames, o.plan) || o.Setting != idle)) {
		flag.Usage()
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := sides.Run(ctx, func(t beside.Turn) error {
		o.turn = t
		return run(ctx, o)
	}); err != nil {
		fmt.Fprintf(os.Stderr, "error: %v\n", err)
		os.Exit(1)
	}
}

// maxMiB keeps two containers, their images at both ends and the restored copies within a usual machine's memory.
const maxMiB = 64 << 10

func parseSizes(v string) ([]int, error) {
	var out []int
	for f := range strings.SplitSeq(v, ",") {
		n, err := strconv.Atoi(strings.TrimSpace(f))
		if err != nil || n < 0 || n > maxMiB {
			return nil, fmt.Errorf("%q: want MiB from 0 to %d", f, maxMiB)
		}
		out = append(out, n)
	}
	return out, nil
}

// parts is what to measure.
func (o options) parts() ([]part, error) {
	ways := wayNames
	if o.only != "" {
		ways = []string{o.only}
	}
	if o.plan == planQuick {
		return quickParts(o.runs), nil
	}
	if o.plan == planEstimates {
		return estimateParts(o.runs), nil
	}
	if o.plan != "" {
		return planned(o.plan, o.sizes, o.runs, ways)
	}
	runs := map[string]int{}
	for _, way := range ways {
		runs[way] = o.runs
	}
	var out []part
	for _, mib := range o.sizes {
		out = append(out, part{Setting: o.Setting, mib: mib, runs: runs})
	}
	return out, nil
}

// run measures everything and prints it. Its error says that something could not be measured, or that the product broke a promise.
func run(ctx context.Context, o options) (err error) {
	template := templateFile(templateName)
	if _, err := os.Stat(template); err != nil {
		return fmt.Errorf("no template: run it by `make bench-migrate`: %w", err)
	}
	parts, err := o.parts()
	if err != nil {
		return err
	}
	b := &bench{log: os.Stderr}
	if err := b.up(ctx, o, template); err != nil {
		return err
	}
	defer func() {
		if err != nil {
			fmt.Fprintf(os.Stderr, "the lab's logs are kept in %s\n", b.c.Lab.Dir())
		}
		err = errors.Join(err, b.c.Close(err != nil))
	}()
	report := Report{Started: time.Now().UTC(), Machine: machine(), Versions: versions(ctx, b.c.Lab)}
	fmt.Printf("%s; %v\n", report.Machine, report.Versions)
	if o.plan == planShort {
		fmt.Println(shortPlan)
	}
	for _, more := range processes(parts) {
		if o.plan == planQuick && more == thousand.Processes { // it takes a minute
			continue
		}
		a, err := alone(ctx, b.c.Lab, more)
		if err != nil {
			return err
		}
		fmt.Println(a)
		report.Alone = append(report.Alone, a)
	}
	var broken []error
	for _, p := range parts {
		r, err := b.measure(ctx, p)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err != nil {
			broken = append(broken, fmt.Errorf("%s: %w", p, err))
		}
		if errors.Is(err, errNoRoom) {
			continue
		}
		if r.Moves == nil {
			break
		}
		for _, text := range r.Trouble[oursName] {
			broken = append(broken, fmt.Errorf("%s: %s", p, text))
		}
		for _, m := range r.Moves[oursName] {
			if m.good() && !m.Refused {
				o.turn.Note(fmt.Sprintf("%s: gap, ms", p), m.Gap.Seconds()*1000)
			}
		}
		report.Results = append(report.Results, r)
		if err := r.write(os.Stdout); err != nil {
			return err
		}
	}
	broken = append(broken, writeOverview(os.Stdout, report.Results), save(o.json, report))
	switch o.plan {
	case planEstimates:
		broken = append(broken, writeEstimates(os.Stdout, report.Results), writeGoals(os.Stdout, estimateGoals(report.Results)))
	case planQuick:
		broken = append(broken, writeGoals(os.Stdout, quickGoals(report.Results)))
	case planShort, planFull:
		broken = append(broken, writeGoals(os.Stdout, goals(report.Results)))
	}
	return errors.Join(broken...)
}

// save writes the report as JSON; with no file named it does nothing.
func save(file string, r Report) error {
	if file == "" {
		return nil
	}
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return fmt.Errorf("report: %w", err)
	}
	return os.WriteFile(file, append(data, '\n'), 0o644)
}
