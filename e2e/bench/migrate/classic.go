package main

import (
	"bytes"
	"context"
	"embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

//go:embed classic.sh podman.sh alone.sh
var scripts embed.FS

const (
	scriptDir   = "/vz" // on each host, as a person would have put them there
	receivePort = "8731"
	// classicTimeout bounds one step: CRIU is known to hang on a damaged image.
	classicTimeout = 3 * time.Minute
)

// byHand is a way by hand: a script of its name, run on the hosts.
type byHand struct {
	way, ip  string
	lab      *lab.Lab
	template string // tar
	ips      map[string]string
	on       string
	lost     bool // the last move left no container
}

// newByHand puts the scripts on the hosts. ip is the container's.
func newByHand(l *lab.Lab, way, ip, template string) (*byHand, error) {
	for _, h := range hosts {
		for _, name := range []string{classicName + ".sh", podmanName + ".sh"} {
			if err := putScript(l, h, name); err != nil {
				return nil, err
			}
		}
	}
	machines, err := l.Hosts()
	if err != nil {
		return nil, err
	}
	ips := make(map[string]string)
	for _, m := range machines {
		ips[m.Name] = m.IP
	}
	return &byHand{way: way, ip: ip, lab: l, template: template, ips: ips}, nil
}

// putScript puts one of the scripts on a host.
func putScript(l *lab.Lab, host, name string) error {
	text, err := scripts.ReadFile(name)
	if err == nil {
		err = os.WriteFile(l.DiskPath(host, name), text, 0o755)
	}
	if err != nil {
		return fmt.Errorf("put %s on %s: %w", name, host, err)
	}
	return nil
}

func (c *byHand) name() string    { return c.way }
func (c *byHand) address() string { return c.ip }
func (c *byHand) host() string    { return c.on }

// command prepares the script on a host; wrap, if any, comes before it.
func (c *byHand) command(ctx context.Context, host string, wrap []string, args ...string) (*lab.Cmd, error) {
	cmd, err := c.lab.Command(ctx, host, append(append(wrap, filepath.Join(scriptDir, c.way+".sh")), args...)...)
	if err != nil {
		return nil, err
	}
	cmd.Dir = "/"
	cmd.Env = append(cmd.Env, "CLASSIC_CGROUP="+c.lab.CgroupParent(host), "CLASSIC_TEMPLATE="+c.template,
		"CLASSIC_CRIU_DIR="+harness.Cache("criu/stock"))
	return cmd, nil
}

func (c *byHand) script(ctx context.Context, host string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, classicTimeout)
	defer cancel()
	cmd, err := c.command(ctx, host, nil, args...)
	if err != nil {
		return "", err
	}
	out, err := cmd.Output()
	return string(out), err
}

func (c *byHand) create(ctx context.Context, _ part) error {
	c.on, c.lost = hosts[0], false
	_, err := c.script(ctx, c.on, "create", c.way, c.template, c.ip+netPrefix)
	return err
}

func (c *byHand) run(ctx context.Context, script string) error {
	_, err := c.script(ctx, c.on, "run", c.way, "sh", "-c", script)
	return err
}

func (c *byHand) move(ctx context.Context, to string, _ time.Duration) (Move, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // ends a receiver that nobody has called
	receiver, err := c.command(ctx, to, []string{"busybox", "nc", "-l", "-p", receivePort, "-e"}, "receive")
	if err != nil {
		return Move{}, err
	}
	var said bytes.Buffer
	receiver.Stderr = &said
	if err := receiver.Start(); err != nil {
		return Move{}, fmt.Errorf("wait for the container on %s: %w", to, err)
	}
	// The receiver may not listen yet.
	call := fmt.Sprintf("until busybox nc %s %s 2>/dev/null; do sleep 0.05; done", c.ips[to], receivePort)
	out, err := c.script(ctx, c.on, "migrate", c.way, c.ips[to], "bash", "-c", call)
	if err != nil {
		cancel()
	}
	received := receiver.Wait()
	var m Move
	if err == nil {
		m, err = parseClassic(out)
	}
	if err == nil && received != nil {
		err = fmt.Errorf("on %s: %w", to, received)
	}
	if err != nil {
		c.lost = true // it may still run here, but a person would have to look
		return m, fmt.Errorf("%w; the target said: %s", err, strings.TrimSpace(said.String()))
	}
	c.on = to
	return m, nil
}

// settle has our CRIU probe the kernel again: the stock one has replaced its cached result, and our next move is not to pay for that.
func (c *byHand) settle(ctx context.Context) (alive bool, err error) {
	for _, h := range hosts {
		_, failed := c.lab.Exec(ctx, h, "sh", "-c", "/opt/vz/criu/bin/criu check || test -e /run/criu.kdat")
		err = errors.Join(err, failed)
	}
	return !c.lost, err
}

func (c *byHand) destroy(ctx context.Context) error {
	var errs []error
	for _, h := range hosts {
		_, err := c.script(ctx, h, "destroy", c.way)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
