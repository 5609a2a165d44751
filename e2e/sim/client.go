package sim

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/identity/identitytest"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// client is an operator with the command line: he asks one master after the other, with the same key until he has an answer.
type client struct {
	patience time.Duration // for one answer; 0: half of what the real one has

	w     *World
	proc  *process
	conns []*grpc.ClientConn
}

func newClient(w *World) *client {
	c := &client{w: w, proc: newProcess("operator")}
	dial := w.net.dialer(c.proc)
	for _, addr := range w.masterAddrs() {
		conn, err := dial(addr, identitytest.Client())
		w.must(err)
		c.conns = append(c.conns, conn)
	}
	return c
}

func (c *client) close() {
	for _, conn := range c.conns {
		conn.Close()
	}
}

// patience is how long an operator tries.
const patience = 3 * time.Minute

// ask calls f until a leader has answered.
func (c *client) ask(key string, f func(ctx context.Context, api vzpb.ClusterClient) error) error {
	deadline := time.Now().Add(patience)
	for next := int(hashString(key) % 64); ; next++ {
		ctx, cancel := context.WithTimeout(c.w.ctx, cmp.Or(c.patience, 10*time.Second))
		err := f(ctx, vzpb.NewClusterClient(c.conns[next%len(c.conns)]))
		cancel()
		switch status.Code(err) {
		case codes.Unavailable, codes.DeadlineExceeded, codes.Unknown, codes.Canceled, codes.Aborted:
		default:
			return err
		}
		if time.Now().After(deadline) || c.w.ctx.Err() != nil {
			return err
		}
		time.Sleep(500 * time.Millisecond)
	}
}

func (c *client) key() string {
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	c.w.keys++
	return fmt.Sprintf("op-%d", c.w.keys)
}

// maxDataLoss is that of each container with a replica.
const maxDataLoss = 45 * time.Second

// create makes a container on a node.
func (c *client) create(name, on string, words []string) error {
	spec := cluster.Spec{Template: "t", OnBoot: true, Resources: cluster.Resources{CPUMilli: 100, MemoryBytes: 256 << 20, DiskBytes: 1 << 30}}
	if slices.Contains(words, "replica") {
		spec.Replica, spec.ReplicaInterval, spec.MaxDataLoss, spec.HA = cluster.ReplicaAuto, 5*time.Second, maxDataLoss, slices.Contains(words, "ha")
	} else if slices.Contains(words, "ha") {
		spec.HA, spec.Storage = true, storageName
	}
	raw, err := json.Marshal(spec)
	if err != nil {
		return err
	}
	r := &vzpb.CreateContainerRequest{OpKey: c.key(), Name: name, On: on, SpecJson: raw}
	return c.ask(r.OpKey, func(ctx context.Context, api vzpb.ClusterClient) error {
		_, err := api.CreateContainer(ctx, r)
		return err
	})
}

type order func(api vzpb.ClusterClient, ctx context.Context, r *vzpb.ContainerOpRequest, opts ...grpc.CallOption) (*vzpb.ContainerResponse, error)

// order is a start, a stop, or a destruction.
func (c *client) order(name string, force bool, f order) error {
	r := &vzpb.ContainerOpRequest{OpKey: c.key(), Name: name, Force: force}
	return c.ask(r.OpKey, func(ctx context.Context, api vzpb.ClusterClient) error {
		_, err := f(api, ctx, r)
		return err
	})
}

// migrate begins a migration and returns its id.
func (c *client) migrate(name, to, mode string) (id string, err error) {
	r := &vzpb.MigrateRequest{OpKey: c.key(), Name: name, To: to, Mode: mode}
	err = c.ask(r.OpKey, func(ctx context.Context, api vzpb.ClusterClient) error {
		out, err := api.Migrate(ctx, r)
		if err != nil {
			return err
		}
		var m cluster.Migration
		err = json.Unmarshal(out.Json, &m)
		id = m.ID
		return err
	})
	return id, err
}

// setReplica names the node of a container's replica; empty: it is to have none.
func (c *client) setReplica(name, node string) error {
	r := &vzpb.SetContainerRequest{OpKey: c.key(), Name: name, Fields: []string{cluster.FieldReplica}, SpecJson: fmt.Appendf(nil, `{"replica":%q}`, node)}
	return c.ask(r.OpKey, func(ctx context.Context, api vzpb.ClusterClient) error {
		_, err := api.SetContainer(ctx, r)
		return err
	})
}

// failover is one by hand, which may lose any amount.
func (c *client) failover(r *vzpb.FailoverRequest) (plan cluster.FailoverPlan, err error) {
	if r.OpKey = cmp.Or(r.OpKey, c.key()); !r.DryRun {
		c.w.truth.note(r.Name, func(h *history) { h.byHand = true })
	}
	err = c.ask(r.OpKey, func(ctx context.Context, api vzpb.ClusterClient) error {
		out, err := api.Failover(ctx, r)
		if len(out.GetFailoverPlanJson()) == 0 {
			return err
		}
		return json.Unmarshal(out.FailoverPlanJson, &plan)
	})
	return plan, err
}

// verify asks what is wrong in the cluster.
func (c *client) verify() (found []cluster.Finding, err error) {
	err = c.ask(c.key(), func(ctx context.Context, api vzpb.ClusterClient) error {
		r, err := api.Verify(ctx, &vzpb.VerifyRequest{})
		if err != nil {
			return err
		}
		return json.Unmarshal(r.Json, &found)
	})
	return found, err
}
