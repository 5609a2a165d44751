package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	name     = "web1"
	address  = "10.77.1.1"
	dataMiB  = 100
	template = "debian-12-systemd"
)

// run is the whole tour; it returns an error if a step fails or a promise is broken.
func run(ctx context.Context, out io.Writer, store string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	fmt.Fprintf(out, "Bringing up 3 masters (state in %s), 3 nodes and a client on this machine ...\n", store)
	c, err := harness.Up(ctx, lab.Config{Name: "demo", Masters: 3, Nodes: 3, Store: store, Ephemeral: true})
	if err != nil {
		return err
	}
	defer func() {
		if closeErr := c.Close(false); closeErr != nil {
			err = errors.Join(err, closeErr)
		} else {
			fmt.Fprintln(out, "The lab is down; it left nothing behind.")
		}
	}()
	c.Echo = out
	var v verdict
	if err := tour(ctx, c, &v); err != nil {
		return err
	}
	return v.print(out)
}

// tour is what an operator would do, with what has to be true noted in v.
func tour(ctx context.Context, c *harness.Cluster, v *verdict) error {
	steps := [][]string{
		{"status"},
		{"node", "list"},
		{"template", "import", template, filepath.Join(harness.TemplateDir(), template+".tar")},
	}
	for _, args := range steps {
		if _, err := c.Must(ctx, args...); err != nil {
			return err
		}
	}
	r, err := c.RedisFrom(ctx, template, name, address, "", dataMiB) // placed by the scheduler
	if err != nil {
		return err
	}
	if v.serviceBefore, err = service(ctx, c); err != nil {
		return err
	}
	if _, err := c.Must(ctx, "list"); err != nil {
		return err
	}
	home, err := c.OneCopy(ctx, name, 10*time.Second)
	if err != nil {
		return err
	}
	if v.before, err = r.Digest(ctx); err != nil {
		return err
	}
	fmt.Fprintf(c.Echo, "\nRedis in %s holds %d MiB. A client now increments a counter there every millisecond, on one connection.\n", name, dataMiB)
	p, err := r.Probe(ctx)
	if err != nil {
		return err
	}
	defer p.Kill()
	others, err := otherNodes(ctx, c, home)
	if err != nil {
		return err
	}
	for _, to := range []string{others[0], home} {
		if err := move(ctx, c, v, []string{to}, "migrate", name, "--to", to); err != nil {
			return err
		}
	}
	if err := maintain(ctx, c, v, home, others); err != nil {
		return err
	}
	if v.serviceAfter, err = service(ctx, c); err != nil {
		return err
	}
	v.client, v.clientErr = p.Stop()
	if v.after, err = r.DigestWithoutCounter(ctx); err != nil {
		return err
	}
	if _, err := c.Must(ctx, "migrations", "-a"); err != nil {
		return err
	}
	_, err = c.Must(ctx, "destroy", name, "--force", "--yes")
	return err
}

// service waits until the guest has booted, and returns the ID that systemd gave to this run of Redis.
func service(ctx context.Context, c *harness.Cluster) (string, error) {
	if _, err := c.Must(ctx, "exec", name, "--", "systemctl", "is-system-running", "--wait"); err != nil {
		return "", err
	}
	id, err := c.Must(ctx, "exec", name, "--", "systemctl", "show", "--value", "-p", "InvocationID", "redis-server")
	return strings.TrimSpace(id), err
}

// maintain evacuates the container's node and restores it.
func maintain(ctx context.Context, c *harness.Cluster, v *verdict, home string, others []string) error {
	if _, err := c.Must(ctx, "evacuate", home, "--plan"); err != nil {
		return err
	}
	if err := move(ctx, c, v, others, "evacuate", home); err != nil {
		return err
	}
	if _, err := c.Must(ctx, "node", "list", "-o", "name,status,running,maintenance"); err != nil {
		return err
	}
	return move(ctx, c, v, []string{home}, "restore", home, "--to-origin")
}

// otherNodes lists the nodes to move to.
func otherNodes(ctx context.Context, c *harness.Cluster, not string) (names []string, err error) {
	nodes, err := c.Nodes(ctx)
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if n.Name != not && n.State == cluster.NodeOnline {
			names = append(names, n.Name)
		}
	}
	if len(names) == 0 {
		return nil, fmt.Errorf("no other node than %s is online", not)
	}
	return names, nil
}

// move runs a command that is to take the container to one of the given nodes, and notes the result.
func move(ctx context.Context, c *harness.Cluster, v *verdict, to []string, command ...string) error {
	if _, err := c.Must(ctx, command...); err != nil {
		return err
	}
	node, err := c.OneCopy(ctx, name, 10*time.Second)
	if err != nil {
		v.copies = append(v.copies, err.Error())
	} else if !slices.Contains(to, node) {
		v.copies = append(v.copies, fmt.Sprintf("it runs on %s, not on %s", node, to))
	}
	var all []cluster.Migration
	if err := c.JSON(ctx, &all, "migrations", "-a"); err != nil {
		return err
	}
	v.moves = append(v.moves, latest(all))
	return nil
}

// latest returns the migration that was made last.
func latest(all []cluster.Migration) cluster.Migration {
	var last cluster.Migration
	for _, m := range all {
		if m.Created.After(last.Created) {
			last = m
		}
	}
	return last
}
