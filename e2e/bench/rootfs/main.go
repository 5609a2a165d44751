package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

// options are the command line.
type options struct {
	runs, passes, files int
	only                string
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := start(ctx, os.Args[1:]); err != nil {
		fmt.Fprintf(os.Stderr, "error: %v\n", err)
		os.Exit(1)
	}
}

func start(ctx context.Context, args []string) error {
	if len(args) == 4 && args[0] == "serve" {
		return serve(ctx, args[1], args[2], args[3])
	}
	if len(args) == 3 && args[0] == "send" {
		return send(ctx, args[1], args[2])
	}
	var o options
	flag.IntVar(&o.runs, "runs", 3, "cold copies of each tree by each way, at each rate")
	flag.IntVar(&o.passes, "passes", 10, "times that something changes and is copied again")
	flag.IntVar(&o.files, "files", 100_000, "small files")
	flag.StringVar(&o.only, "only", "", "one `CASE` only: template, debian, small, changed or sparse")
	flag.Parse()
	if flag.NArg() > 0 || o.runs < 1 || o.passes < 1 || o.files < perDirectory {
		flag.Usage()
		os.Exit(2)
	}
	return run(ctx, o)
}
