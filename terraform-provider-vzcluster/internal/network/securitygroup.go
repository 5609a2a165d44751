package network

import (
	"cmp"
	"context"
	"slices"

	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

// SecurityGroup is vzcluster_security_group.
var SecurityGroup = kind.Kind{
	Name: "security_group",
	Doc:  "Firewall rules for the containers that name it in `security_groups`.",
	Attributes: []kind.Attribute{
		{Name: "name", Type: kind.String, Mode: kind.Required, Fixed: true, Doc: "Its name."},
		{Name: "description", Type: kind.String, Doc: "A note."},
		{Name: "rules", Type: kind.Set, Doc: "What it allows, such as `in tcp 80,443` or `in tcp 5432 from web`. Name another group by its `id`, so that it is created first.",
			Same: func(want, have object.Object) bool {
				a, err := standardRules(want)
				b, _ := standardRules(have) // as the cluster or an earlier plan has them
				return err == nil && slices.Equal(a, b)
			}},
		{Name: "id", Type: kind.String, Mode: kind.Computed, Doc: "Its name."},
	},
	ID: func(o object.Object) string { return o.Text("name") },
	Validate: func(config object.Object) error {
		_, err := standardRules(config)
		return cmp.Or(kind.Check(config, "name", cluster.ValidateGroupName), kind.In("rules", err))
	},
	Create: func(ctx context.Context, c *kind.Call, planned object.Object) (string, error) {
		g, err := c.CreateSecurityGroup(c.Creating(ctx),
			cluster.SecurityGroup{Name: planned.Text("name"), Description: planned.Text("description"), Rules: object.Strings(planned["rules"])})
		return g.Name, err
	},
	Read: func(ctx context.Context, c *kind.Call, prior object.Object) (object.Object, error) {
		g, err := c.SecurityGroup(ctx, prior.Text("id"))
		return object.Object{"id": g.Name, "name": g.Name, "description": g.Description, "rules": object.Set(g.Rules)}, err
	},
	Update: func(ctx context.Context, c *kind.Call, prior, planned object.Object) error {
		_, warning, err := c.UpdateSecurityGroup(ctx, prior.Text("id"),
			client.SecurityGroupChange{Description: new(planned.Text("description")), Clear: true, Add: object.Strings(planned["rules"])})
		c.Warn("The rules may not be in force yet", warning)
		return err
	},
	Delete: func(ctx context.Context, c *kind.Call, prior object.Object) error {
		return c.RemoveSecurityGroup(ctx, prior.Text("id"))
	},
}

func standardRules(o object.Object) ([]string, error) {
	g, err := cluster.SecurityGroup{Name: "a"}.Edited(object.Strings(o["rules"]), nil)
	slices.Sort(g.Rules)
	return g.Rules, err
}
