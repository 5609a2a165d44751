package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"
)

func main() {
	var q quality
	var s speed
	flag.StringVar(&q.cli, "cli", "bin/vzctl-cluster", "the `PROGRAM` whose 'simulate' makes the plans")
	flag.StringVar(&q.cases, "cases", "", "`DIR` with clusters in htools text format (default: ../shared/hbal/open if it is there, else what the project keeps)")
	flag.DurationVar(&q.limit, "time-limit", 0, "quality: time for each plan (default: what the planner takes)")
	flag.Uint64Var(&q.seed, "seed", 0, "quality: the planner's random seed `N`")
	flag.DurationVar(&s.patience, "peer-time", 30*time.Second, "scheduler: how long hbal and hail may take for each measurement")
	flag.StringVar(&s.master, "master", "bin/vzmaster", "scheduler: the `PROGRAM` of the masters for the end-to-end figure")
	flag.StringVar(&s.dir, "dir", "", "scheduler: `DIR` on the disk for the masters' data (default: that for temporary files)")
	flag.Parse()
	if q.cases == "" {
		if q.cases = "../shared/hbal/open"; !exists(q.cases) {
			q.cases = "e2e/bench/scheduler/testdata"
		}
	}
	s.cases = q.cases
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	var err error
	switch flag.Arg(0) {
	case "quality":
		err = q.run(ctx)
	case "scheduler":
		err = s.run(ctx)
	case "part": // one measurement, in a process of its own
		err = part(flag.Args()[1:])
	default:
		fmt.Fprintln(os.Stderr, "usage: vzbenchsched [flags] quality|scheduler")
		flag.PrintDefaults()
		os.Exit(2)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "error: %v\n", err)
		os.Exit(1)
	}
}

func exists(path string) bool {
	m, err := filepath.Glob(filepath.Join(path, "*.data"))
	return err == nil && len(m) > 0
}
