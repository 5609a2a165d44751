// Vznode is the agent of one host: it runs containers, moves them, and reports to the masters.
package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/node/container" // its init() serves the re-exec of libcontainer ("vznode init") before main
	"github.com/vzcluster/vzcluster/pkg/node/guard"
	"github.com/vzcluster/vzcluster/pkg/node/lazypages"
	"github.com/vzcluster/vzcluster/pkg/node/memtrack"
	"github.com/vzcluster/vzcluster/pkg/node/sharedmem"
)

func main() {
	// Unless the host is shutting down, SIGTERM ends only the agent: containers run on, and a next agent takes them over.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := command().ExecuteContext(ctx); err != nil && !errors.Is(err, context.Canceled) {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func command() *cobra.Command {
	var f flags
	cmd := &cobra.Command{
		Use:           "vznode",
		Short:         "The agent of one host of a vzcluster",
		Version:       cluster.Version,
		Args:          cobra.NoArgs,
		SilenceUsage:  true,
		SilenceErrors: true,
		RunE:          func(cmd *cobra.Command, _ []string) error { return f.run(cmd.Context()) },
	}
	f.register(cmd.Flags())
	cmd.AddCommand(checkCommand(), enrollCommand(), initStorageCommand(), stopContainersCommand())
	cmd.AddCommand(consoleKeeper(), guardCommand(), lazyPagesCommand(), memoryAllocator(), memoryOpener())
	return cmd
}

// consoleKeeper is the process that keeps the consoles' FIFOs open; it outlives the agent that started it.
func consoleKeeper() *cobra.Command {
	var socket, logDir string
	cmd := &cobra.Command{
		Use:    "console-keeper",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return container.RunConsoleKeeper(cmd.Context(), socket, logDir)
		},
	}
	cmd.Flags().StringVar(&socket, "socket", "", "where to listen")
	cmd.Flags().StringVar(&logDir, "log-dir", "", "where the logs are kept")
	return cmd
}

// guardCommand is the process that stops containers when this host has lost its lease; it outlives the agent that started it.
func guardCommand() *cobra.Command {
	var dir, watchdog string
	cmd := &cobra.Command{
		Use:   "guard",
		Short: "Stop containers with high availability when the host's lease ends (the agent starts this by itself)",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return guard.Run(cmd.Context(), dir, watchdog, slog.New(slog.NewTextHandler(os.Stderr, nil)))
		},
	}
	cmd.Flags().StringVar(&dir, "dir", "/run/vzcluster/guard", "what it shares with the agent")
	cmd.Flags().StringVar(&watchdog, "watchdog", "", "device that resets the host when the guard is dead or can't stop a container")
	return cmd
}

// memoryOpener is a process that has processes of a container open a userfaultfd, so that their memory can be watched while it is copied.
func memoryOpener() *cobra.Command {
	return &cobra.Command{Use: "memory-opener", Hidden: true, Args: cobra.NoArgs, RunE: func(*cobra.Command, []string) error { return memtrack.ServeOpener() }}
}

// memoryAllocator is a process that allocates shared memory in the cgroup of a container which is on its way here.
func memoryAllocator() *cobra.Command {
	return &cobra.Command{Use: "memory-allocator", Hidden: true, Args: cobra.NoArgs, RunE: func(*cobra.Command, []string) error { return sharedmem.Allocate() }}
}

// lazyPagesCommand is a process that completes the memory of a container that was moved here, while it runs; it outlives the agent that started it.
func lazyPagesCommand() *cobra.Command {
	var cfg lazypages.KeeperConfig
	var fill bool
	cmd := &cobra.Command{
		Use:    "lazy-pages",
		Hidden: true,
		Args:   cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			log := slog.New(slog.NewTextHandler(os.Stderr, nil))
			if fill {
				return lazypages.Fill(log)
			}
			cfg.Filler = []string{"/proc/self/exe", "lazy-pages", "--fill"}
			return lazypages.Keep(cfg, log)
		},
	}
	cmd.Flags().StringVar(&cfg.Dir, "dir", "", "CRIU's work directory")
	cmd.Flags().StringVar(&cfg.Cgroup, "cgroup", "", "the container's")
	cmd.Flags().StringVar(&cfg.Record, "record", "", "status file")
	cmd.Flags().BoolVar(&fill, "fill", false, "run as the process that copies the pages")
	return cmd
}
