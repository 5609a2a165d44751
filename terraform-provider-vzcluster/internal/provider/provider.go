// Package provider has the provider's settings, and lists its resources.
package provider

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	framework "github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/provider/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/container"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/network"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/schedule"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/template"
)

// Address is the provider's source address. No host has that name, so it is never fetched from a registry.
const Address = "vzcluster.invalid/vzcluster/vzcluster"

const defaultOperationTimeout = 30 * time.Minute

var kinds = []kind.Kind{container.Kind, network.Kind, network.Forward, network.SecurityGroup, template.Kind, schedule.Kind}

var settings = map[string]schema.Attribute{
	"config":  schema.StringAttribute{Optional: true, MarkdownDescription: "A context's file, as `user add` writes it. Default: `$VZ_CONFIG`."},
	"context": schema.StringAttribute{Optional: true, MarkdownDescription: "The name of a stored context. Default: `$VZ_CONTEXT`, or the current one."},
	"masters": schema.ListAttribute{Optional: true, ElementType: types.StringType, MarkdownDescription: "The masters, as `HOST:PORT`. Default: `$VZ_MASTERS`, or those of the context."},
	"timeout": schema.StringAttribute{Optional: true, MarkdownDescription: "How long a call looks for a master that answers. Default: `10s` to read, and `1m` to change."},
	"operation_timeout": schema.StringAttribute{Optional: true,
		MarkdownDescription: "How long one resource's creation, update or destruction may take, with the wait for a locked container. Default: `30m`."},
}

type provider struct{}

// New makes the provider.
func New() framework.Provider { return provider{} }

func (provider) Metadata(_ context.Context, _ framework.MetadataRequest, resp *framework.MetadataResponse) {
	resp.TypeName, resp.Version = "vzcluster", cluster.Version
}

func (provider) Schema(_ context.Context, _ framework.SchemaRequest, resp *framework.SchemaResponse) {
	resp.Schema = schema.Schema{Attributes: settings, MarkdownDescription: "Manages a vzcluster. Without settings, that is the one which vzctl-cluster would use."}
}

func (provider) Configure(_ context.Context, req framework.ConfigureRequest, resp *framework.ConfigureResponse) {
	config, err := object.Decode(req.Config.Raw)
	if err == nil {
		resp.ResourceData, err = connect(config)
	}
	if err != nil {
		resp.Diagnostics.AddError("Cannot use the cluster", err.Error())
	}
}

func connect(config object.Object) (c kind.Cluster, err error) {
	if !object.Known(config) { // the defaults may be those of another cluster
		return c, errors.New("the provider's settings depend on a resource that is not there yet; apply that first, with -target")
	}
	o := client.Options{Config: config.Text("config"), Context: config.Text("context"), Masters: object.Strings(config["masters"])}
	if o.Timeout, err = duration(config, "timeout"); err != nil {
		return c, err
	}
	if c.Timeout, err = duration(config, "operation_timeout"); err != nil {
		return c, err
	}
	c.Timeout, c.Changes = cmp.Or(c.Timeout, defaultOperationTimeout), &kind.Changes{}
	c.Client, err = client.Open(o)
	return c, err
}

func duration(config object.Object, name string) (time.Duration, error) {
	if config[name] == nil {
		return 0, nil
	}
	d, err := time.ParseDuration(config.Text(name))
	if err != nil || d <= 0 {
		return 0, fmt.Errorf("%s: %q is not a duration such as 90s or 5m", name, config.Text(name))
	}
	return d, nil
}

func (provider) Resources(context.Context) (all []func() resource.Resource) {
	for _, k := range kinds {
		all = append(all, k.Resource)
	}
	return all
}

func (provider) DataSources(context.Context) []func() datasource.DataSource { return nil }
