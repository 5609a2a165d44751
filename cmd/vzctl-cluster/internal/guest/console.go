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
	var raw bool
	tail, _ := cli.ParseSize(consoleBytes, cli.Byte)
	cmd := &cobra.Command{
		Use:   "console CTID",
		Short: "show what the container's init wrote to its console",
		Long: `show the saved log of the container's console. It goes with the container when it migrates.
On a terminal control characters are shown as '?', unless --raw.`,
		RunE: func(cmd *cobra.Command, args []string) error { return console(cmd.Context(), a, args[0], tail, raw) },
	}
	cmd.Flags().Var(app.SizeFlag(&tail),
		"tail", "show at most this much of its end (default "+consoleBytes+")")
	cmd.Flags().BoolVar(&raw, "raw", false, "print it unfiltered, with control characters")
	cmd.Flags().Bool("log", true, "show the saved log (the only mode in this version)")
	_ = cmd.Flags().MarkHidden("log") // fails only for a flag that does not exist
	return cmd
}

func console(ctx context.Context, a *app.Invocation, name string, tail uint64, raw bool) error {
	resp, err := client.Query(ctx, a.API(), vzpb.ClusterClient.ConsoleLog, &vzpb.ConsoleLogRequest{Name: name, MaxBytes: tail})
	if err != nil {
		return err
	}
	text := string(resp.GetData())
	if !raw && app.IsTerminal(a.Out) {
		text = strings.Map(visible, text)
	}
	a.Print("%s", text)
	return a.Answer(map[string]string{"container": name, "log": string(resp.GetData())})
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
