// Package textfmt is a cluster as text: what `vzctl-cluster dump` writes and `simulate` reads. A person can read it, change a number in
// it, and ask what would be.
//
//	vzcluster 1
//	overcommit 4
//	platform 1 kernel=6.12.9 criu=4.2 criu_version=40200 cgroup=v2 arch=amd64 flags="fpu sse4_2" transfer=1
//	node n1 state=online cpus=8 ram=16G disk=200G label=rack=r1 platform=1
//	container 101 name=web node=n1 cpus=1 ram=512M disk=2G load.cpu=0.25 anti=web@rack
//
// One line a thing, KEY=VALUE in any order, lists as the same key again, quotes as in Go around values with spaces, '#' starts a comment.
// What is zero is left out. Nodes and containers are sorted, so the text of a cluster is always the same.
package textfmt

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

// header begins every file; the number goes up when an older program could misread what is written.
const header = "vzcluster 1"

type (
	node struct {
		scheduler.Node
		platform string
	}
	container = scheduler.Container
	features  = cluster.Features
)

func resources[T any](prefix string, at func(*T) *cluster.Resources) []field[T] {
	return []field[T]{
		cpus(prefix+"cpus", func(t *T) *uint64 { return &at(t).CPUMilli }),
		size(prefix+"ram", func(t *T) *uint64 { return &at(t).MemoryBytes }),
		size(prefix+"disk", func(t *T) *uint64 { return &at(t).DiskBytes }),
	}
}

func load[T any](prefix string, at func(*T) *scheduler.Load) []field[T] {
	return []field[T]{
		float(prefix+"cpu", func(t *T) *float64 { return &at(t).CPU }),
		float(prefix+"memory", func(t *T) *float64 { return &at(t).Memory }),
		float(prefix+"disk", func(t *T) *float64 { return &at(t).Disk }),
		float(prefix+"net", func(t *T) *float64 { return &at(t).Net }),
	}
}

var nodeFields = slices.Concat(
	[]field[node]{
		text("state", func(n *node) *cluster.NodeState { return &n.State }),
		flag("cordoned", func(n *node) *bool { return &n.Cordoned }),
		flag("draining", func(n *node) *bool { return &n.Draining }),
	},
	resources("", func(n *node) *cluster.Resources { return &n.Capacity }),
	resources("system.", func(n *node) *cluster.Resources { return &n.System }),
	resources("reserve.", func(n *node) *cluster.Resources { return &n.Reserve }),
	load("load.", func(n *node) *scheduler.Load { return &n.Load }),
	load("full.", func(n *node) *scheduler.Load { return &n.Full }),
	[]field[node]{
		float("speed", func(n *node) *float64 { return &n.Speed }),
		pairs("label", func(n *node) *map[string]string { return &n.Labels }),
		{"storage", func(n *node) (out []string) {
			for _, s := range n.Storage {
				out = append(out, s.Name+"="+s.ID)
			}
			return out
		}, func(n *node, s string) error {
			name, id, ok := strings.Cut(s, "=")
			if !ok {
				return fmt.Errorf("%q: want storage=NAME=ID", s)
			}
			n.Storage = append(n.Storage, cluster.Storage{Name: name, ID: id})
			return nil
		}},
		list("network", func(n *node) *[]string { return &n.Networks }),
		text("platform", func(n *node) *string { return &n.platform }),
	})

var containerFields = slices.Concat(
	[]field[container]{
		text("name", func(c *container) *string { return &c.Name }),
		text("node", func(c *container) *string { return &c.Node }),
	},
	resources("", func(c *container) *cluster.Resources { return &c.Need }),
	load("load.", func(c *container) *scheduler.Load { return &c.Load }),
	[]field[container]{
		float("dirty", func(c *container) *float64 { return &c.Dirty }),
		count("processes", func(c *container) *uint64 { return &c.Processes }),
		text("storage", func(c *container) *string { return &c.Storage }),
		list("network", func(c *container) *[]string { return &c.Networks }),
		text("pool", func(c *container) *string { return &c.Rules.Pool }),
		list("constraint", func(c *container) *[]string { return &c.Rules.Constraints }),
		list("affinity", func(c *container) *[]string { return &c.Rules.Affinity }),
		list("anti", func(c *container) *[]string { return &c.Rules.AntiAffinity }),
		list("spread", func(c *container) *[]string { return &c.Rules.Spread }),
		text("fixed", func(c *container) *string { return &c.Fixed }),
		list("avoid", func(c *container) *[]string { return &c.Avoid }),
	})

var platformFields = []field[features]{
	text("kernel", func(f *features) *string { return &f.Kernel }),
	text("criu", func(f *features) *string { return &f.CRIU }),
	scalar("criu_version", func(f *features) *int { return &f.CRIUVersion }, strconv.Itoa, strconv.Atoi),
	text("cgroup", func(f *features) *string { return &f.Cgroup }),
	text("arch", func(f *features) *string { return &f.Arch }),
	scalar("xsave", func(f *features) *uint32 { return &f.XSaveSize }, func(v uint32) string { return fmt.Sprint(v) }, func(s string) (uint32, error) {
		v, err := strconv.ParseUint(s, 10, 32)
		return uint32(v), err
	}),
	{"flags", func(f *features) []string {
		if len(f.CPUFlags) == 0 {
			return nil
		}
		return []string{strings.Join(f.CPUFlags, " ")}
	}, func(f *features, s string) error {
		f.CPUFlags = strings.Fields(s)
		return nil
	}},
	{"transfer", func(f *features) []string {
		var out []string
		for _, v := range f.Transfer {
			out = append(out, strconv.Itoa(int(v)))
		}
		return out
	}, func(f *features, s string) error {
		v, err := strconv.ParseInt(s, 10, 32)
		f.Transfer = append(f.Transfer, int32(v))
		return err
	}},
}

// Write writes s.
func Write(w io.Writer, s scheduler.Snapshot) error { return WriteRevision(w, s, cluster.DumpRevision) }

// WriteRevision writes s for a reader that knows only the keys of that [Revision].
func WriteRevision(w io.Writer, s scheduler.Snapshot, revision int) error {
	keys, out := keysOf(revision), bufio.NewWriter(w)
	fmt.Fprintf(out, "%s\novercommit %s\n", header, strconv.FormatFloat(cmp.Or(s.CPUOvercommit, scheduler.DefaultCPUOvercommit), 'g', -1, 64))
	nodes, containers := slices.Clone(s.Nodes), slices.Clone(s.Containers)
	slices.SortStableFunc(nodes, func(a, b scheduler.Node) int { return strings.Compare(a.Name, b.Name) })
	slices.SortStableFunc(containers, func(a, b container) int {
		return cmp.Or(cmp.Compare(len(a.ID), len(b.ID)), strings.Compare(a.ID, b.ID))
	})

	var b strings.Builder
	if write(&b, keys.defaults, &s.Defaults); b.Len() > 0 {
		fmt.Fprintf(out, "defaults%s\n", b.String())
	}
	// Hosts are alike: what they can do is written once.
	platforms := map[string]string{"": ""}
	names := make([]string, len(nodes))
	for i := range nodes {
		b.Reset()
		write(&b, keys.platform, &nodes[i].Features)
		name, ok := platforms[b.String()]
		if !ok {
			name = strconv.Itoa(len(platforms))
			platforms[b.String()] = name
			fmt.Fprintf(out, "platform %s%s\n", name, b.String())
		}
		names[i] = name
	}
	for i, n := range nodes {
		b.Reset()
		write(&b, keys.node, &node{n, names[i]})
		fmt.Fprintf(out, "node %s%s\n", quote(n.Name), b.String())
	}
	for i := range containers {
		b.Reset()
		write(&b, keys.container, &containers[i])
		fmt.Fprintf(out, "container %s%s\n", quote(containers[i].ID), b.String())
	}
	if err := out.Flush(); err != nil {
		return fmt.Errorf("write the cluster: %w", err)
	}
	return nil
}

// Read reads what Write wrote. The error names the line.
func Read(r io.Reader) (scheduler.Snapshot, error) {
	d := decoder{keys: keysOf(cluster.DumpRevision), platforms: map[string]features{"": {}}, seen: map[string]bool{}}
	in := bufio.NewScanner(r)
	in.Buffer(nil, 1<<20)
	for n := 1; in.Scan(); n++ {
		w, err := words(in.Text())
		if err == nil && len(w) > 0 {
			err = d.line(w)
		}
		if err != nil {
			return d.s, fmt.Errorf("line %d: %w", n, err)
		}
	}
	if err := in.Err(); err != nil {
		return d.s, fmt.Errorf("read the cluster: %w", err)
	}
	if !d.started {
		return d.s, fmt.Errorf("not the text of a cluster: its first line must be %q", header)
	}
	return d.s, nil
}

type decoder struct {
	s         scheduler.Snapshot
	keys      keys
	started   bool
	platforms map[string]features
	seen      map[string]bool
}

func (d *decoder) line(w []string) error {
	if !d.started {
		if strings.Join(w, " ") != header {
			return fmt.Errorf("not the text of a cluster: want %q", header)
		}
		d.started = true
		return nil
	}
	if len(w) < 2 {
		return fmt.Errorf("%q alone says nothing", w[0])
	}
	if name := w[0] + " " + w[1]; d.seen[name] {
		return fmt.Errorf("%s is there twice", name)
	} else {
		d.seen[name] = true
	}
	switch w[0] {
	case "overcommit":
		v, err := strconv.ParseFloat(w[1], 64)
		if err != nil || !(v >= 1 && v <= 1000) {
			return fmt.Errorf("overcommit %q: want a number from 1 to 1000", w[1])
		}
		d.s.CPUOvercommit = v
		return nil
	case "defaults":
		return read(w[1:], d.keys.defaults, &d.s.Defaults)
	case "platform":
		var f features
		err := read(w[2:], d.keys.platform, &f)
		d.platforms[w[1]] = f
		return err
	case "node":
		n := node{Node: scheduler.Node{Name: w[1]}}
		if err := read(w[2:], d.keys.node, &n); err != nil {
			return err
		}
		f, ok := d.platforms[n.platform]
		if !ok {
			return fmt.Errorf("platform %q has no line before this one", n.platform)
		}
		n.Features = f
		d.s.Nodes = append(d.s.Nodes, n.Node)
		return nil
	case "container":
		c := container{ID: w[1]}
		err := read(w[2:], d.keys.container, &c)
		d.s.Containers = append(d.s.Containers, c)
		return err
	}
	return fmt.Errorf("%q is neither overcommit, defaults, platform, node nor container", w[0])
}
