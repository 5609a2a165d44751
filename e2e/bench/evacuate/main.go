// Command evacuate compares the duration of an evacuation with the time that its bytes need on a capped link.
//
// Each container holds random data, half on disk and half in memory. It fails only if the evacuation does, never for being slow.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// goal is the highest ratio of the duration to bytes / link rate.
const goal = 1.25

func main() {
	count := flag.Int("count", 40, "containers, 1 to 100")
	mib := flag.Int("mib", 32, "MiB of data in each, 2 to 128")
	mbit := flag.Int("mbit", 100, "rate of each node's link in Mbit/s")
	flag.Parse()
	if flag.NArg() > 0 || *count < 1 || *count > 100 || *mib < 2 || *mib > 128 || *mbit < 1 {
		flag.Usage()
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *count, *mib, *mbit); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, count, mib, mbit int) (err error) {
	c, err := harness.Up(ctx, lab.Config{Name: "benchevac", Masters: 1, Nodes: 3, Ephemeral: true, NodeArgs: []string{"--capacity-cpu", "32000"}})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close(err != nil)) }()
	if err := populate(ctx, c, count, mib); err != nil {
		return err
	}
	for _, node := range []string{"n1", "n2", "n3"} {
		if err := c.Lab.Rate(node, fmt.Sprint(mbit, "mbit")); err != nil {
			return err
		}
	}
	var job cluster.Maintenance
	begin := time.Now()
	if err := c.JSON(ctx, &job, "evacuate", "n1"); err != nil {
		return err
	}
	report(job, time.Since(begin), mbit)
	return nil
}

func populate(ctx context.Context, c *harness.Cluster, count, mib int) error {
	steps := [][]string{
		{"template", "import", "busybox", filepath.Join(harness.TemplateDir(), "busybox.tar")},
		{"create", "ct", "--count", strconv.Itoa(count), "--ostemplate", "busybox", "--ram", fmt.Sprint(32+2*mib, "M"), "--diskspace", "256M", "--on", "n1", "--start"},
	}
	// dd keeps its block in memory for as long as nobody reads the pipe.
	fill := fmt.Sprintf(`dd if=/dev/urandom of=/data bs=1M count=%d conv=fsync || exit
setsid sh -c 'dd if=/dev/urandom bs=%[1]dM count=1 iflag=fullblock | { head -c1 >/filled; sleep 86400; }' </dev/null >/dev/null 2>&1 &
until [ -s /filled ]; do sleep 0.1; done`, mib/2)
	for i := range count {
		steps = append(steps, []string{"exec", fmt.Sprint("ct-", i+1), "--", "sh", "-c", fill})
	}
	for _, args := range steps {
		if _, err := c.Must(ctx, args...); err != nil {
			return err
		}
	}
	return nil
}

func report(job cluster.Maintenance, took time.Duration, mbit int) {
	var sent uint64
	var downtimes []time.Duration
	for _, mv := range job.Moves {
		sent, downtimes = sent+mv.Actual.Bytes, append(downtimes, mv.Actual.Downtime)
	}
	bound := float64(sent) * 8 / 1e6 / float64(mbit)
	fmt.Printf("%d containers, %d MiB at %d Mbit/s: %.1f s; the link alone needs %.1f s\n", len(job.Moves), sent>>20, mbit, took.Seconds(), bound)
	fmt.Printf("downtime: median %v, worst %v\n", stats.Median(downtimes).Round(time.Millisecond), stats.Max(downtimes).Round(time.Millisecond))
	ratio, result := took.Seconds()/bound, "reached"
	if ratio > goal {
		result = "MISSED"
	}
	fmt.Printf("%s: %.2f x bytes / link rate (goal: at most %g x)\n", result, ratio, goal)
}
