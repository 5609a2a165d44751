package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"reflect"
	"strings"

	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/cmd/vznode/internal/hostcheck"
	"github.com/vzcluster/vzcluster/internal/envfile"
)

const (
	// agentConfig is the EnvironmentFile of vznode.service.
	agentConfig = "/etc/vzcluster/vznode.conf"
	// unitArgs come before $VZNODE_OPTS in its ExecStart.
	unitArgs = "--cgroup-parent machine.slice/vzcluster-containers.service"
)

// readAgentConfig gives this process what the unit would give the agent from a file, if that exists: its environment, and the flags that are not
// yet set. It is an error if the agent would not start with it.
func readAgentConfig(ctx context.Context, path string, set *pflag.FlagSet) (hostcheck.Result, error) {
	result := hostcheck.Result{Check: "configuration", Status: hostcheck.OK, Detail: path}
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		result.Detail = "there is no " + path + ": the defaults and the command line are checked"
		return result, nil
	}
	if err != nil {
		return result, err
	}
	file, err := parseAsSystemd(ctx, string(text))
	if err != nil {
		return result, err
	}
	args := envfile.Words(unitArgs + " " + file.Vars["VZNODE_OPTS"])
	if err := agentAccepts(args); err != nil {
		return result, fmt.Errorf("the agent would not start with VZNODE_OPTS: %w", err)
	}
	if _, has := file.Vars["VZNODE_OPTS"]; len(file.Ignored) > 0 {
		result.Status, result.Detail = hostcheck.Warn, fmt.Sprintf("systemd ignores these lines of %s: %+q", path, file.Ignored)
		result.Remedy = "write NAME=VALUE, without 'export' or a byte order mark; to continue a line, end it with a backslash and LF"
	} else if !has {
		result.Status, result.Detail, result.Remedy = hostcheck.Warn, path+" does not set VZNODE_OPTS, so the agent has its defaults", "add VZNODE_OPTS=FLAGS"
	}
	err = os.Unsetenv("VZCLUSTER_CRIU") // the caller's does not reach the unit
	for name, value := range file.Vars {
		err = errors.Join(err, os.Setenv(name, value))
	}
	return result, errors.Join(err, set.ParseAll(args, func(flag *pflag.Flag, value string) error {
		if flag.Changed {
			return nil
		}
		return flag.Value.Set(value)
	}))
}

// parseAsSystemd asks for systemd's version only if that matters.
func parseAsSystemd(ctx context.Context, text string) (envfile.File, error) {
	before, errBefore := envfile.Parse(text, envfile.CommentsEndSince-1)
	since, errSince := envfile.Parse(text, envfile.CommentsEndSince)
	if reflect.DeepEqual(before, since) && (errBefore == nil) == (errSince == nil) {
		return since, errSince
	}
	var version int
	out, _ := exec.CommandContext(ctx, "systemctl", "--version").Output()
	if _, err := fmt.Sscanf(string(out), "systemd %d", &version); err != nil {
		return since, errors.New("a comment ends with a backslash, whose meaning depends on systemd's version, and systemctl does not report the version; remove the backslash")
	}
	return envfile.Parse(text, version)
}

// agentAccepts judges arguments by themselves, since the agent gets none of those of 'vznode check'.
func agentAccepts(args []string) error {
	f, set := new(flags), pflag.NewFlagSet("", pflag.ContinueOnError)
	set.SetOutput(io.Discard)
	f.register(set)
	if err := set.Parse(args); err != nil {
		return err
	}
	if set.NArg() > 0 {
		return fmt.Errorf("%q is not a flag; a comment needs a line of its own, and a list has commas without blanks", strings.Join(set.Args(), " "))
	}
	_, err := f.runtimeConfig().Resolved()
	return errors.Join(err, f.shutdown.apply(&f.node))
}
