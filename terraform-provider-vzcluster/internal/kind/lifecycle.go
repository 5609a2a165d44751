package kind

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

// noteUnconfirmed has the operation key of a creation whose answer was lost.
const noteUnconfirmed = "unconfirmed"

func (k Kind) title() string { return strings.ReplaceAll(k.Name, "_", " ") }

// create returns a state whenever something exists or may exist. With an error, OpenTofu marks it as tainted.
func (k Kind) create(ctx context.Context, c *Call, planned object.Object) (object.Object, error) {
	if k.ID != nil { // some calls would take over or overwrite what is there
		switch _, err := k.Read(ctx, c, object.Object{"id": k.ID(planned)}); {
		case err == nil:
			return nil, fmt.Errorf("it exists already; import it with the ID %q", k.ID(planned))
		case !client.Is(err, client.NotFound):
			return nil, err
		}
	}
	c.key = rand.Text()
	id, err := k.Create(ctx, c, planned)
	state := completed(planned, object.Object{"id": id})
	switch {
	case id == "" && client.Is(err, client.UnknownOutcome):
		c.Notes[noteUnconfirmed] = c.key
		return state, fmt.Errorf("%w\n\nIt is in the state as tainted. The next plan finds out whether it exists", err)
	case id == "":
		return nil, err
	}
	return k.conclude(ctx, c, state, planned, err)
}

func (k Kind) update(ctx context.Context, c *Call, prior, planned object.Object) (object.Object, error) {
	var err error
	if k.Update != nil {
		err = k.Update(ctx, c, prior, planned)
	}
	return k.conclude(ctx, c, prior, planned, err)
}

// conclude returns the state after a change that has ended with failure, which may be nil. If the cluster cannot be asked, that is before.
func (k Kind) conclude(ctx context.Context, c *Call, before, planned object.Object, failure error) (object.Object, error) {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) && failure != nil {
		failure = fmt.Errorf("the provider's operation_timeout has passed: %w", failure)
	}
	actual, err := k.Read(context.WithoutCancel(ctx), c, before) // the client limits how long it asks
	switch {
	case err != nil && failure == nil:
		return before, fmt.Errorf("read the result: %w", err)
	case err != nil:
		return before, failure
	case failure != nil:
		return k.Refresh(before, actual), failure
	}
	return completed(planned, actual), nil
}

// read returns nil if the resource is gone.
func (k Kind) read(ctx context.Context, c *Call, prior object.Object) (object.Object, error) {
	if key := c.Notes[noteUnconfirmed]; key != "" {
		op, err := c.Outcome(ctx, key)
		if client.Is(err, client.NotFound) {
			c.Warn("The "+k.title()+" was not created", "The cluster has no record of the interrupted creation. It keeps those for 24 hours: if this one is older and has succeeded, import its result.")
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		prior = maps.Clone(prior)
		if prior["id"] = op.Object; k.ID != nil {
			prior["id"] = k.ID(prior)
		}
		delete(c.Notes, noteUnconfirmed)
	}
	actual, err := k.Read(ctx, c, prior)
	if client.Is(err, client.NotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return k.Refresh(prior, actual), nil
}

// delete looks first: a saved plan may be older than what has the id now.
func (k Kind) delete(ctx context.Context, c *Call, prior object.Object) error {
	now, err := k.read(ctx, c, prior)
	if now == nil {
		return err
	}
	if err := k.Delete(ctx, c, now); !client.Is(err, client.NotFound) {
		return err
	}
	return nil
}
