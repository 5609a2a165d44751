package textfmt

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// Revision goes up when keys are added, since a reader refuses those that it does not know. Revision 1 has what a container needs of its
// host, what the hosts offer, and how a container leaves in an evacuation. The latest is [cluster.DumpRevision].
const Revision = 1

// keys are the fields of each kind of line.
type keys struct {
	defaults  []field[scheduler.Defaults]
	platform  []field[features]
	node      []field[node]
	container []field[container]
}

func keysOf(revision int) keys {
	if revision < 1 {
		return keys{nil, platformFields, nodeFields, containerFields}
	}
	k := keys{
		defaults: []field[scheduler.Defaults]{
			text("layout", func(d *scheduler.Defaults) *cluster.Layout { return &d.Layout }),
			text("network", func(d *scheduler.Defaults) *string { return &d.Network }),
		},
		platform: slices.Concat(platformFields, []field[features]{
			scalar("format", func(f *features) *int { return &f.Format }, strconv.Itoa, strconv.Atoi),
			text("cpuset", func(f *features) *string { return &f.CPUs }),
			text("no_image", func(f *features) *string { return &f.NoImage }),
		}),
		node: slices.Concat(nodeFields, []field[node]{
			size("free.disk", func(n *node) *uint64 { return &n.DiskFree }),
			flag("no_tasks", func(n *node) *bool { return &n.NoTasks }),
			flag("no_replicas", func(n *node) *bool { return &n.NoReplicas }),
			text("default_bridge", func(n *node) *string { return &n.Host.DefaultBridge }),
			list("bridge", func(n *node) *[]string { return &n.Host.Bridges }),
			pairs("unusable", func(n *node) *map[string]string { return &n.Host.Unusable }),
			pairs("blocked", func(n *node) *map[string]string { return &n.Host.Blocked }),
		}),
		container: slices.Concat(containerFields, []field[container]{
			size("used.disk", func(c *container) *uint64 { return &c.DiskUsed }),
			list("parameter", func(c *container) *[]string { return &c.Requires.Parameters }),
			flag("image", func(c *container) *bool { return &c.Requires.Image }),
			text("cpumask", func(c *container) *string { return &c.Requires.CPUMask }),
			flag("tasks", func(c *container) *bool { return &c.Requires.Tasks }),
			text("bridge", func(c *container) *string { return &c.Requires.Bridge }),
			flag("default_bridge", func(c *container) *bool { return &c.Requires.DefaultBridge }),
			list("ipv6", func(c *container) *[]string { return &c.Requires.IPv6 }),
			scalar("leaves", func(c *container) *scheduler.Departure { return &c.Leaves }, func(d scheduler.Departure) string { return string(d) }, parseDeparture),
			flag("yields", func(c *container) *bool { return &c.Yields }),
			list("standby", func(c *container) *[]string { return &c.Standby }),
		}),
	}
	if revision >= 2 {
		k.platform = append(k.platform, cpuWords)
		k.node = append(k.node, hostPaths(func(n *node) *[]cluster.HostPath { return &n.Host.Paths }))
		k.container = append(k.container, list("prefer", func(c *container) *[]string { return &c.Rules.Prefer }))
		k.container = append(k.container, hostPaths(func(c *container) *[]cluster.HostPath { return &c.Requires.Paths }))
	}
	return k
}

func hostPaths[T any](at func(*T) *[]cluster.HostPath) field[T] {
	return field[T]{"path", func(v *T) (out []string) {
		for _, p := range *at(v) {
			out = append(out, p.ID+":"+p.Path)
		}
		return out
	}, func(v *T, s string) error {
		id, path, ok := strings.Cut(s, ":")
		if !ok {
			return fmt.Errorf("%q: want path=ID:PATH", s)
		}
		*at(v) = append(*at(v), cluster.HostPath{Path: path, ID: id})
		return nil
	}}
}

func parseDeparture(s string) (scheduler.Departure, error) {
	d := scheduler.Departure(s)
	if d != scheduler.Live && d != scheduler.Cold && d != scheduler.LiveOrCold {
		return "", fmt.Errorf("%q is not live, cold or live-or-cold", s)
	}
	return d, nil
}
