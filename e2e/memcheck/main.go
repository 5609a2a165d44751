// Vzmemcheck runs in a container and finds out whether a migration has changed its memory: see package memtest.
//
//	vzmemcheck run FILE MIB [sysv]   write so much memory, then check, write, move and fork it for ever; sysv: with a segment of System V
//	vzmemcheck ask FILE [LIMIT]      have every page checked, within LIMIT (1m), and say what was found so far; fails if any of it was wrong
//
// It must run in a container that has no libraries, so it uses nothing that needs some.
package main

import (
	"fmt"
	"os"
	"strconv"
	"time"

	"github.com/vzcluster/vzcluster/pkg/node/memtest"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	switch {
	case (len(args) == 3 || len(args) == 4 && args[3] == "sysv") && args[0] == "run":
		mib, err := strconv.Atoi(args[2])
		if err != nil {
			return err
		}
		r, err := memtest.Open(args[1])
		if err != nil {
			return err
		}
		r.Size.Store(uint64(mib) << 20)
		r.SystemV.Store(uint64(len(args) - 3))
		r.Churn.Store(1)
		return memtest.Run(args[1])
	case len(args) == 2 && args[0] == "ask":
		return run(append(args, "1m"))
	case len(args) == 3 && args[0] == "ask":
		limit, err := time.ParseDuration(args[2])
		if err != nil {
			return err
		}
		r, err := memtest.Open(args[1])
		if err != nil {
			return err
		}
		if err := r.Ask(memtest.OrderAll, limit); err != nil {
			return err
		}
		fmt.Printf("%d pages checked\n", r.Checks.Load())
		if n := r.Wrong.Load(); n > 0 {
			for _, f := range r.Findings() {
				fmt.Fprintln(os.Stderr, f)
			}
			return fmt.Errorf("%d words of memory are wrong", n)
		}
		return nil
	}
	return fmt.Errorf("usage: vzmemcheck run FILE MIB [sysv], or ask FILE [LIMIT]")
}
