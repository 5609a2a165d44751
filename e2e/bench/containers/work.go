package main

import (
	"context"
	"fmt"
	"slices"

	"github.com/vzcluster/vzcluster/e2e/bench/internal/stats"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// works are BusyBox commands. Each runs with the same program and on the same file system inside and outside.
var works = []struct{ name, script string }{
	{"CPU", "dd if=/dev/zero bs=1M count=16 | sha256sum"},
	{"disk", "dd if=/dev/zero of=data bs=1M count=64 conv=fsync && rm data"},
	{"network", "nc 10.77.0.5 5001 -e dd if=/dev/zero bs=1M count=256 status=none"},
}

// workRounds are many and short, so that both sides of one meet the same load on the machine.
const workRounds = 100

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
		var shares []float64
		for round := range workRounds {
			var took [2]float64
			for _, side := range []int{round % 2, 1 - round%2} { // each goes first in turn
				out, err := sides[side]("busybox", "sh", "-ec", "a=$EPOCHREALTIME; ("+w.script+") >/dev/null 2>&1; echo $a $EPOCHREALTIME")
				var begin, end float64
				if err == nil {
					_, err = fmt.Sscan(out, &begin, &end)
				}
				if err != nil {
					return fmt.Errorf("%s: %w", w.name, err)
				}
				took[side] = end - begin
			}
			shares = append(shares, took[1]/took[0])
		}
		share := stats.Median(shares)
		verdict(share >= 0.97, "%s work in a container has %.3f of the speed on its host; half of %d rounds gave %.2f to %.2f (goal: at least 0.97)",
			w.name, share, workRounds, stats.Quantile(shares, 0.25), stats.Quantile(shares, 0.75))
	}
	_, err := b.Must(ctx, "destroy", "101", "--force", "--yes")
	return err
}
