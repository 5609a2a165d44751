package main

import (
	"context"
	"errors"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

func (a *app) runscriptCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "runscript CTID FILE",
		Short: "run a local shell script in a container and pass on its exit code",
		Long:  "run a shell script of this machine in a container, and pass on its exit code. A stopped container is started for that, and stopped again.",
		Args:  operands("CTID", "FILE"),
		RunE: runE(func(cmd *cobra.Command, args []string) error {
			script, err := readText(args[1])
			if err != nil {
				return err
			}
			d, err := a.container(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return a.whileRunning(cmd.Context(), d, func() error {
				return a.execute(cmd, d.CTID, []string{"/bin/sh", "-c", script, args[1]}, execFlags{})
			})
		}),
		ValidArgsFunction: a.completeContainer,
	}
}

// maxText is the size of a script or key file in bytes. Linux takes 128 KiB in one argument.
const maxText = 120 << 10

// readText reads a small text file, also one that was saved on Windows.
func readText(file string) (string, error) {
	f, err := os.Open(file)
	if err != nil {
		return "", cli.Errorf(cli.Usage, "%v", err)
	}
	defer f.Close()
	text, err := cli.ReadText(f, maxText)
	if err != nil {
		return "", cli.Errorf(cli.Usage, "%s: %v", file, err)
	}
	return text, nil
}

// whileRunning calls f while the container runs. One that is stopped is started before, and stopped afterwards.
func (a *app) whileRunning(ctx context.Context, d containerDoc, f func() error) error {
	if d.State != cluster.ContainerStopped || d.Want == cluster.WantRunning {
		return f()
	}
	if _, err := a.start(ctx, &order{wait: orderWait}, d.CTID); err != nil {
		return err
	}
	err := f()
	_, stopErr := a.stop(context.WithoutCancel(ctx), &order{wait: orderWait}, stopFlags{}, d.CTID)
	if stopErr != nil && err == nil {
		return partly(stopErr, "it was done, but container "+cli.Title(&d.Container)+" was not stopped again", "")
	}
	return err
}

// shell runs a script of ours in a container. args become $1 and so on, so they are never read as code. A failure quotes its stderr.
func (a *app) shell(ctx context.Context, name string, in io.Reader, out io.Writer, script string, args ...string) error {
	c, err := a.cluster()
	if err != nil {
		return err
	}
	stub, err := c.Connect(ctx, a.window(readTimeout))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var stderr limited
	s := &session{stub: stub, in: in, noStdin: in == nil, out: out, err: &stderr, cancel: cancel}
	err = s.run(ctx, &vzpb.ExecRequest_Start{Name: name, Argv: append([]string{"/bin/sh", "-ec", script, "sh"}, args...)})
	var exit exitError
	if !errors.As(err, &exit) {
		return err
	}
	code := cli.Conflict
	if exit == exitNoFile {
		code = cli.NotFound
	}
	return cli.Errorf(code, "in container %s: %.500s (%v)", name, strings.TrimSpace(stderr.String()), exit)
}

// exitNoFile is how a script of ours says that a file does not exist.
const exitNoFile = 66
