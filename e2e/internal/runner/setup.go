package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
)

// setUp provides needs, each once for all suites. Without root nothing can be installed, and the tests find what there is.
func (r *runner) setUp(ctx context.Context, names []string) error {
	if !r.root {
		return nil
	}
	for _, name := range names {
		r.mu.Lock()
		if r.setups == nil {
			r.setups = map[string]func() error{}
		}
		once := r.setups[name]
		if once == nil {
			once = sync.OnceValue(func() error { return r.provide(ctx, name) })
			r.setups[name] = once
		}
		r.mu.Unlock()
		if err := once(); err != nil {
			return err
		}
	}
	return nil
}

func (r *runner) provide(ctx context.Context, name string) error {
	n := r.need(name)
	if err := r.setUp(ctx, n.Needs); err != nil {
		return err
	}
	var commands [][]string
	if len(n.Setup) > 0 {
		commands = append(commands, append([]string{"scripts/deps.sh"}, n.Setup...))
	}
	if len(n.Command) > 0 {
		commands = append(commands, n.Command)
	}
	for _, argv := range commands {
		if out, err := stoppable(ctx, argv).CombinedOutput(); err != nil {
			return fmt.Errorf("set up %s: %w\n%s", name, err, out)
		}
	}
	if err := os.MkdirAll(filepath.Dir(stampOf(name)), 0o755); err != nil {
		return err
	}
	return os.WriteFile(stampOf(name), nil, 0o644)
}

// stampOf is a file that exists once a need was provided on this machine.
func stampOf(need string) string {
	return filepath.Join(cmp.Or(os.Getenv("VZ_CACHE"), "/var/cache/vzcluster"), "needs", need)
}

// setupMinutes estimates how long it takes to provide what a suite needs.
func (r *runner) setupMinutes(s *suite) (minutes float64) {
	for _, name := range r.allNeeds(s.Needs) {
		if _, err := os.Stat(stampOf(name)); err != nil {
			minutes += r.need(name).Minutes
		}
	}
	return minutes
}
