// Package health is an agent's part of a migration's health check: the source looks at the guest before the move, and the target after it.
package health

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	// TryLimit is how long one try may take.
	TryLimit = 10 * time.Second
	// Pause precedes each try after a move, also the first: what a move breaks takes a moment to fail.
	Pause = time.Second
	// MaxFailedUnits bounds [cluster.MoveHealth.FailedUnits], in bytes.
	MaxFailedUnits = 16 << 10

	maxOutput = 64 << 10 // that is read
	maxShown  = 200
)

// ErrStopped is a [Prober]'s error for a container that does not run.
var ErrStopped = errors.New("the container does not run")

// ErrFull is its error for a container so close to its limits that a check could cost it a process.
var ErrFull = errors.New("the container has too little memory or too few processes left")

// Prober is what a check needs of a container runtime.
type Prober interface {
	// Systemd tells whether a container runs with systemd as its init.
	Systemd(ctid string) bool
	// Probe runs a program as the guest's root, and returns its exit code. What it has started is killed when it or ctx ends.
	Probe(ctx context.Context, ctid string, argv []string, stdout, stderr io.Writer) (int, error)
}

// Provider gives the runtime that embeds it a [Prober], and adds nothing to its exported methods.
type Provider struct{ p Prober }

// Provide returns the provider of p.
func Provide(p Prober) Provider { return Provider{p} }

func (p Provider) prober() Prober { return p.p }

// Of returns a runtime's prober, or nil.
func Of(runtime any) Prober {
	if p, ok := runtime.(interface{ prober() Prober }); ok {
		return p.prober()
	}
	return nil
}

var noProber = unknown("the node cannot run health checks")

func unknown(why string) cluster.MoveHealth {
	return cluster.MoveHealth{State: cluster.HealthUnknown, Detail: why}
}

// Before tries once. It returns what the target has to compare with, or that the result is unknown, or the zero value if c has no check.
func Before(ctx context.Context, p Prober, c cluster.Container) cluster.MoveHealth {
	command := c.Spec.HealthCheck
	switch {
	case command == cluster.HealthCheckNone, command == "" && (p == nil || !p.Systemd(c.CTID)):
		return cluster.MoveHealth{}
	case p == nil:
		return noProber
	}
	found, err := try(ctx, p, c, "")
	switch {
	case err == nil:
		return cluster.MoveHealth{State: cluster.HealthPending, FailedUnits: found.failedUnits}
	case errors.Is(err, ErrStopped):
		return cluster.MoveHealth{}
	case found.ran && command != "":
		return cluster.MoveHealth{State: cluster.HealthPending, FailedBefore: true}
	}
	return unknown("before it, " + err.Error())
}

// After tries until the guest is as healthy as before, or patience has passed. One that had failed gets a single try.
func After(ctx context.Context, p Prober, c cluster.Container, before cluster.MoveHealth, patience time.Duration) cluster.MoveHealth {
	if p == nil {
		return noProber
	}
	var failed cluster.MoveHealth // the last try that could be made
	for end := time.Now().Add(patience); wait.Sleep(ctx, Pause) == nil; {
		found, err := try(ctx, p, c, before.FailedUnits)
		if err == nil && found.newlyFailed != "" {
			err = errors.New(found.newlyFailed)
		}
		switch {
		case ctx.Err() != nil:
		case err == nil && found.failedUnits != "":
			return cluster.MoveHealth{State: cluster.HealthPassed, Detail: "failed before already: " + abridge(found.failedUnits)}
		case err == nil:
			return cluster.MoveHealth{State: cluster.HealthPassed}
		case errors.Is(err, ErrFull) && (before.FailedBefore || !time.Now().Before(end)):
			return cmp.Or(failed, unknown(err.Error()))
		case before.FailedBefore:
			return cluster.MoveHealth{State: cluster.HealthFailedBefore, Detail: err.Error()}
		case errors.Is(err, ErrStopped) || !time.Now().Before(end):
			return cluster.MoveHealth{State: cluster.HealthFailed, Detail: err.Error()}
		case !errors.Is(err, ErrFull):
			failed = cluster.MoveHealth{State: cluster.HealthFailed, Detail: err.Error()}
		}
	}
	return unknown("the check was interrupted")
}

// result is what a try has found beside its error.
type result struct {
	ran         bool // the error is the guest's answer, or the lack of one
	failedUnits string
	newlyFailed string // in words
}

// asFirstVictim runs a command so that the OOM killer takes it before any process of the guest's.
const asFirstVictim = `{ echo 1000 >/proc/self/oom_score_adj; } 2>/dev/null; exec /bin/sh -c "$0"`

// try checks the guest once. known are the units that have failed earlier.
func try(ctx context.Context, p Prober, c cluster.Container, known string) (result, error) {
	ctx, cancel := context.WithTimeout(ctx, TryLimit)
	defer cancel()
	g := &guest{prober: p, ctid: c.CTID}
	if c.Spec.HealthCheck == "" {
		return g.checkSystemd(ctx, known)
	}
	_, err := g.run(ctx, "the check", "/bin/sh", "-c", asFirstVictim, c.Spec.HealthCheck)
	return result{ran: g.ran}, err
}

type guest struct {
	prober Prober
	ctid   string
	ran    bool
}

// run returns the output of a program that has succeeded. what names it in the error.
func (g *guest) run(ctx context.Context, what string, argv ...string) (*head, error) {
	var stdout, stderr head
	code, err := wait.OrLeave(ctx, func() (int, error) { return g.prober.Probe(ctx, g.ctid, argv, &stdout, &stderr) }) // it may be unkillable
	g.ran = err == nil || ctx.Err() != nil
	switch {
	case errors.Is(err, ErrStopped):
		return nil, ErrStopped
	case err != nil && g.ran:
		return nil, fmt.Errorf("%s did not end within %v", what, TryLimit)
	case err != nil:
		return nil, fmt.Errorf("%s could not be run: %w", what, err)
	case code == 0:
		return &stdout, nil
	}
	if said := cmp.Or(string(bytes.TrimSpace(stderr.kept)), string(bytes.TrimSpace(stdout.kept))); said != "" {
		return nil, fmt.Errorf("%s exited with status %d: %s", what, code, abridge(said))
	}
	return nil, fmt.Errorf("%s exited with status %d", what, code)
}

// abridge quotes the beginning of a guest's text.
func abridge(text string) string {
	if len(text) > maxShown {
		text = text[:maxShown] + "..."
	}
	return fmt.Sprintf("%q", text)
}

// head keeps the beginning of what is written to it.
type head struct {
	kept []byte
	cut  bool
}

func (h *head) Write(p []byte) (int, error) {
	n := min(len(p), maxOutput-len(h.kept))
	h.kept, h.cut = append(h.kept, p[:n]...), h.cut || n < len(p)
	return len(p), nil
}
