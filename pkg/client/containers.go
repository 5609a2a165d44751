package client

import (
	"cmp"
	"context"
	"encoding/json"
	"iter"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/internal/clienterr"
	"github.com/vzcluster/vzcluster/pkg/internal/plaintext"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// ContainerStatus is a container's record, and what is known of it besides.
type ContainerStatus struct {
	cluster.Container
	NodeState cluster.NodeState      `json:"node_state,omitempty"` // of its node
	Status    cluster.ContainerState `json:"status,omitempty"`     // now; State is what its node said last
	Frozen    bool                   `json:"frozen,omitempty"`     // by a migration
	Usage     *cluster.Usage         `json:"usage,omitempty"`
	Load      *cluster.Load          `json:"load,omitempty"` // 95th percentile over some minutes
	Warnings  []string               `json:"warnings,omitempty"`

	WarningDiagnostics []cluster.Diagnostic   `json:"warning_diagnostics,omitempty"`
	ReplicaStatus      *cluster.ReplicaStatus `json:"replica_status,omitempty"`
	FailoverPlan       *cluster.FailoverPlan  `json:"failover_plan,omitempty"`
}

// ContainerOf reads an answer of [Query] or [Submit].
func ContainerOf(r *vzpb.ContainerResponse) (ContainerStatus, error) {
	s := ContainerStatus{NodeState: cluster.NodeState(r.GetNodeState()), Frozen: r.GetFrozen(), Warnings: r.GetWarnings()}
	err := cmp.Or(Decode(r.GetJson(), &s.Container), Decode(r.GetUsageJson(), &s.Usage), Decode(r.GetLoadJson(), &s.Load),
		Decode(r.GetReplicaStatusJson(), &s.ReplicaStatus), Decode(r.GetFailoverPlanJson(), &s.FailoverPlan), Decode(r.GetWarningDiagnosticsJson(), &s.WarningDiagnostics))
	s.Status = s.Container.Status(s.NodeState)
	return s, err
}

// Warn adds a warning, unless it is empty or s has it.
func (s *ContainerStatus) Warn(text string, d cluster.Diagnostic) {
	if text != "" && !slices.Contains(s.Warnings, text) {
		d.AddTo(&s.Warnings, &s.WarningDiagnostics, text)
	}
}

// GuestNetwork is what the node has found inside a running container; nil if there is nothing to tell.
func (s ContainerStatus) GuestNetwork() *cluster.GuestNetwork {
	if s.Usage == nil || s.State != cluster.ContainerRunning {
		return nil
	}
	return s.Usage.Network
}

// Addresses are those of all interfaces with their prefix lengths. DHCP leases stand in the place of "dhcp" once they are known.
func (s ContainerStatus) Addresses() (all []string) {
	for _, f := range s.Spec.Net.All() {
		all = append(all, s.GuestNetwork().Addresses(f)...)
	}
	return all
}

// Filter selects containers. The zero value selects all.
type Filter struct {
	Node   string
	Tags   []string // it has all of them
	Search string   // each word is part of its CTID, name, host name, node, state, template, an address or a tag
}

// Containers lists containers. Each page is read from the then current state.
func (c *Client) Containers(ctx context.Context, f Filter) iter.Seq2[ContainerStatus, error] {
	all := QueryPages(ctx, c, vzpb.ClusterClient.ListContainers, &vzpb.ListContainersRequest{Node: f.Node, Tags: f.Tags, Search: f.Search, Page: &vzpb.Page{}},
		(*vzpb.ListContainersResponse).GetContainers, ContainerOf)
	return func(yield func(ContainerStatus, error) bool) {
		for s, err := range all {
			if (err != nil || s.Spec.HasTags(f.Tags)) && !yield(s, err) { // masters before store format 5 ignore the tags
				return
			}
		}
	}
}

// Container returns one container. name is its CTID or its name, here and in all other calls.
func (c *Client) Container(ctx context.Context, name string) (ContainerStatus, error) {
	if name == "" {
		return ContainerStatus{}, clienterr.Errorf(Usage, "the container's name is empty; give a CTID or a name")
	}
	r, err := Query(ctx, c, vzpb.ClusterClient.ListContainers, &vzpb.ListContainersRequest{Name: name})
	return only("container", name, r.GetContainers(), err, ContainerOf)
}

// ContainerOperation is a change of a container.
type ContainerOperation = Operation[ContainerStatus]

// containerWait waits for what a container's record, as it was accepted, asks for.
type containerWait func(ctx context.Context, accepted ContainerStatus) (ContainerStatus, error)

func submitContainer[Req Keyed](ctx context.Context, c *Client, m Method[Req, *vzpb.ContainerResponse], req Req) (ContainerStatus, error) {
	r, err := Submit(ctx, c, m, req)
	if err != nil {
		return ContainerStatus{}, err
	}
	return ContainerOf(r)
}

// begin submits a change of a container. what names it, as in "start".
func begin[Req Keyed](ctx context.Context, c *Client, m Method[Req, *vzpb.ContainerResponse], req Req, what string, wait containerWait) (*ContainerOperation, error) {
	s, err := submitContainer(ctx, c, m, req)
	if err != nil {
		return nil, err
	}
	return &ContainerOperation{Key: req.GetOpKey(), Accepted: s, what: "the " + what + " of container " + plaintext.Title(&s.Container),
		wait: func(ctx context.Context) (ContainerStatus, error) { return wait(ctx, s) }}, nil
}

// NewContainer describes a container to create.
type NewContainer struct {
	Name string // at least one of Name and CTID
	CTID string // default: a free one
	Node string // default: the cluster chooses
	// Spec needs a template. Resources that are zero get the defaults. Set OnBoot to have it started again after its node's reboot.
	Spec cluster.Spec
}

func (n NewContainer) request(ctx context.Context) (*vzpb.CreateContainerRequest, error) {
	spec, err := json.Marshal(n.Spec)
	req := &vzpb.CreateContainerRequest{OpKey: Key(ctx), Name: n.Name, On: n.Node, SpecJson: spec}
	if n.CTID != "" {
		req.Name, req.Alias = n.CTID, n.Name
	}
	return req, err
}

// Create makes a stopped container. If its node cannot, a failed record remains until it is destroyed.
func (c *Client) Create(ctx context.Context, n NewContainer) (*ContainerOperation, error) {
	req, err := n.request(ctx)
	if err != nil {
		return nil, err
	}
	return begin(ctx, c, vzpb.ClusterClient.CreateContainer, req, "creation", func(ctx context.Context, s ContainerStatus) (ContainerStatus, error) {
		return c.AwaitContainer(ctx, s.CTID, Created)
	})
}

// Change describes new parameters of a container.
type Change struct {
	Spec   cluster.Spec
	Fields []string           // those of Spec to take, such as [cluster.FieldMemory]
	Edits  []cluster.ListEdit // of lists, relative to what is stored
	Name   string             // a new name
}

func (ch Change) request(ctx context.Context, name string) (*vzpb.SetContainerRequest, error) {
	spec, err := json.Marshal(ch.Spec)
	req := &vzpb.SetContainerRequest{OpKey: Key(ctx), Name: name, SpecJson: spec, Fields: ch.Fields, Rename: ch.Name}
	for _, e := range ch.Edits {
		req.Edits = append(req.Edits, &vzpb.ListEdit{Field: e.Field, Add: e.Add, Remove: e.Remove, Clear: e.Clear})
	}
	return req, err
}

// Update changes a container's parameters, and never restarts it. [cluster.Params] says which apply only from the next start. The operation
// ends when the node has changed the disk and the mounts, or has refused to.
func (c *Client) Update(ctx context.Context, name string, ch Change) (*ContainerOperation, error) {
	req, err := ch.request(ctx, name)
	if err != nil {
		return nil, err
	}
	return begin(ctx, c, vzpb.ClusterClient.SetContainer, req, "change", c.awaitChange)
}

func (c *Client) awaitChange(ctx context.Context, asked ContainerStatus) (s ContainerStatus, err error) {
	if s = asked; asked.DiskBefore != nil {
		s, err = c.AwaitContainer(ctx, asked.CTID, DiskChanged(asked.Container))
	}
	if err == nil && asked.AttachmentsBefore != nil {
		s, err = c.AwaitContainer(ctx, asked.CTID, AttachmentsChanged(asked.Container))
	}
	s.Warnings, s.WarningDiagnostics = asked.Warnings, asked.WarningDiagnostics
	return s, err
}

// Check lists what prevents a live migration. With a node in to, that target is checked too.
func (c *Client) Check(ctx context.Context, name, to string) (cluster.Blockers, error) {
	found, _, err := c.CheckWithWarning(ctx, name, to)
	return found, err
}

// CheckWithWarning is [Client.Check] that also returns the warning of [cluster.CodeIdentityChanges], if there is one.
func (c *Client) CheckWithWarning(ctx context.Context, name, to string) (found cluster.Blockers, warning string, err error) {
	r, err := Query(ctx, c, vzpb.ClusterClient.CheckContainer, &vzpb.CheckContainerRequest{Name: name, To: to})
	found, err = Record[cluster.Blockers](r, err)
	return found, r.GetIdentityWarning(), err
}

// Destroy removes a container and all its files. One that runs is refused unless force is set.
func (c *Client) Destroy(ctx context.Context, name string, force bool) (*ContainerOperation, error) {
	key := Key(ctx)
	op, err := begin(ctx, c, vzpb.ClusterClient.DestroyContainer, &vzpb.ContainerOpRequest{OpKey: key, Name: name, Force: force}, "destruction",
		func(ctx context.Context, s ContainerStatus) (ContainerStatus, error) {
			return s, c.AwaitGone(ctx, s.Container)
		})
	if Is(err, NotFound) {
		if _, unknown := c.Outcome(ctx, key); unknown == nil { // an attempt whose answer was lost has done it
			return &ContainerOperation{Key: key, wait: func(context.Context) (ContainerStatus, error) { return ContainerStatus{}, nil }}, nil
		}
	}
	return op, err
}

// AwaitGone waits until a container's record is gone. A new container with its CTID is not it.
func (c *Client) AwaitGone(ctx context.Context, of cluster.Container) error {
	_, err := c.AwaitContainer(ctx, of.CTID, func(now *cluster.Container) (bool, error) { return !now.Created.Equal(of.Created), nil })
	if Is(err, NotFound) {
		return nil
	}
	return err
}
