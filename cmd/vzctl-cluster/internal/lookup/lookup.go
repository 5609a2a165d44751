// Package lookup reads the containers and nodes that commands name, and completes their names.
package lookup

import (
	"context"

	"github.com/vzcluster/vzcluster/cmd/vzctl-cluster/internal/app"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// ContainerDoc is a container in JSON.
type ContainerDoc struct {
	client.ContainerStatus
	Op       string `json:"op,omitempty"`
	DryRun   bool   `json:"dry_run,omitempty"`
	Detached bool   `json:"detached,omitempty"` // the order was accepted and not waited for
}

// ContainerOf reads an answer.
func ContainerOf(r *vzpb.ContainerResponse) (ContainerDoc, error) {
	s, err := client.ContainerOf(r)
	return ContainerDoc{ContainerStatus: s}, err
}

// StatusText is the container's state for people: of a node that is silent nobody knows what runs there.
func (d ContainerDoc) StatusText() string {
	if d.Frozen {
		return "frozen"
	}
	status := d.Container.Status(d.NodeState)
	if d.IsSuspended() && status == cluster.ContainerStopped {
		return "suspended"
	}
	return string(status)
}

// Containers asks for containers: one by name, or those of a node, or all.
func Containers(ctx context.Context, a *app.Invocation, name, node string) ([]ContainerDoc, error) {
	return client.Collect(client.QueryPages(ctx, a.API(), vzpb.ClusterClient.ListContainers, &vzpb.ListContainersRequest{Name: name, Node: node, Page: &vzpb.Page{}},
		(*vzpb.ListContainersResponse).GetContainers, ContainerOf))
}

// Container asks for one container by CTID or name.
func Container(ctx context.Context, a *app.Invocation, name string) (ContainerDoc, error) {
	s, err := a.API().Container(ctx, name)
	return ContainerDoc{ContainerStatus: s}, err
}

func (d ContainerDoc) Replicated() bool {
	return d.ReplicaStatus != nil && (d.Spec.Replica != "" || d.Replica.Temporary)
}

func VolumeNames(d ContainerDoc) []string {
	return app.Texts(d.Spec.Volumes, func(v cluster.Volume) string { return v.Name })
}

// Measured tells whether a node's figures are known.
func Measured(n client.NodeStatus) bool { return n.Live != nil && !n.Live.Silent }
