package client

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/clienterr"
	"github.com/vzcluster/vzcluster/pkg/internal/masterconn"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// NodeStatus is a node's record, and what is known of it besides.
type NodeStatus struct {
	cluster.Node
	Live *cluster.NodeLive `json:"live,omitempty"` // absent if it is not connected
	// Gossip is what the other members say of it: a hint. Absent if the master that answers takes no part.
	Gossip *cluster.Gossip `json:"gossip,omitempty"`
	// Exchange says with which nodes it can exchange containers live. Absent in the answer to a change, and from older masters.
	Exchange *cluster.Exchange `json:"exchange,omitempty"`
}

// NodeOf reads an answer of [Query] or [Submit].
func NodeOf(r *vzpb.NodeResponse) (NodeStatus, error) {
	var s NodeStatus
	err := cmp.Or(Decode(r.GetJson(), &s.Node), Decode(r.GetLiveJson(), &s.Live), Decode(r.GetGossipJson(), &s.Gossip), Decode(r.GetExchangeJson(), &s.Exchange))
	return s, err
}

// Nodes lists the nodes.
func (c *Client) Nodes(ctx context.Context) iter.Seq2[NodeStatus, error] {
	return QueryPages(ctx, c, vzpb.ClusterClient.ListNodes, &vzpb.ListNodesRequest{Page: &vzpb.Page{}},
		(*vzpb.ListNodesResponse).GetNodes, NodeOf)
}

// Cordon stops new placements on a node. What runs there stays.
func (c *Client) Cordon(ctx context.Context, node, reason string) error {
	_, err := Submit(ctx, c, vzpb.ClusterClient.CordonNode, &vzpb.CordonNodeRequest{OpKey: Key(ctx), Name: node, Cordon: true, Reason: reason})
	return err
}

// Uncordon allows placements on a node again.
func (c *Client) Uncordon(ctx context.Context, node string) error {
	_, err := Submit(ctx, c, vzpb.ClusterClient.CordonNode, &vzpb.CordonNodeRequest{OpKey: Key(ctx), Name: node})
	return err
}

// MaintenanceOperation is an evacuation, or the return of a node to service.
type MaintenanceOperation = Operation[cluster.MaintenanceStatus]

// Evacuate empties nodes. When waiting succeeds, they are drained. Read the result's Warnings before you power one off: containers may
// still need it as their gateway. o may be nil.
func (c *Client) Evacuate(ctx context.Context, nodes []string, o *vzpb.MaintenanceOptions) (*MaintenanceOperation, error) {
	return maintain(ctx, c, vzpb.ClusterClient.Evacuate, &vzpb.EvacuateRequest{OpKey: Key(ctx), Nodes: nodes, Options: o}, o)
}

// RestoreNode returns an evacuated node to service, and its containers to it. o may be nil.
func (c *Client) RestoreNode(ctx context.Context, node string, o *vzpb.MaintenanceOptions) (*MaintenanceOperation, error) {
	return maintain(ctx, c, vzpb.ClusterClient.RestoreNode, &vzpb.RestoreNodeRequest{OpKey: Key(ctx), Node: node, Options: o}, o)
}

func maintain[Req Keyed](ctx context.Context, c *Client, m Method[Req, *vzpb.MaintenanceResponse], req Req, o *vzpb.MaintenanceOptions) (*MaintenanceOperation, error) {
	if o.GetAudit() {
		if err := c.RequireFormat(ctx, cluster.Format5, "audit"); err != nil {
			return nil, err
		}
	}
	if o != nil && o.Standby != nil {
		if err := c.RequireFormat(ctx, cluster.Format6, "standby"); err != nil {
			return nil, err
		}
	}
	begun, err := SubmitRecord[cluster.MaintenanceStatus](ctx, c, m, req)
	if err == nil && !begun.State.Open() {
		err = MaintenanceError(begun.Maintenance)
	}
	if err != nil {
		return nil, err
	}
	return &MaintenanceOperation{Key: req.GetOpKey(), Accepted: begun, what: begun.Summary(), wait: func(ctx context.Context) (cluster.MaintenanceStatus, error) {
		job, err := c.AwaitMaintenance(ctx, begun, nil)
		return job, cmp.Or(err, MaintenanceError(job.Maintenance))
	}}, nil
}

// AwaitMaintenance returns a job's status when it has ended. progress may be nil.
func (c *Client) AwaitMaintenance(ctx context.Context, job cluster.MaintenanceStatus, progress func(cluster.MaintenanceStatus)) (cluster.MaintenanceStatus, error) {
	if !job.State.Open() {
		return job, nil
	}
	_, err := PollRecord(ctx, c.Patient(), vzpb.ClusterClient.GetMaintenance, &vzpb.GetMaintenanceRequest{Id: job.ID}, func(now cluster.MaintenanceStatus) bool {
		if job = now; progress != nil {
			progress(job)
		}
		return !job.State.Open()
	})
	return job, err
}

// MaintenanceError is nil for a job that has succeeded and for a plan that can be applied.
func MaintenanceError(job cluster.Maintenance) error {
	if job.Reason == "" {
		return nil
	}
	e := clienterr.Errorf(Conflict, "%s: %s", job.Summary(), job.Reason)
	uncordoned := job.Kind == cluster.Restoration && job.State != cluster.JobPlanned
	handedOver := slices.ContainsFunc(job.Gateways, func(mv cluster.GatewayMove) bool { return !mv.Started.IsZero() })
	if uncordoned || handedOver || slices.ContainsFunc(job.Moves, func(mv cluster.PlannedMove) bool { return mv.Committed || mv.StopGen != 0 }) {
		e.Code = Partial
	}
	return e
}

// Jobs lists long-running work; with all, also what has ended.
func (c *Client) Jobs(ctx context.Context, all bool) iter.Seq2[cluster.Job, error] {
	return QueryPages(ctx, c, vzpb.ClusterClient.ListJobs, &vzpb.ListJobsRequest{All: all, Page: &vzpb.Page{}},
		(*vzpb.ListJobsResponse).GetJobs, recordOf[cluster.Job])
}

// Job returns one job, named by its ID or by the key of the operation that began it.
func (c *Client) Job(ctx context.Context, id string) (cluster.Job, error) {
	r, err := Query(ctx, c, vzpb.ClusterClient.ListJobs, &vzpb.ListJobsRequest{Id: id, All: true, Page: &vzpb.Page{}})
	return only("job", id, r.GetJobs(), err, recordOf[cluster.Job])
}

// AwaitJob returns a job when it has ended. progress may be nil.
func (c *Client) AwaitJob(ctx context.Context, id string, progress func(cluster.Job)) (cluster.Job, error) {
	patient := *c // it may be stale
	patient.timeout = c.changeWindow()
	job, err := poll(ctx, func() (cluster.Job, error) { return patient.Job(ctx, id) }, func(job cluster.Job) bool {
		if progress != nil {
			progress(job)
		}
		return !job.State.Open()
	})
	if Is(err, Unreachable) || Is(err, Interrupted) {
		err = cmp.Or(ctx.Err(), masterconn.ErrWatchLost)
	}
	return job, err
}

// CancelJob aborts a job, named by its ID or by the key of the operation that began it.
func (c *Client) CancelJob(ctx context.Context, id string) (cluster.Job, error) {
	return SubmitRecord[cluster.Job](ctx, c, vzpb.ClusterClient.CancelJob, &vzpb.CancelJobRequest{OpKey: Key(ctx), Id: id})
}

// Node returns one node.
func (c *Client) Node(ctx context.Context, name string) (NodeStatus, error) {
	r, err := Query(ctx, c, vzpb.ClusterClient.ListNodes, &vzpb.ListNodesRequest{Name: name})
	return only("node", name, r.GetNodes(), err, NodeOf)
}
