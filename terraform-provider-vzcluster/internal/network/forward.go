package network

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/client"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

// Forward is vzcluster_forward.
var Forward = kind.Kind{
	Name: "forward",
	Doc:  "A port of a network's NAT addresses that leads to a container.",
	Attributes: []kind.Attribute{
		{Name: "network", Type: kind.String, Mode: kind.Required, Fixed: true, Doc: "The network."},
		{Name: "port", Type: kind.Number, Mode: kind.Required, Fixed: true, Doc: "The port on the NAT addresses."},
		{Name: "last_port", Type: kind.Number, Fixed: true, Doc: "The end of a range that begins at `port`, and leads to as many ports from `target_port` on."},
		{Name: "protocol", Type: kind.String, Default: "tcp", Fixed: true, Doc: "`tcp` or `udp`."},
		{Name: "container_id", Type: kind.String, Mode: kind.Required, Fixed: true, Doc: "The container's `id`."},
		{Name: "target_port", Type: kind.Number, Fixed: true, Doc: "The container's port, if not the same.",
			Same: func(want, have object.Object) bool { return targetOf(want) == targetOf(have) }},
		{Name: "id", Type: kind.String, Mode: kind.Computed, Doc: "`NETWORK/PORT/PROTOCOL`, as `back/443/tcp` or `back/8000-8009/udp`."},
	},
	ID: forwardID, Validate: validateForward, Create: addForward, Read: readForward, Delete: removeForward,
}

func targetOf(o object.Object) int64 { return cmp.Or(o.Int("target_port"), o.Int("port")) }

func portOf(o object.Object) client.Port {
	return client.Port{Network: o.Text("network"), Protocol: o.Text("protocol"), Number: uint16(o.Int("port")), Last: uint16(o.Int("last_port"))}
}

func forwardID(o object.Object) string {
	return o.Text("network") + "/" + forwardOf(o).Label()
}

func forwardOf(o object.Object) cluster.Forward {
	return cluster.Forward{Protocol: cmp.Or(o.Text("protocol"), "tcp"), Port: int(o.Int("port")), LastPort: int(o.Int("last_port")), TargetPort: int(targetOf(o))}
}

func validateForward(config object.Object) error {
	for _, name := range []string{"port", "target_port"} {
		if n, known := config[name].(int64); known && (n > 65535 || n == 0 && name == "port") {
			return kind.In(name, errors.New("it is out of range: 1 to 65535"))
		}
	}
	if _, known := config["port"].(int64); known && config.Int("last_port") != 0 && object.Known(config["target_port"]) {
		f := forwardOf(config)
		if f.Protocol = "tcp"; f.Validate() != nil { // the protocol is checked below
			return kind.In("last_port", f.Validate())
		}
	}
	return cmp.Or(kind.Check(config, "container_id", cluster.ValidateCTID), kind.Check(config, "protocol", func(protocol string) error {
		return cluster.Forward{Protocol: protocol, Port: 1, TargetPort: 1}.Validate()
	}))
}

func addForward(ctx context.Context, c *kind.Call, planned object.Object) (string, error) {
	_, warning, err := c.AddForward(c.Creating(ctx), portOf(planned), planned.Text("container_id"), uint16(targetOf(planned)))
	if err != nil {
		return "", err
	}
	c.Warn("The port may not be forwarded yet", warning)
	return forwardID(planned), nil
}

func readForward(ctx context.Context, c *kind.Call, prior object.Object) (object.Object, error) {
	id := prior.Text("id")
	network, port, _ := strings.Cut(id, "/")
	if network == "" || strings.Count(port, "/") != 1 {
		return nil, fmt.Errorf("%q is not NETWORK/PORT/PROTOCOL, such as back/443/tcp", id)
	}
	all, err := c.Forwards(ctx, network)
	if err != nil {
		return nil, err
	}
	for _, f := range all {
		if f.Label() == port {
			return object.Object{"id": id, "network": network, "port": int64(f.Port), "last_port": int64(f.LastPort), "protocol": f.Protocol, "container_id": f.CTID, "target_port": int64(f.TargetPort)}, nil
		}
	}
	return nil, cli.Errorf(client.NotFound, "network %s does not forward port %s", network, port)
}

func removeForward(ctx context.Context, c *kind.Call, prior object.Object) error {
	warning, err := c.RemoveForward(ctx, portOf(prior))
	c.Warn("The port may still be forwarded", warning)
	return err
}
