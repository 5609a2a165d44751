package main

import (
	"context"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
)

// watchShutdown returns a context that also ends on SIGPWR, and a function that tells whether the whole host is going down, not just the agent.
func watchShutdown(ctx context.Context) (_ context.Context, hostShutdown func() bool, stop func()) {
	power, stopSignal := signal.NotifyContext(context.Background(), syscall.SIGPWR)
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(power, cancel)
	return ctx, func() bool { return power.Err() != nil || systemdStopping() }, stopSignal
}

func systemdStopping() bool {
	if _, err := os.Stat("/run/systemd/system"); err != nil { // sd_booted(3)
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	state, _ := exec.CommandContext(ctx, "systemctl", "is-system-running").Output() // fails in every state but "running"
	return strings.TrimSpace(string(state)) == "stopping"
}

func stopContainersCommand() *cobra.Command {
	var f flags
	cmd := &cobra.Command{
		Use:   "stop-containers [agent flags]",
		Short: "Stop all containers cleanly before a host shutdown, while the agent is not running",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			rt, err := f.openRuntime()
			if err != nil {
				return err
			}
			return rt.ShutdownAll(cmd.Context())
		},
	}
	f.register(cmd.Flags())
	return cmd
}
