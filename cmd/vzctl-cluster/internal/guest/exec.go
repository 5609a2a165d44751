// Package guest has the commands that reach into a container: exec, enter, console, file and runscript.
package guest

import (
	"bytes"
	"cmp"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/internal/frontend/specflags"
	"github.com/vzcluster/vzcluster/pkg/client"
)

// execLimit bounds what exec -j keeps of each output stream.
const execLimit = 16 << 20

// execFlags say how a command is run in a container.
type execFlags struct {
	tty     bool
	noStdin bool
	cwd     string
	env     []string
	typed   string // a line that goes before stdin
}

func ExecCommand(a *app.Invocation) *cobra.Command {
	var x execFlags
	cmd := &cobra.Command{
		Use:   "exec CTID [-t] [--] COMMAND [ARG...]",
		Short: "run a command in a running container and pass on its exit code",
		Long: `run a command in a running container, with stdin, stdout and stderr passed through, and pass on its exit code
(128 + signal if one killed it). After -- the words are the arguments as they are. Without -- they are one line for the
container's shell, as with vzctl, and - reads the commands from stdin. With -t it gets a terminal. Without -t SIGINT, SIGTERM, SIGHUP
and SIGQUIT are passed on; the third SIGINT cuts the session off.
An error of vzctl-cluster itself is marked by an "error:" line. With -j stdin is empty and the document has the outputs and the exit code.`,
		Example: "  vzctl-cluster exec web1 -- ps aux\n  vzctl-cluster exec web1 -t -- top",
		Args:    cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || cmd.ArgsLenAtDash() == 0 {
				return app.Hinted(cmd, "CTID missing")
			}
			if len(args) == 1 {
				return app.Hinted(cmd, "COMMAND missing: exec CTID -- COMMAND")
			}
			return execute(a, cmd, args[0], args[1:], x)
		},
	}
	f := cmd.Flags()
	f.BoolVarP(&x.tty, "tty", "t", false, "give it a terminal")
	f.BoolVarP(&x.noStdin, "no-stdin", "n", false, "don't read stdin")
	f.StringVar(&x.cwd, "cwd", "", "the directory to run it in, `DIR`")
	f.StringArrayVarP(&x.env, "env", "e", nil, "set a variable, `NAME=VALUE`; can be repeated")
	return cmd
}

func EnterCommand(a *app.Invocation) *cobra.Command {
	var command string
	cmd := &cobra.Command{
		Use:   "enter CTID [--exec COMMAND...]",
		Short: "open a shell in a running container",
		RunE: func(cmd *cobra.Command, args []string) error {
			if a.JSON {
				return app.Hinted(cmd, "an interactive shell has no JSON output; leave -j out")
			}
			shell := []string{"/bin/sh", "-c", "[ -x /bin/bash ] && exec /bin/bash -l; exec /bin/sh -l"}
			return execute(a, cmd, args[0], shell, execFlags{tty: app.IsTerminal(a.In), typed: command})
		},
	}
	cmd.Flags().StringVar(&command, "exec", "", "type this `COMMAND` into the shell first; the shell stays open")
	return cmd
}

// execute runs argv in a container. Only the search for a master is repeated: a command must not be run twice.
func execute(a *app.Invocation, cmd *cobra.Command, name string, argv []string, x execFlags) error {
	if a.JSON && x.tty {
		return app.Hinted(cmd, "-t cannot be combined with -j")
	}
	c := client.Command{Argv: argv, Env: x.env, Dir: x.cwd, TTY: x.tty, Stdin: a.In, Stdout: a.Out, Stderr: a.Err}
	if t := os.Getenv("TERM"); x.tty && t != "" {
		c.Env = append([]string{"TERM=" + t}, c.Env...)
	}
	if x.noStdin {
		c.Stdin = nil
	} else if x.typed != "" {
		c.Stdin = io.MultiReader(strings.NewReader(x.typed+"\n"), a.In)
	}
	if !a.JSON {
		return runSession(cmd.Context(), a, name, c)
	}
	var out, errs limited
	c.Stdin, c.Stdout, c.Stderr = nil, &out, &errs
	return execDoc(a, runSession(cmd.Context(), a, name, c), &out, &errs)
}

// execDoc prints the document of exec -j.
func execDoc(a *app.Invocation, err error, out, errs *limited) error {
	code, exited := err.(app.ExitError)
	if err != nil && !exited {
		return err
	}
	doc := map[string]any{"exit_code": int(code)}
	out.put(doc, "stdout")
	errs.put(doc, "stderr")
	return cmp.Or(a.Document(doc), err)
}

// limited keeps the first execLimit bytes of an output.
type limited struct {
	bytes.Buffer
	cut bool
}

// Write implements io.Writer; it never fails.
func (l *limited) Write(p []byte) (int, error) {
	kept, _ := l.Buffer.Write(p[:min(len(p), execLimit-l.Len())])
	l.cut = l.cut || kept < len(p)
	return len(p), nil
}

// put adds the output to a document: as text, or in base64 if it isn't.
func (l *limited) put(doc map[string]any, name string) {
	if utf8.Valid(l.Bytes()) {
		doc[name] = l.String()
	} else {
		doc[name+"_base64"] = l.Bytes()
	}
	if l.cut {
		doc[name+"_truncated"] = true
	}
}

func RunscriptCommand(a *app.Invocation) *cobra.Command {
	return &cobra.Command{
		Use:   "runscript CTID FILE",
		Short: "run a local shell script in a container and pass on its exit code",
		Long:  "run a shell script of this machine in a container, and pass on its exit code. A stopped container is started for that, and stopped again.",
		RunE: func(cmd *cobra.Command, args []string) error {
			script, err := specflags.ReadText(args[1])
			if err != nil {
				return err
			}
			d, err := lookup.Container(cmd.Context(), a, args[0])
			if err != nil {
				return err
			}
			return a.Leader().WhileRunning(cmd.Context(), d.Container, func() error {
				return execute(a, cmd, d.CTID, []string{"/bin/sh", "-c", script, args[1]}, execFlags{})
			})
		},
	}
}
