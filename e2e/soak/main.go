package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

func main() {
	var o options
	flag.DurationVar(&o.time, "for", 30*time.Minute, "how long")
	flag.Uint64Var(&o.seed, "seed", uint64(time.Now().UnixNano())%1e6, "chooses what is done")
	flag.IntVar(&o.nodes, "nodes", 4, "hosts for containers")
	flag.IntVar(&o.containers, "containers", 8, "containers; a quarter has high availability on shared storage, and a quarter with a replica")
	flag.Parse()
	if flag.NArg() > 0 || o.nodes < 3 || o.containers < 1 || o.containers > 100 || o.time <= 0 {
		fmt.Fprintln(os.Stderr, "usage: vzsoak [-for 30m] [-seed N] [-nodes N (3 or more)] [-containers N (1 to 100)]")
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Stdout, o); err != nil {
		fmt.Fprintf(os.Stderr, "soak: %v\n", err)
		os.Exit(1)
	}
}
