package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"

	"github.com/vzcluster/vzcluster/e2e/harness"
	"github.com/vzcluster/vzcluster/e2e/lab"
)

// up builds the lab and the ways. Whoever calls it closes b.c.
func (b *bench) up(ctx context.Context, o options, template string) (err error) {
	build := o.turn.Up
	if o.only != "" && o.only != oursName { // that needs no cluster
		build = harness.Bare
	}
	if b.c, err = build(ctx, lab.Config{Name: o.lab, Masters: 3, Nodes: 3, Ephemeral: true}); err != nil {
		return err
	}
	if err := b.prepare(ctx, o, template); err != nil {
		return errors.Join(err, b.c.Close(true))
	}
	return nil
}

// prepare does what comes once, before the first container.
func (b *bench) prepare(ctx context.Context, o options, template string) error {
	if o.only == "" || o.only == oursName {
		b.ways = append(b.ways, &ours{c: b.c})
	}
	for way, ip := range map[string]string{classicName: "10.77.1.2", podmanName: "10.77.1.3"} {
		if o.only != "" && o.only != way {
			continue
		}
		if _, err := exec.LookPath(way); way == podmanName && err != nil {
			fmt.Fprintln(b.log, "there is no podman here: it is left out")
			continue
		}
		w, err := newByHand(b.c.Lab, way, ip, template)
		if err != nil {
			return err
		}
		b.ways = append(b.ways, w)
	}
	return nil
}
