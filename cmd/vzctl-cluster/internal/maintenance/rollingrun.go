package maintenance

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/internal/wait"
	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const resumeRolling = "continue with 'vzctl-cluster rolling --resume --exec COMMAND'"

// rollingRunner follows a rolling job and runs the command for the nodes that the masters release.
type rollingRunner struct {
	a            *app.Invocation
	job          cluster.Rolling
	key, command string
	lines        *app.Bar
	followed     map[string]bool // evacuations, by ID
}

func runRolling(ctx context.Context, a *app.Invocation, job cluster.Rolling, key, command string) error {
	r := &rollingRunner{a, job, key, command, a.NewLog(), map[string]bool{}}
	for r.job.State.Open() {
		if r.job.Runner != key {
			return cli.Errorf(cli.UnknownOutcome, "job rolling/%s was resumed by another client, which runs the command from now on", job.ID)
		}
		if err := r.step(ctx); err != nil {
			return detachedFrom(ctx, err, key, "no further command runs; "+resumeRolling)
		}
	}
	job = r.job
	summary := fmt.Sprintf("job rolling/%s: %d of %d nodes done", job.ID, len(job.At(cluster.RollingDone)), len(job.Nodes))
	if job.State == cluster.JobDone {
		if job.Rebalance && job.Reason != "" {
			a.Warn("%s", job.Reason)
		}
		return a.Result(job, "%s", summary)
	}
	e := &cli.Error{Code: cli.Conflict, Message: summary + "; " + job.Reason, Op: key, Details: job}
	if job.State == cluster.JobFailed {
		e.Message += "; " + resumeRolling
	}
	if job.Nodes[0].Evacuation != "" {
		e.Code = cli.Partial
	}
	return e
}

// step does what the job's record asks of the runner, and reads it again.
func (r *rollingRunner) step(ctx context.Context) error {
	for _, n := range r.job.Nodes {
		if n.Stage != cluster.RollingEvacuating && n.Stage != cluster.RollingReady || r.followed[n.Evacuation] {
			continue
		}
		r.followed[n.Evacuation] = true
		d, err := Get(ctx, r.a, &vzpb.GetMaintenanceRequest{Id: n.Evacuation})
		if r.a.WarnAll(d.Warnings); err == nil {
			_, err = followMaintenance(ctx, r.a, &app.Order{}, d)
		}
		if err != nil {
			return err
		}
	}
	if err := r.service(ctx, r.job.At(cluster.RollingReady)); err != nil {
		return err
	}
	if err := wait.Sleep(ctx, maintenancePoll); err != nil {
		return err
	}
	job, err := client.QueryRecord[cluster.Rolling](ctx, r.a.API().Patient(), vzpb.ClusterClient.GetRolling, &vzpb.GetRollingRequest{Id: r.job.ID})
	if err != nil {
		return err
	}
	r.job = job
	for _, node := range job.At(cluster.RollingChecking) {
		r.lines.Tell(node, "checking", node+": checking its health")
	}
	for _, node := range job.At(cluster.RollingDone) {
		r.lines.Tell(node, "done", node+": back in service")
	}
	if job.State.Open() && job.Reason != "" {
		r.lines.Tell("", job.Reason, job.Reason)
	}
	return nil
}

// service runs the command for all nodes at once and reports each result. It never kills a command: that could leave a host half
// upgraded.
func (r *rollingRunner) service(ctx context.Context, nodes []string) (err error) {
	results, started := make(chan *vzpb.ControlRollingRequest), 0
	for _, node := range nodes {
		var granted bool
		if granted, err = r.tell(ctx, &vzpb.ControlRollingRequest{Action: "begin", Node: node}); !granted {
			break
		}
		r.lines.Tell(node, "drained", node+": drained, running the command")
		started++
		go func() {
			cmd := exec.Command("/bin/sh", "-c", r.command)
			cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), "VZ_NODE="+node), r.a.Err, r.a.Err
			if r.job.MaxUnavailable == 1 {
				cmd.Stdin = r.a.In
			}
			end := &vzpb.ControlRollingRequest{Action: "end", Node: node}
			if err := cmd.Run(); err != nil {
				end.Error = err.Error()
			}
			results <- end
		}()
	}
	for range started {
		_, failed := r.tell(context.WithoutCancel(ctx), <-results)
		err = cmp.Or(err, failed)
	}
	return err
}

// tell sends a runner's request. A refusal is no error: the job has changed, and its record says how.
func (r *rollingRunner) tell(ctx context.Context, req *vzpb.ControlRollingRequest) (accepted bool, err error) {
	req.OpKey, req.Id, req.Runner = app.NewKey(), r.job.ID, r.key
	_, err = client.Submit(ctx, r.a.API(), vzpb.ClusterClient.ControlRolling, req)
	if client.Is(err, cli.Conflict) {
		return false, nil
	}
	return err == nil, err
}
