package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// outcome is how one run of a suite has ended.
type outcome struct {
	suite     *suite
	result    string // empty: it was stopped, and tells nothing
	took, cpu time.Duration
	report
}

func (o *outcome) row(h hashes) row {
	commit, _ := exec.Command("git", "rev-parse", "--short=8", "HEAD").Output() // there may be none yet
	return row{o.result, time.Now().UTC().Format("2006-01-02T15:04Z"), cmp.Or(strings.TrimSpace(string(commit)), "-"),
		fmt.Sprintf("%.0f", o.took.Seconds()), fmt.Sprintf("%.0f", o.cpu.Seconds()), h}
}

func logOf(s *suite) string { return filepath.Join(logDir, s.Name+".log") }

// run sets a suite up and runs it. The time limit ends the tests but no set-up, which may be installing packages.
func (r *runner) run(ctx, limited context.Context, s *suite) *outcome {
	o := &outcome{suite: s, report: report{counts: map[string]int{}}}
	err := r.setUp(ctx, append([]string{baseNeed}, s.Needs...))
	if err == nil {
		err = r.execute(limited, o)
	}
	switch {
	case err != nil && limited.Err() != nil && !o.failedBeforeStop:
	case err != nil:
		o.result, o.problems = failed, append(o.problems, err.Error())
	case len(o.problems) > 0:
		o.result = skipped
	default:
		o.result = passed
	}
	return o
}

func (r *runner) execute(ctx context.Context, o *outcome) error {
	s := o.suite
	file, err := os.Create(logOf(s))
	if err != nil {
		return err
	}
	defer file.Close()
	var log io.Writer = file
	if r.stream {
		log = io.MultiWriter(file, r.out)
	}
	argv := r.commandOf(s)
	fmt.Fprintln(log, strings.Join(slices.Concat(s.Env, argv), " "))
	if r.root {
		argv = append([]string{"scripts/scratch-disk.sh"}, argv...)
	}
	cmd := stoppable(ctx, argv)
	output, in := io.Pipe()
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), s.Env...), in, in
	read := make(chan struct{})
	go func() {
		defer close(read)
		o.read(ctx, output, log, s)
	}()
	begin := time.Now()
	o.cpu, err = runCounted(cmd)
	o.took = time.Since(begin)
	in.Close()
	<-read
	switch {
	case err != nil:
		o.problems = append(o.problems, o.unclaimed()...)
		return err
	case len(s.Command) > 0:
		o.counts["pass"]++
	case len(o.ran) == 0:
		return errors.New("it has run no test")
	case len(r.args) == 0:
		for _, name := range s.Tests {
			if !o.ran[name] {
				return fmt.Errorf("%s has not run", name)
			}
		}
	}
	return nil
}

func (r *runner) commandOf(s *suite) []string {
	if len(s.Command) > 0 {
		return slices.Concat(s.Command, r.args)
	}
	module := r.tree.moduleOf(s.dirs[0])
	limit := time.Duration(max(15, 4*s.Minutes) * float64(time.Minute)) // only ends what hangs
	argv := slices.Concat([]string{"go", "-C", module, "test", "-json", "-vet=off", "-count=1", "-tags", os.Getenv("GOTAGS") + ",failpoints", "-timeout", limit.String()}, s.Flags)
	if len(s.Tests) > 0 {
		argv = append(argv, "-run", patternOf(s.Tests))
	}
	if len(s.others) > 0 && !slices.ContainsFunc(r.args, func(arg string) bool { return strings.HasPrefix(arg, "-run") }) {
		argv = append(argv, "-skip", patternOf(s.others))
	}
	for _, dir := range s.dirs {
		relative, _ := filepath.Rel(module, dir) // both are relative
		argv = append(argv, "./"+relative)
	}
	return slices.Concat(argv, s.Args, r.args)
}

// patternOf matches exactly the given tests and subtests.
func patternOf(tests []string) string {
	return "^" + strings.ReplaceAll(strings.Join(tests, "$|^"), "/", "$/^") + "$"
}

// stoppable is a command that ends with all its children when ctx does.
func stoppable(ctx context.Context, argv []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	cmd.WaitDelay = time.Minute // to take its labs down
	return cmd
}
