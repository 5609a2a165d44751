// Command web measures what the web page's first view loads from real masters with many simulated nodes. It runs in the checkout's root.
package main

import (
	"context"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"

	"github.com/vzcluster/vzcluster/e2e/bench/scheduler/endtoend"
	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

func main() {
	nodes := flag.Int("nodes", 1000, "how many nodes")
	containers := flag.Int("containers", 20000, "how many running containers")
	flag.Parse()
	if err := run(*nodes, *containers); err != nil {
		log.Fatal(err)
	}
}

func run(nodes, containers int) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	bin, err := harness.BinDir()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "vzbenchweb")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	o := endtoend.Options{Master: filepath.Join(bin, "vzmaster"), MasterArgs: []string{"--http-listen", "127.0.0.1:0"}, Dir: dir, Nodes: nodes, Obey: true, Log: log.Printf}
	return endtoend.With(ctx, o, func(ctx context.Context, keys lab.Keys, leader string) error {
		call := func(argv ...string) error {
			cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
			cmd.Env = append(os.Environ(), "VZ_CONFIG="+keys.Context, "VZ_MASTERS="+leader, "SUITE=firstview.bench", "PATH="+bin+":"+os.Getenv("PATH"))
			cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
			return cmd.Run()
		}
		for made := 0; made < containers; made += cluster.MaxBatch {
			if err := call(filepath.Join(bin, "vzctl-cluster"), "create", fmt.Sprint("service", made/cluster.MaxBatch), "--count", strconv.Itoa(min(containers-made, cluster.MaxBatch)),
				"--ostemplate", "bench", "--ram", "4G", "--start"); err != nil {
				return err
			}
		}
		return call("scripts/web.sh", "test")
	})
}
