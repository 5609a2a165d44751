// Package restic runs the program restic, which deduplicates, encrypts and expires backups.
package restic

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// lockPatience is how long a repository may be locked by others: a prune excludes backups, and backups exclude a prune.
const lockPatience = 15 * time.Minute

// Repository is one that the operator has configured on this host.
type Repository struct {
	env []string
}

// Open reads the environment of the repository name from dir/name.env.
func Open(dir, name, cache string) (*Repository, error) {
	if err := cluster.ValidateRepository(name); err != nil {
		return nil, err
	}
	file := filepath.Join(dir, name+".env")
	raw, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("this node does not know the repository %s: put RESTIC_REPOSITORY and RESTIC_PASSWORD into %s", name, file)
	}
	if err != nil {
		return nil, err
	}
	env, err := parseEnv(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", file, err)
	}
	if _, err := exec.LookPath("restic"); err != nil {
		return nil, errors.New("restic is not installed on this node: apt install restic")
	}
	base := []string{"PATH=" + os.Getenv("PATH"), "HOME=" + os.Getenv("HOME"), "RESTIC_CACHE_DIR=" + cache}
	return &Repository{env: append(base, env...)}, nil
}

// selector names the backups of one container, and not those of an earlier one with its CTID or of another cluster's.
func selector(c cluster.Container) []string {
	return []string{"--host", "ct" + c.CTID, "--tag", "vzcluster,created=" + c.Created.UTC().Format("20060102T150405.000Z")}
}

// Summary describes a new backup.
type Summary struct {
	ID    string `json:"snapshot_id"`
	Added uint64 `json:"data_added"`
}

// Backup stores what write produces as the file ctCTID.tar. write may be called again. If it fails, no backup is recorded.
func (r *Repository) Backup(ctx context.Context, c cluster.Container, write func(io.Writer) error) (s Summary, err error) {
	args := append([]string{"backup", "--json", "--quiet", "--stdin", "--stdin-filename", "ct" + c.CTID + ".tar"}, selector(c)...)
	out, err := r.whenUnlocked(ctx, args, write)
	if err != nil {
		return s, err
	}
	for line := range bytes.Lines(out) {
		if json.Unmarshal(line, &s) == nil && s.ID != "" {
			return s, nil
		}
	}
	return s, errors.New("restic backup: it reported no snapshot")
}

// Forget removes the container's backups that the policy does not keep, and frees their space.
func (r *Repository) Forget(ctx context.Context, c cluster.Container, keep cluster.Retention) error {
	flags := keep.Flags()
	if len(flags) == 0 {
		return nil
	}
	_, err := r.whenUnlocked(ctx, append(append([]string{"forget", "--quiet", "--prune"}, selector(c)...), flags...), nil)
	return err
}

func (r *Repository) whenUnlocked(ctx context.Context, args []string, write func(io.Writer) error) ([]byte, error) {
	deadline := time.Now().Add(lockPatience)
	for pause := time.Second; ; pause = min(2*pause, time.Minute) {
		out, err := r.run(ctx, args, write)
		if err == nil || !strings.Contains(err.Error(), "already locked") || time.Now().After(deadline) {
			return out, err
		}
		_, _ = r.run(ctx, []string{"unlock"}, nil) // removes only the locks of dead processes; the next try tells
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(pause):
		}
	}
}

func (r *Repository) run(ctx context.Context, args []string, write func(io.Writer) error) ([]byte, error) {
	cmd := exec.CommandContext(ctx, "restic", args...)
	var stdout, stderr bytes.Buffer
	cmd.Env, cmd.Stdout, cmd.Stderr = r.env, &stdout, &stderr
	cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(os.Interrupt) }, 10*time.Second // so that it removes its lock
	var err, writeErr error
	if write == nil {
		err = cmd.Run()
	} else {
		writeErr, err = feed(cmd, write)
	}
	switch {
	case err == nil && writeErr == nil:
		return stdout.Bytes(), nil
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case writeErr != nil && !errors.Is(writeErr, unix.EPIPE) && !errors.Is(writeErr, unix.ECONNRESET):
		return nil, writeErr
	}
	return nil, fmt.Errorf("restic %s: %.600s (%w)", args[0], strings.Join(strings.Fields(stderr.String()), " "), errors.Join(err, writeErr))
}

// feed runs cmd on what write produces. At the end of a pipe restic would record a backup, also when the agent was killed halfway. So its
// input is a socket, with one byte that this side never reads: closing it then resets the connection, and only a shutdown ends it properly.
func feed(cmd *exec.Cmd, write func(io.Writer) error) (writeErr, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	ours, theirs := os.NewFile(uintptr(fds[0]), "restic's input"), os.NewFile(uintptr(fds[1]), "stdin")
	defer ours.Close()
	cmd.Stdin = theirs
	if _, err = theirs.Write([]byte{0}); err == nil {
		err = cmd.Start()
	}
	theirs.Close()
	if err != nil {
		return nil, err
	}
	if writeErr = write(ours); writeErr == nil {
		writeErr = unix.Shutdown(fds[0], unix.SHUT_WR)
	} else {
		ours.Close()
	}
	return writeErr, cmd.Wait()
}
