package harness

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/e2e/redisprobe"
)

// Redis is a container that runs one.
type Redis struct {
	c    *Cluster
	Name string
	Addr string // host:port as the client host reaches it
}

// CounterKey is what the probe increments; DigestWithoutCounter leaves it out.
const CounterKey = "vzprobe"

// Program is the path of the CLI.
func (c *Cluster) Program() string { return filepath.Join(cmp.Or(c.cliDir, c.bin), "vzctl-cluster") }

// Redis creates a container from the Debian template with an address, starts it, and fills it with mib MiB of data. With an empty
// node the scheduler places it. args are more parameters of `create`.
func (c *Cluster) Redis(ctx context.Context, name, ip, node string, mib int, args ...string) (Redis, error) {
	return c.RedisFrom(ctx, "debian-redis", name, ip, node, mib, args...)
}

// RedisFrom is Redis for another template.
func (c *Cluster) RedisFrom(ctx context.Context, template, name, ip, node string, mib int, args ...string) (Redis, error) {
	r := Redis{c: c, Name: name, Addr: ip + ":6379"}
	create := []string{"create", name, "--ostemplate", template, "--ram", strconv.Itoa(256+2*mib) + "M", "--ipadd", ip + "/16"}
	if node != "" {
		create = append(create, "--on", node)
	}
	if _, err := c.Must(ctx, append(create, args...)...); err != nil {
		return r, err
	}
	if _, err := c.Must(ctx, "start", name); err != nil {
		return r, err
	}
	return r, r.Fill(ctx, mib)
}

// probe runs vzprobe on the client host to its end.
func (r Redis) probe(ctx context.Context, args ...string) (string, error) {
	out, err := r.c.Lab.Exec(ctx, lab.ClientHost, append([]string{filepath.Join(r.c.bin, "vzprobe")}, args...)...)
	return strings.TrimSpace(string(out)), err
}

// Fill waits until Redis answers and puts mib MiB of data into it.
func (r Redis) Fill(ctx context.Context, mib int) error {
	if _, err := r.probe(ctx, "wait", r.Addr, "--for", "1m"); err != nil {
		return err
	}
	_, err := r.probe(ctx, "fill", r.Addr, "--mib", strconv.Itoa(mib))
	return err
}

// Digest returns DEBUG DIGEST of all data.
func (r Redis) Digest(ctx context.Context) (string, error) {
	return r.probe(ctx, "digest", r.Addr)
}

// DigestWithoutCounter removes the probe's counter and returns DEBUG DIGEST of the rest.
func (r Redis) DigestWithoutCounter(ctx context.Context) (string, error) {
	return r.probe(ctx, "digest", r.Addr, "--without", CounterKey)
}

// Writer changes data that was filled in.
type Writer struct{ cmd *lab.Cmd }

// Write starts to change so many of the pages that Fill has made per second.
func (r Redis) Write(ctx context.Context, mib, perSecond int) (*Writer, error) {
	cmd, err := r.c.Lab.Command(ctx, lab.ClientHost, filepath.Join(r.c.bin, "vzprobe"), "write", r.Addr, "--mib", strconv.Itoa(mib), "--rate", strconv.Itoa(perSecond))
	if err == nil {
		err = cmd.Start()
	}
	return &Writer{cmd}, err
}

// Stop ends it. Its error says that data was not what had been written. The digest is that from before.
func (w *Writer) Stop() error {
	if err := w.cmd.Signal(os.Interrupt); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	if err := w.cmd.Wait(); err != nil {
		return fmt.Errorf("the writer: %w", err)
	}
	return nil
}

// Load is clients that read.
type Load struct {
	cmd *lab.Cmd
	out bytes.Buffer
}

// Load starts so many clients that read what Fill has stored.
func (r Redis) Load(ctx context.Context, mib, clients int) (*Load, error) {
	l := new(Load)
	var err error
	if l.cmd, err = r.c.Lab.Command(ctx, lab.ClientHost, filepath.Join(r.c.bin, "vzprobe"), "load", r.Addr, "--mib", strconv.Itoa(mib),
		"--clients", strconv.Itoa(clients)); err != nil {
		return nil, err
	}
	l.cmd.Stdout = &l.out
	return l, l.cmd.Start()
}

// Stop ends them and returns what they got. Its error says that a connection broke.
func (l *Load) Stop() (t redisprobe.Throughput, err error) {
	if err := l.cmd.Signal(os.Interrupt); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return t, err
	}
	if err := l.cmd.Wait(); err != nil {
		return t, fmt.Errorf("the readers: %w", err)
	}
	return t, json.Unmarshal(l.out.Bytes(), &t)
}

// Probe is the running client.
type Probe struct {
	remote *redisprobe.Remote
	cmd    *lab.Cmd
	ended  bool
}

// Probe starts the client: one connection, an increment every millisecond. It returns when the connection stands.
func (r Redis) Probe(ctx context.Context) (*Probe, error) {
	cmd, err := r.c.Lab.Command(ctx, lab.ClientHost, filepath.Join(r.c.bin, "vzprobe"), "run", r.Addr, "--key", CounterKey, "--interval", "1ms", "--gaps", "100")
	if err != nil {
		return nil, err
	}
	remote, err := redisprobe.StartRemote(cmd)
	if err != nil {
		return nil, err
	}
	return &Probe{remote: remote, cmd: cmd}, nil
}

// Stop ends the client and returns what it saw; a connection that broke, a lost or a repeated increment is an error.
func (p *Probe) Stop() (redisprobe.Summary, error) {
	if p.ended {
		return redisprobe.Summary{}, errors.New("the client has been stopped before")
	}
	p.ended = true
	s, err := p.remote.Stop()
	if err != nil {
		return s, err
	}
	return s, s.Err()
}

// Kill ends the client without asking what it saw; nothing if it has ended.
func (p *Probe) Kill() {
	if p.ended {
		return
	}
	p.ended = true
	_ = p.cmd.Process.Kill()
	_ = p.cmd.Wait()
}
