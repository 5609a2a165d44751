package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// works are BusyBox commands. Each runs with the same program and on the same file system inside and outside.
var works = []struct{ name, script string }{
	{"CPU", "dd if=/dev/zero bs=1M count=128 | sha256sum"},
	{"disk", "dd if=/dev/zero of=data bs=1M count=512 conv=fsync && rm data"},
	{"network", "nc 10.77.0.5 5001 -e dd if=/dev/zero bs=1M count=2048 status=none"},
}

const workRuns = 7

// work compares the speed in a container with that on its host.
func (b bench) work(ctx context.Context) error {
	if _, err := b.Must(ctx, "create", "101", "--ostemplate", "busybox", "--ram", "2G", "--cpus", "unlimited", "--ipadd", "10.77.1.1/16", "--on", "n1", "--start"); err != nil {
		return err
	}
	serving, stop := context.WithCancel(ctx)
	defer stop()
	go func() { // a failure shows as one of the sender
		_, _ = b.Lab.Exec(serving, lab.ClientHost, "busybox", "nc", "-ll", "-p", "5001", "-e", "dd", "of=/dev/null", "bs=1M", "status=none")
	}()
	sides := []func(args ...string) (string, error){
		func(args ...string) (string, error) {
			return b.Must(ctx, slices.Concat([]string{"exec", "101", "--cwd", "/root", "--"}, args)...)
		},
		func(args ...string) (string, error) {
			out, err := b.Lab.Exec(ctx, "n1", slices.Concat([]string{"env", "-C", "/vz"}, args)...)
			return string(out), err
		},
	}
	for _, w := range works {
		var took [2][]time.Duration
		for run := range 2 * workRuns {
			side := (run + run/2) % 2 // each goes first in turn
			out, err := sides[side]("busybox", "sh", "-ec", `read a _ </proc/uptime; (`+w.script+`) >/dev/null 2>&1; read b _ </proc/uptime; echo $a $b`)
			var begin, end float64
			if err == nil {
				_, err = fmt.Sscan(out, &begin, &end)
			}
			if err != nil {
				return fmt.Errorf("%s: %w", w.name, err)
			}
			took[side] = append(took[side], time.Duration((end-begin)*float64(time.Second)))
		}
		inside, host := stats.Median(took[0]).Seconds(), stats.Median(took[1]).Seconds()
		verdict(host/inside >= 0.97, "%s work takes %.2f s in a container, %.2f s on its host: %.2f of the speed (goal: at least 0.97)", w.name, inside, host, host/inside)
	}
	_, err := b.Must(ctx, "destroy", "101", "--force", "--yes")
	return err
}
