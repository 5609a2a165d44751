// Runner runs the suites of e2e/suites.yaml, and keeps their results in e2e/results.txt. The Makefile calls it in the checkout's root.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"
)

const (
	listFile  = "e2e/suites.yaml"
	tableFile = "e2e/results.txt"
	logDir    = "bin/logs"
)

const usage = `usage: runner run NAME... [-- ARGS]        run suites or groups. ARGS go to the tests, and keep the result out of the table
       runner due [-until TIME] [NAME...]  run those that have not passed on the present code, and end by TIME (seconds since 1970)
       runner check                        name them, and fail if there are any
       runner list                         show all suites`

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	err := command(ctx, os.Stdout, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func command(ctx context.Context, out io.Writer, args []string) error {
	if len(args) == 0 {
		return errors.New(usage)
	}
	p, err := openProject()
	if err != nil {
		return err
	}
	r := &runner{project: p, out: out, cores: runtime.NumCPU(), root: os.Geteuid() == 0, strict: os.Getenv("VZ_FAIL_ON_SKIP") != ""}
	switch verb, args := args[0], args[1:]; verb {
	case "run":
		if i := slices.Index(args, "--"); i >= 0 {
			args, r.args = args[:i], args[i+1:]
		}
		if len(args) == 0 {
			return errors.New(usage)
		}
		suites, err := p.choose(args)
		if err != nil {
			return err
		}
		return r.runAll(ctx, longestFirst(suites))
	case "due":
		return r.runDue(ctx, args)
	case "check":
		return p.check(out)
	case "list":
		return p.show(out)
	}
	return errors.New(usage)
}

func (r *runner) runDue(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("due", flag.ContinueOnError)
	until := flags.Int64("until", 0, "")
	if err := flags.Parse(args); err != nil {
		return errors.New(usage)
	}
	suites, err := r.choose(flags.Args())
	if err != nil {
		return err
	}
	suites = slices.DeleteFunc(suites, func(s *suite) bool { return r.why(s) == "" })
	r.strict = true
	if *until == 0 {
		return r.runAll(ctx, longestFirst(suites))
	}
	r.until = time.Unix(*until, 0)
	return r.runAll(ctx, r.mostUrgentFirst(suites))
}

// project is the checkout as it was when the runner started.
type project struct {
	*list
	tree   *tree
	rows   map[string]row
	hashes map[*suite]hashes
}

func openProject() (*project, error) {
	text, err := os.ReadFile(listFile)
	if err != nil {
		return nil, err
	}
	p := &project{hashes: map[*suite]hashes{}}
	if p.tree, err = readTree(); err != nil {
		return nil, err
	}
	if p.list, err = parseList(text, p.tree); err != nil {
		return nil, fmt.Errorf("%s: %w", listFile, err)
	}
	for _, s := range p.Suites {
		p.hashes[s] = p.hash(s, p.tree)
	}
	p.rows, err = readTable()
	return p, err
}

// why says why a suite is due; empty if it has passed on the present code.
func (p *project) why(s *suite) string {
	switch r, now := p.rows[s.Name], p.hashes[s]; {
	case r.result == "" || r.result == never:
		return "has never run"
	case r.result != passed:
		return r.result + " at " + r.commit
	case r.own != now.own:
		return "its tests or the paths that it guards have changed since " + r.commit
	case r.used != now.used:
		return "code that it runs has changed since " + r.commit
	}
	return ""
}

// mostUrgentFirst begins with the suites whose own paths have changed, or which have not passed. Then come those that ran longest ago.
func (p *project) mostUrgentFirst(suites []*suite) []*suite {
	key := func(s *suite) string {
		r := p.rows[s.Name]
		if r.result == passed && r.own == p.hashes[s].own {
			return "2" + r.date
		}
		return "1" + r.date
	}
	slices.SortStableFunc(suites, func(a, b *suite) int { return strings.Compare(key(a), key(b)) })
	return suites
}

func (p *project) check(out io.Writer) error {
	due, minutes := 0, 0.0
	for _, s := range p.Suites {
		if why := p.why(s); why != "" {
			fmt.Fprintf(out, "%-20s %s\n", s.Name, why)
			due, minutes = due+1, minutes+s.Minutes
		}
	}
	if due > 0 {
		return fmt.Errorf("%d of %d suites have not passed on this code; 'make test-all' runs them, in at most about %.0f minutes", due, len(p.Suites), minutes)
	}
	fmt.Fprintf(out, "all %d suites have passed on this code\n", len(p.Suites))
	return nil
}

func (p *project) show(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "SUITE\tMINUTES\tLOAD\tGROUPS\tSTATE")
	for _, s := range p.Suites {
		state := p.why(s)
		if state == "" {
			state = "has passed"
		}
		fmt.Fprintf(w, "%s\t%g\t%s\t%s\t%s\n", s.Name, s.Minutes, s.Load, strings.Join(s.Groups, ","), state)
	}
	return w.Flush()
}
