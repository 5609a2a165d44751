// Package provision creates containers. Concurrent calls share a transaction.
package provision

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/master/internal/placement"
	"github.com/vzcluster/vzcluster/pkg/master/internal/record"
	"github.com/vzcluster/vzcluster/pkg/master/internal/rpcerr"
	"github.com/vzcluster/vzcluster/pkg/master/internal/session"
	"github.com/vzcluster/vzcluster/pkg/store"
)

// Reserver is the reservation path: see [placement.Allocator].
type Reserver interface {
	Reserve(context.Context, func(*placement.Txn) error) (*store.State, error)
}

// Controller creates containers.
type Controller struct {
	ctx      context.Context
	reserver Reserver
	calls    chan *Call

	// The copies that nodes report, cached for one report period. Used inside Reserve only.
	reported func() map[string]session.HeldCopy
	period   time.Duration
	held     map[string]session.HeldCopy
	heldAt   time.Time
}

// New returns the controller of the term that ends with ctx.
func New(ctx context.Context, r Reserver, reported func() map[string]session.HeldCopy, period time.Duration) *Controller {
	return &Controller{ctx: ctx, reserver: r, calls: make(chan *Call), reported: reported, period: period}
}

// make writes the containers of one call, all or none.
func (ctl *Controller) make(tx *placement.Txn, c *Call, now time.Time) (object string, err error) {
	defer func() {
		if err != nil {
			for _, ct := range c.Made {
				tx.Release(ct.CTID)
			}
		}
	}()
	for _, r := range c.Requests {
		ct, err := ctl.newContainer(tx, r, c.Voters, now)
		if err != nil && len(c.Requests) > 1 {
			return "", someFit(len(c.Made), len(c.Requests), err)
		}
		if err != nil {
			return "", err
		}
		c.Made = append(c.Made, ct)
		tx.Hold(c.asStarted(ct))
	}
	after := make([]cluster.Container, len(c.Made))
	for i, ct := range c.Made {
		after[i] = c.asStarted(ct)
	}
	if c.Warnings, err = tx.Guard(after...); err != nil {
		return "", err
	}
	if c.Then != nil {
		if err := c.Then(tx.Tx, &c.Made[0]); err != nil {
			return "", err
		}
	}
	if c.DryRun {
		return "", record.ErrDryRun
	}
	for i, ct := range c.Made {
		tx.Containers().Put(ct)
		r := c.Requests[i]
		if r.Task.Kind != "" { // its caller gets no other answer than the task
			r.Notes = slices.Concat(r.Notes, c.Warnings)
		}
		restorePorts(tx, ct, r)
		if _, known := tx.State().Gone().Get(ct.CTID); known {
			tx.Gone().Delete(ct.CTID)
		}
	}
	return c.Made[0].CTID, nil
}

// asStarted is what placement has to count of a new container.
func (c *Call) asStarted(ct cluster.Container) cluster.Container {
	if c.Starts {
		ct.Want = cluster.WantRunning
	}
	return ct
}

// newContainer builds and places one record.
func (ctl *Controller) newContainer(tx *placement.Txn, r Request, voters int, now time.Time) (cluster.Container, error) {
	c := cluster.Container{Name: r.Alias, Spec: r.Spec, Want: cluster.WantStopped, State: cluster.ContainerCreating, Epoch: 1, SpecGen: 1, Created: now, Changed: now}
	if d, _ := tx.State().Settings().Get(cluster.SettingLayout); d.Layout != "" {
		if c.Spec.Layout == "" && c.Spec.Storage == "" && !c.Spec.Unlimited.Disk {
			c.Spec.Layout = d.Layout
		}
		for _, v := range r.Spec.Volumes {
			if v.Layout == "" && v.Storage == "" && r.Task.Kind == "" { // a copy's volumes keep their layout
				v.Layout = d.Layout
				c.Spec = c.Spec.WithVolume(v)
			}
		}
		if err := c.Spec.Validate(); err != nil {
			return c, err
		}
	}
	c.Spec = c.Spec.WithStoredLayouts()
	if err := record.RequireSpecFormat(tx.State(), c.Spec); err != nil {
		return c, err
	}
	if ctl.held == nil || time.Since(ctl.heldAt) >= ctl.period {
		ctl.held, ctl.heldAt = ctl.reported(), time.Now()
	}
	if err := tx.Identify(&c, cmp.Or(r.CTID, r.Name), ctl.held); err != nil {
		return c, err
	}
	tmpl, ok := tx.State().Templates().Get(r.Spec.Template)
	if r.Task.Kind != "" { // its template only saves bytes in a migration
		if err := prepareImport(tx, &c, r, now); err != nil {
			return c, err
		}
	} else if !ok && !r.AssumeTemplate {
		return c, diag.Mark(cluster.CodeUnknownObject, cluster.Ref{Kind: "template", Name: r.Spec.Template},
			rpcerr.NotFound("template %q: unknown; 'template list' shows the templates, 'template import' adds one", r.Spec.Template))
	}
	if c.Spec.Privileged && tmpl.Importer == cluster.RoleOperator {
		if r.Task.Kind == "" {
			return c, record.UntrustedTemplate(tmpl)
		}
		tmpl.Digest = "" // no migration builds on it either
	}
	c.Digest, c.Spec.Hostname = tmpl.Digest, cmp.Or(c.Spec.Hostname, c.Name, "ct"+c.CTID)
	if c.Spec.Application && r.Task.Kind == "" {
		c.Image = tmpl.Image
	}
	unfit := record.WithoutRepository(tx.State(), r.Task.Source.Repository)
	maps.Copy(unfit, tx.WithoutPaths(c, r.Survey))
	maps.Copy(unfit, replicaNode(r))
	n, err := tx.Choose(placement.Request{Container: c, Node: r.On, Exclude: unfit, FileBytes: r.FileBytes})
	if err != nil {
		return c, err
	}
	c.Node = n.Name
	tx.IdentifyDirectories(&c, cluster.Spec{}, r.Survey)
	if err := admitReplica(tx, &c); err != nil {
		return c, err
	}
	return c, placement.CheckHA(tx.Tx, c.Spec, c.Node, voters)
}
