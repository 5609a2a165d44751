// Package follow submits changes of containers, waits for them and for jobs, and prints how they ended.
package follow

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/lookup"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// Done prints the result of an order on a container: what it did, would do, or has only begun.
func Done(a *app.Invocation, o *app.Order, d lookup.ContainerDoc, begun, result string) error {
	d.Op, d.DryRun, d.Detached = o.Key(), o.DryRun, o.Detach && !o.DryRun
	text := fmt.Sprintf("container %s %s", cli.Title(&d.Container), result)
	switch {
	case d.DryRun:
		text = fmt.Sprintf("container %s: %s would be accepted; nothing was changed", cli.Title(&d.Container), begun)
	case d.Detached:
		text = fmt.Sprintf("container %s: %s accepted; follow it with 'vzctl-cluster job wait %s'", cli.Title(&d.Container), begun, d.Op)
	}
	return a.Result(d, "%s", text)
}

// Gone waits until the container's record is gone. A new container with its number is not it.
func Gone(ctx context.Context, a *app.Invocation, o *app.Order, c *cluster.Container) error {
	told := ""
	_, err := Container(ctx, a, o, c.CTID, "the destruction of "+cli.Title(c), func(now *cluster.Container) (bool, error) {
		if why := strings.TrimPrefix(now.Reason, "destroy: "); now.State == cluster.ContainerDestroying && why != "" && why != told {
			a.Warn("%s tries again: %s", now.Node, why)
			told = why
		}
		return !now.Created.Equal(c.Created), nil
	})
	if client.Is(err, cli.NotFound) {
		return nil
	}
	return err
}

// WarnOmitted tells the creator of a container which attributes its storage could not hold, and what its task has warned of.
func WarnOmitted(a *app.Invocation, d lookup.ContainerDoc) {
	text := d.Task.Warning
	if !strings.Contains(text, d.Omitted) {
		text = strings.TrimSuffix(d.Omitted+"; "+text, "; ")
	}
	if text != "" {
		a.Warn("container %s: %s", cli.Title(&d.Container), text)
	}
}

// Container watches a container until the rule is content, and returns the last record. what says in words what is being waited for.
func Container(ctx context.Context, a *app.Invocation, o *app.Order, name, what string, rule func(*cluster.Container) (bool, error)) (lookup.ContainerDoc, error) {
	return Await(ctx, o, what, func(ctx context.Context) (client.ContainerStatus, error) {
		return a.API().AwaitContainer(ctx, name, rule)
	})
}

// Await gives a wait for a container the time that o allows.
func Await(ctx context.Context, o *app.Order, what string, wait func(context.Context) (client.ContainerStatus, error)) (lookup.ContainerDoc, error) {
	wctx, cancel := o.Limit(ctx)
	defer cancel()
	last, err := wait(wctx)
	if errors.Is(err, client.ErrNodeOffline) {
		err = app.Reattach(o.Key(), fmt.Sprintf("node %s is offline, so the result of %s is not known", last.Node, what))
	}
	return lookup.ContainerDoc{ContainerStatus: last}, o.Lost(ctx, err, what)
}

// Run waits for the start or stop that d has been ordered, and passes on its node's warning.
func Run(ctx context.Context, a *app.Invocation, o *app.Order, d lookup.ContainerDoc, want cluster.RunState, what string) (lookup.ContainerDoc, error) {
	goal, ordered := client.RunGoal{Want: want, Gen: d.RunGen}, d
	d, err := Container(ctx, a, o, d.CTID, "the "+what+" of "+cli.Title(&d.Container), goal.Reached)
	if err != nil {
		return d, err
	}
	d.Warnings, d.WarningDiagnostics = ordered.Warnings, ordered.WarningDiagnostics
	d.Warn(d.CurrentWarning(), d.Warning.Diagnostic)
	return Warned(a, d), nil
}

// Warned prints the warnings about a container, and returns its document.
func Warned(a *app.Invocation, d lookup.ContainerDoc) lookup.ContainerDoc {
	for _, text := range d.Warnings {
		a.Warn("container %s: %s", cli.Title(&d.Container), text)
	}
	return d
}

// Submit makes a change whose answer is a container.
func Submit[Req client.Keyed](ctx context.Context, a *app.Invocation, m client.Method[Req, *vzpb.ContainerResponse], req Req) (lookup.ContainerDoc, error) {
	resp, err := client.Submit(ctx, a.API(), m, req)
	if err != nil {
		return lookup.ContainerDoc{}, err
	}
	d, err := lookup.ContainerOf(resp)
	d.Op = req.GetOpKey()
	return d, err
}

// Task shows the progress and the warnings of d's task, and returns the record at its end, with an error unless it has succeeded.
func Task(ctx context.Context, a *app.Invocation, o *app.Order, d lookup.ContainerDoc) (lookup.ContainerDoc, error) {
	m := a.NewMeter()
	d, err := Await(ctx, o, "the "+d.Task.Title()+" of "+cli.Title(&d.Container), func(ctx context.Context) (client.ContainerStatus, error) {
		return a.API().FinishTask(ctx, d.ContainerStatus, m.Show)
	})
	m.Close()
	Warned(a, d)
	if d.Warnings, d.WarningDiagnostics = nil, nil; d.NodeState == "" { // a task's watch does not tell it, so the status is not known
		d.Status = ""
	}
	return d, err
}

// Restore follows a restore from a repository.
func Restore(ctx context.Context, a *app.Invocation, o *app.Order, d lookup.ContainerDoc) (lookup.ContainerDoc, error) {
	if d.Task.Source.ID == "" && d.LastRestore != nil {
		d.Task = *d.LastRestore
	}
	d, err := Task(ctx, a, o, d)
	if d.Task.Error != "" && d.State == cluster.ContainerDestroying { // so that the next try finds its name free
		_ = Gone(ctx, a, &app.Order{Wait: a.Window(client.DefaultChangeTimeout)}, &d.Container)
	}
	return d, err
}

// Apply makes a change that is complete once it is stored, and prints result after the container's name.
func Apply[Req client.Keyed](ctx context.Context, a *app.Invocation, m client.Method[Req, *vzpb.ContainerResponse], req Req, result string) error {
	d, err := Submit(ctx, a, m, req)
	return a.Report(err, d, "container %s %s", cli.Title(&d.Container), result)
}
