package guest

import (
	"context"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// consoleBytes is how much of the console's log is shown by default.
const consoleBytes = "64K"

func ConsoleCommand(a *app.Invocation) *cobra.Command {
	return logCommand(a, &cobra.Command{Use: "console CTID", Short: "show what the container's init wrote to its console",
		Long: "show the saved log of the container's console."})
}

func LogsCommand(a *app.Invocation) *cobra.Command {
	return logCommand(a, &cobra.Command{Use: "logs CTID", Short: "show an application's output, or follow it",
		Long: "show an application's standard output and error, which are its container's console.", Example: "  vzctl-cluster logs -f db"})
}

func logCommand(a *app.Invocation, cmd *cobra.Command) *cobra.Command {
	var raw, follow bool
	tail, _ := cli.ParseSize(consoleBytes, cli.Byte)
	cmd.Long += " It goes with the container when it migrates.\nOn a terminal control characters are shown as '?', unless --raw."
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if follow && a.JSON {
			return app.Hinted(cmd, "--follow has no end, so it makes no JSON document; leave out one of them")
		}
		return console(cmd.Context(), a, args[0], tail, raw, follow)
	}
	cmd.Flags().Var(app.SizeFlag(&tail),
		"tail", "show at most this much of its end (default "+consoleBytes+")")
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "go on with what it writes, through restarts and moves, until Ctrl-C")
	cmd.Flags().BoolVar(&raw, "raw", false, "print it unfiltered, with control characters")
	cmd.Flags().Bool("log", true, "show the saved log (the only mode in this version)")
	_ = cmd.Flags().MarkHidden("log") // fails only for a flag that does not exist
	return cmd
}

func console(ctx context.Context, a *app.Invocation, name string, tail uint64, raw, follow bool) error {
	var last []byte
	for part, err := range a.API().Logs(ctx, name, tail, follow) {
		if err != nil && follow && ctx.Err() != nil {
			break
		} else if err != nil {
			return err
		}
		if part.Gap {
			a.Warn("some output may be missing here: the log has been replaced")
		}
		text := string(part.Data)
		if last = part.Data; !raw && app.IsTerminal(a.Out) {
			text = strings.Map(visible, text)
		}
		a.Print("%s", text)
	}
	return a.Answer(map[string]string{"container": name, "log": string(last)})
}

// visible keeps a container from driving the operator's terminal.
func visible(r rune) rune {
	switch {
	case r == '\n', r == '\t':
		return r
	case r == '\r':
		return -1
	case !unicode.IsPrint(r):
		return '?'
	}
	return r
}

// ConsoleEnd quotes the end of a container's console for an error, if the caller may read it. Records do not have it, since viewers read those.
func ConsoleEnd(ctx context.Context, a *app.Invocation, name string) string {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	resp, _ := client.Query(ctx, a.API(), vzpb.ClusterClient.ConsoleLog, &vzpb.ConsoleLogRequest{Name: name, MaxBytes: 600}) // the error stands without it
	if text := strings.TrimSpace(strings.ReplaceAll(string(resp.GetData()), "\r", "")); text != "" {
		return fmt.Sprintf("; its console ends with %q", text)
	}
	return ""
}
