package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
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
			r.setups, r.builds = map[string]func() error{}, map[string]string{}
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
	r.mu.Lock()
	for _, word := range n.Setup {
		if strings.HasPrefix(word, "bin/") {
			r.builds[word] = buildOf(word)
		}
	}
	r.mu.Unlock()
	if err := os.MkdirAll(filepath.Dir(stampOf(name)), 0o755); err != nil {
		return err
	}
	return os.WriteFile(stampOf(name), nil, 0o644)
}

// buildOf tells the builds of a program apart by its beginning, where Go puts the build ID.
func buildOf(program string) string {
	f, err := os.Open(program)
	if err != nil {
		return ""
	}
	defer f.Close()
	head, _ := io.ReadAll(io.LimitReader(f, 32<<10)) // what cannot be read differs too
	return string(head)
}

// replaced names a program of a suite that is no longer the one that was set up; empty if there is none.
func (r *runner) replaced(s *suite) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, name := range r.allNeeds(s.Needs) {
		for _, word := range r.need(name).Setup {
			if was, built := r.builds[word]; built && was != buildOf(word) {
				return word
			}
		}
	}
	return ""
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
