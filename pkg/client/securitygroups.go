package client

import (
	"context"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

// SecurityGroups lists the security groups, without their members.
func (c *Client) SecurityGroups(ctx context.Context) ([]cluster.SecurityGroupStatus, error) {
	r, err := Query(ctx, c, vzpb.ClusterClient.ListSecurityGroups, &vzpb.ListSecurityGroupsRequest{})
	return Records[cluster.SecurityGroupStatus](r.GetSecurityGroups(), err)
}

// SecurityGroup returns one with its members, and what was dropped for each.
func (c *Client) SecurityGroup(ctx context.Context, name string) (cluster.SecurityGroupStatus, error) {
	r, err := Query(ctx, c, vzpb.ClusterClient.ListSecurityGroups, &vzpb.ListSecurityGroupsRequest{Name: name})
	return only("security group", name, r.GetSecurityGroups(), err, recordOf[cluster.SecurityGroupStatus])
}

// CreateSecurityGroup stores a new group.
func (c *Client) CreateSecurityGroup(ctx context.Context, g cluster.SecurityGroup) (cluster.SecurityGroupStatus, error) {
	return SubmitRecord[cluster.SecurityGroupStatus](ctx, c, vzpb.ClusterClient.CreateSecurityGroup,
		&vzpb.CreateSecurityGroupRequest{OpKey: Key(ctx), Name: g.Name, Description: g.Description, Rules: g.Rules})
}

// SecurityGroupChange is applied in one step. Zero values leave things as they are.
type SecurityGroupChange struct {
	Description *string
	Add, Remove []string // rules
	Clear       bool     // remove all but those in Add
}

// UpdateSecurityGroup returns when the nodes of the group's members have its new rules. warning names those that have not confirmed them.
func (c *Client) UpdateSecurityGroup(ctx context.Context, name string, ch SecurityGroupChange) (g cluster.SecurityGroupStatus, warning string, err error) {
	r, err := Submit(ctx, c, vzpb.ClusterClient.SetSecurityGroup,
		&vzpb.SetSecurityGroupRequest{OpKey: Key(ctx), Name: name, Description: ch.Description, Add: ch.Add, Remove: ch.Remove, Clear: ch.Clear})
	g, err = Record[cluster.SecurityGroupStatus](r, err)
	return g, r.GetWarning(), err
}

// RemoveSecurityGroup removes a group that no container has and no other group names.
func (c *Client) RemoveSecurityGroup(ctx context.Context, name string) error {
	_, err := Submit(ctx, c, vzpb.ClusterClient.RemoveSecurityGroup, &vzpb.RemoveSecurityGroupRequest{OpKey: Key(ctx), Name: name})
	return err
}
