package container

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

// order submits a change once the container is not locked, and waits for its end.
func order(ctx context.Context, c *kind.Call, ctid string, submit func() (*client.ContainerOperation, error)) (client.ContainerStatus, error) {
	var op *client.ContainerOperation
	err := c.WhenUnlocked(ctx, ctid, func() (err error) {
		op, err = submit()
		return err
	})
	if err != nil || op == nil {
		return client.ContainerStatus{}, err
	}
	s, err := op.Wait(ctx)
	c.Warn("Container "+ctid, s.Warnings...)
	return s, err
}

func start(ctx context.Context, c *kind.Call, ctid string) (client.ContainerStatus, error) {
	return order(ctx, c, ctid, func() (*client.ContainerOperation, error) { return c.Start(ctx, ctid) })
}

func set(ctx context.Context, c *kind.Call, ctid string, to spec, field string) error {
	_, err := order(ctx, c, ctid, func() (*client.ContainerOperation, error) {
		return c.Update(ctx, ctid, client.Change{Spec: to, Fields: []string{field}})
	})
	return err
}

func newContainer(ctx context.Context, c *kind.Call, planned object.Object) (n client.NewContainer, err error) {
	var s spec
	if _, err := apply(&s, nil, planned); err != nil {
		return n, err
	}
	s.Net, err = keepAddresses(ctx, c, cluster.Network{}, s.Net, !object.Known(planned["addresses"]))
	s.Net.Name = cmp.Or(s.Net.Name, planned.Text("network")) // "default" keeps it out of the network of new containers
	s.Protect = false                                        // one that fails half-way must be replaceable
	return client.NewContainer{Name: planned.Text("name"), CTID: ctidOf(planned), Node: planned.Text("initial_node"), Spec: s}, err
}

func create(ctx context.Context, c *kind.Call, planned object.Object) (id string, err error) {
	n, err := newContainer(ctx, c, planned)
	if err != nil {
		return "", err
	}
	op, err := c.Create(c.Creating(ctx), n)
	if err != nil {
		return "", err
	}
	c.Warn("Container "+op.Accepted.CTID, op.Accepted.Warnings...)
	made, err := op.Wait(ctx)
	if err == nil {
		err = finish(ctx, c, made, planned)
	}
	return op.Accepted.CTID, err
}

// finish does what follows the creation.
func finish(ctx context.Context, c *kind.Call, s client.ContainerStatus, planned object.Object) (err error) {
	if object.Equal(planned["addresses"], []any{}) && len(s.Spec.Net.Addresses) > 0 { // the network of new containers has given it one
		if err := set(ctx, c, s.CTID, spec{}, cluster.FieldAddresses); err != nil {
			return err
		}
	}
	if planned.Bool("started") {
		if s, err = start(ctx, c, s.CTID); err != nil {
			return err
		}
	}
	if err := c.WhenUnlocked(ctx, s.CTID, func() error { return c.SetLogins(ctx, s.Container, logins(planned)) }); err != nil {
		return fmt.Errorf("set root's password and keys: %w", err)
	}
	if planned.Bool("protect") {
		return set(ctx, c, s.CTID, spec{Protect: true}, cluster.FieldProtect)
	}
	return nil
}

// update stops before it changes parameters and starts afterwards, since a stopped container takes every change.
func update(ctx context.Context, c *kind.Call, prior, planned object.Object) error {
	live, err := find(ctx, c, prior)
	if err != nil {
		return err
	}
	if _, err := changeOf(ctx, c, live.Spec, prior, planned); err != nil {
		return err
	}
	ctid, toggled, started := live.CTID, planned.Differs(prior, "started"), planned.Bool("started")
	switch {
	case toggled && !started:
		_, err = order(ctx, c, ctid, func() (*client.ContainerOperation, error) { return c.Stop(ctx, ctid, client.StopOptions{}) })
	case toggled && live.IsSuspended(): // that one takes no change
		_, err = start(ctx, c, ctid)
	}
	if err != nil {
		return err
	}
	_, err = order(ctx, c, ctid, func() (*client.ContainerOperation, error) {
		live, err := find(ctx, c, prior) // what has locked it may have changed it
		if err != nil {
			return nil, err
		}
		ch, err := changeOf(ctx, c, live.Spec, prior, planned)
		if err != nil || len(ch.Fields) == 0 && ch.Name == "" {
			return nil, err
		}
		return c.Update(ctx, ctid, ch)
	})
	if template := planned.Text("template"); err == nil && template != live.Spec.Template && planned.Differs(prior, "template") {
		_, err = order(ctx, c, ctid, func() (*client.ContainerOperation, error) { return c.Rebuild(ctx, ctid, template, false) })
	}
	if err == nil && toggled && started {
		_, err = start(ctx, c, ctid)
	}
	return err
}

// changeOf names only what the plan changes.
func changeOf(ctx context.Context, c *kind.Call, live spec, prior, planned object.Object) (ch client.Change, err error) {
	if ch.Spec = live; planned.Differs(prior, "name") {
		if ch.Name = planned.Text("name"); ch.Name == "" {
			return ch, kind.In("name", errors.New("a container cannot lose its name; leave the attribute out"))
		}
	}
	if ch.Fields, err = apply(&ch.Spec, prior, planned); err != nil {
		return ch, err
	}
	ch.Fields = slices.DeleteFunc(ch.Fields, func(f string) bool { return f == "template" || f == cluster.FieldApplication }) // no update changes these
	if err := checkFixed(live, ch.Spec); err != nil {
		return ch, err
	}
	choose := !object.Known(planned["addresses"])
	if planned.Differs(prior, "network", "addresses") { // "auto" stays as it is written, and yet means another address in another network
		ch.Fields = append(ch.Fields, cluster.FieldAddresses)
		if ch.Spec.Net.Addresses, err = parseAll(planned["addresses"], cluster.ParseAddress); err != nil {
			return ch, err
		}
	}
	ch.Spec.Net, err = keepAddresses(ctx, c, live.Net, ch.Spec.Net, choose)
	return ch, err
}

func destroy(ctx context.Context, c *kind.Call, prior object.Object) error {
	ctid := prior.Text("id")
	_, err := order(ctx, c, ctid, func() (*client.ContainerOperation, error) {
		if _, err := find(ctx, c, prior); err != nil {
			return nil, err
		}
		return c.Destroy(ctx, ctid, true)
	})
	return err
}
