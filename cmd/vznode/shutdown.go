package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/vzcluster/vzcluster/pkg/node"
)

// maxShutdownDeadline leaves time to stop containers within TimeoutStopSec of vznode.service.
const maxShutdownDeadline = 20 * time.Minute

// shutdownFlags say what happens to containers when the host shuts down.
type shutdownFlags struct {
	action   string
	deadline time.Duration
}

func (s *shutdownFlags) register(fs *pflag.FlagSet) {
	fs.StringVar(&s.action, "shutdown-action", "stop", "when the host shuts down: stop its containers, or evacuate it and stop what is left")
	fs.DurationVar(&s.deadline, "shutdown-deadline", 15*time.Minute, "how long that evacuation may take; at most 20m")
}

func (s *shutdownFlags) apply(cfg *node.Config) error {
	switch {
	case s.deadline <= 0 || s.deadline > maxShutdownDeadline:
		return fmt.Errorf("--shutdown-deadline %v: must be above 0 and at most %v; for longer, run 'vzctl-cluster evacuate' before the shutdown", s.deadline, maxShutdownDeadline)
	case s.action == "evacuate":
		cfg.EvacuateDeadline = s.deadline
	case s.action != "stop":
		return fmt.Errorf("--shutdown-action %q: use stop or evacuate", s.action)
	}
	return nil
}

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
