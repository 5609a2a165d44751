// Package ganeti reads the text format of Ganeti's htools, so that a plan can be compared with hbal's on the same file.
//
// A file has sections that an empty line ends: groups, nodes, instances, cluster tags, policies; columns are separated by '|'. Only
// instances on shared storage can move. A mirrored one (drbd) has a second node that this scheduler knows nothing of, and stays in place.
package ganeti

import (
	"bufio"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/pkg/scheduler"
)

const (
	mib = 1 << 20
	// defaultRatio is how many vcpus a core may carry if no policy says so.
	defaultRatio = 4.0
	tagPrefix    = "htools:iextags:"
)

// Read returns the cluster of an htools text file. util, if not nil, holds a line "instance cpu memory disk network" for each instance
// with a measured load; without it nobody has any.
func Read(data, util io.Reader) (scheduler.Snapshot, error) {
	s, _, err := ReadGroup(data, util, "")
	return s, err
}

// ReadGroup is [Read] for one node group, by name or UUID. With an empty name it reads all, and instances keep to their groups.
// The warnings say where a plan differs from hbal's.
func ReadGroup(data, util io.Reader, name string) (s scheduler.Snapshot, warnings []string, err error) {
	r := reader{loads: map[string]scheduler.Load{}, nodes: map[string]int{}, groupOf: map[string]*group{}, ratio: defaultRatio}
	if util != nil {
		if err := r.util(util); err != nil {
			return r.s, nil, fmt.Errorf("utilisation: %w", err)
		}
	}
	sections, err := split(data)
	if err != nil {
		return r.s, nil, err
	}
	if len(sections) < 3 || len(sections[0]) == 0 {
		return r.s, nil, fmt.Errorf("%d sections, want at least groups, nodes and instances, with an empty line after each", len(sections))
	}
	for len(sections) < 5 {
		sections = append(sections, nil)
	}
	if err := r.readGroups(sections[0], name); err != nil {
		return r.s, nil, err
	}
	for _, part := range []struct {
		lines []line
		read  func(fields) error
	}{
		{sections[3], r.tag},
		{sections[4], r.policy},
		{sections[1], r.node},
		{sections[2], r.instance},
	} {
		for _, l := range part.lines {
			if err := part.read(strings.Split(l.text, "|")); err != nil {
				return r.s, nil, fmt.Errorf("line %d: %w", l.number, err)
			}
		}
	}
	r.s.CPUOvercommit = r.lowestRatio()
	r.missing()
	if len(r.chosen) > 1 {
		warnings = append(warnings, fmt.Sprintf("%d node groups are scored together, with the lowest vcpu ratio, and instances keep to theirs; hbal scores one at a time", len(r.chosen)))
	}
	if r.mirrored > 0 {
		warnings = append(warnings, fmt.Sprintf("%d DRBD instances are kept in place, and their secondary nodes reserve nothing for them", r.mirrored))
	}
	return r.s, warnings, nil
}

type line struct {
	number int
	text   string
}

func split(data io.Reader) ([][]line, error) {
	sections := [][]line{nil}
	in := bufio.NewScanner(data)
	in.Buffer(nil, 1<<20)
	n := 0
	for in.Scan() {
		n++
		if text := strings.TrimSpace(strings.TrimPrefix(in.Text(), "\ufeff")); text != "" {
			last := len(sections) - 1
			sections[last] = append(sections[last], line{n, text})
			continue
		}
		sections = append(sections, nil)
	}
	return sections, in.Err()
}

// fields are the columns of a line. A column that isn't there is empty.
type fields []string

func (f fields) text(i int) string {
	if i < len(f) {
		return f[i]
	}
	return ""
}

// number reads column i, which must be a finite number from 0 on.
func (f fields) number(i int, what string) (float64, error) {
	v, err := strconv.ParseFloat(f.text(i), 64)
	if err != nil || !(v >= 0) || v > math.MaxInt32*mib {
		return 0, fmt.Errorf("column %d, %s: %q is not a number of 0 or more", i+1, what, f.text(i))
	}
	return v, nil
}

// or is number for a column that may be missing.
func (f fields) or(i int, what string, missing float64) (float64, error) {
	if f.text(i) == "" {
		return missing, nil
	}
	return f.number(i, what)
}

type reader struct {
	s      scheduler.Snapshot
	nodes  map[string]int
	free   []float64 // as the node reports it, MiB
	used   []float64 // by instances, MiB
	loads  map[string]scheduler.Load
	prefix []string

	groups, chosen []*group
	groupOf        map[string]*group // by node
	ratio          float64           // of the cluster's policy
	mirrored       int
}

func (r *reader) util(in io.Reader) error {
	lines := bufio.NewScanner(in)
	for n := 1; lines.Scan(); n++ {
		f := fields(strings.Fields(lines.Text()))
		if len(f) == 0 {
			continue
		}
		var v [4]float64
		for i := range v {
			var err error
			if v[i], err = f.number(i+1, "load"); err != nil {
				return fmt.Errorf("line %d: %w", n, err)
			}
		}
		r.loads[f[0]] = scheduler.Load{CPU: v[0], Memory: v[1], Disk: v[2], Net: v[3]}
	}
	return lines.Err()
}

// tag notes which instance tags are exclusion tags.
func (r *reader) tag(f fields) error {
	if p, ok := strings.CutPrefix(f.text(0), tagPrefix); ok {
		r.prefix = append(r.prefix, p)
	}
	return nil
}

func (r *reader) node(f fields) error {
	if r.groupOf[f[0]] != nil {
		return fmt.Errorf("node %s is there twice", f[0])
	}
	g, err := r.findGroup(f.text(8))
	if err != nil {
		return fmt.Errorf("node %s: %w", f[0], err)
	}
	if r.groupOf[f[0]] = g; !slices.Contains(r.chosen, g) {
		return nil
	}
	if slices.Contains(f[1:min(len(f), 7)], "?") { // an offline node, whose figures are unknown
		f = fields{0: f[0], 7: "Y", 13: "0"}
	}
	var v [7]float64
	for k, c := range []struct {
		column  int
		what    string
		missing float64
	}{{1, "total memory", 0}, {2, "node memory", 0}, {3, "free memory", 0}, {6, "cores", 0}, {13, "node vcpus", 1}, {4, "total disk", 0}, {5, "free disk", 0}} {
		if v[k], err = f.or(c.column, c.what, c.missing); err != nil {
			return err
		}
	}
	speed, err := f.or(14, "CPU speed", 1)
	if err != nil {
		return err
	}
	n := scheduler.Node{Name: f[0], State: cluster.NodeOnline, Draining: f.text(7) == "Y", Speed: speed,
		Capacity: cluster.Resources{CPUMilli: uint64(v[3] * 1000), MemoryBytes: uint64(v[0]) * mib, DiskBytes: uint64(v[5]) * mib},
		System:   cluster.Resources{CPUMilli: uint64(v[4] * 1000), MemoryBytes: uint64(v[1]) * mib, DiskBytes: uint64(max(0, v[5]-v[6])) * mib},
		Reserve:  cluster.Resources{MemoryBytes: 1}, // htools leaves no node without any free memory
		Full:     scheduler.Load{CPU: 1, Memory: 1, Disk: 1, Net: 1}}
	if len(r.chosen) > 1 {
		n.Labels = map[string]string{groupLabel: g.label}
	}
	r.nodes[n.Name] = len(r.s.Nodes)
	r.s.Nodes = append(r.s.Nodes, n)
	r.free, r.used = append(r.free, v[2]), append(r.used, 0)
	return nil
}

func (r *reader) instance(f fields) error {
	memory, err := f.number(1, "memory")
	if err != nil {
		return err
	}
	vcpus, err := f.number(3, "vcpus")
	if err != nil {
		return err
	}
	primary, secondary := f.text(6), f.text(7)
	switch {
	case r.groupOf[primary] == nil:
		return fmt.Errorf("instance %s is on node %q, which is not listed", f[0], primary)
	case secondary != "" && (r.groupOf[secondary] == nil || secondary == primary):
		return fmt.Errorf("instance %s has the secondary node %q, which is its primary one or is not listed", f[0], secondary)
	}
	node, chosen := r.nodes[primary]
	if !chosen {
		return nil
	}
	c := scheduler.Container{ID: f[0], Node: primary, Load: r.loads[f[0]]}
	// htools counts no vcpus of an offline or forthcoming instance, and no memory of one that is down either.
	if state := f.text(4); state != "ADMIN_offline" && f.text(12) != "Y" {
		c.Need.CPUMilli = uint64(vcpus * 1000)
		if !strings.HasSuffix(state, "_down") {
			c.Need.MemoryBytes = uint64(memory) * mib
			r.used[node] += memory
		}
	}
	switch {
	case secondary != "":
		c.Fixed = "is mirrored with DRBD"
		r.mirrored++
	case !slices.Contains([]string{"blockdev", "sharedfile", "gluster", "rbd", "ext"}, f.text(8)):
		c.Fixed = "has its disk on its node"
	case f.text(5) != "Y":
		c.Fixed = "is not to be balanced"
	}
	if len(r.chosen) > 1 {
		c.Rules.Constraints = []string{groupLabel + "=" + r.groupOf[primary].label}
	}
	for t := range strings.SplitSeq(f.text(9), ",") {
		for _, p := range r.prefix {
			if t != "" && strings.HasPrefix(t, p) {
				// '@' would name failure domains.
				c.Rules.AntiAffinity = append(c.Rules.AntiAffinity, strings.ReplaceAll(t, "@", "/"))
				break
			}
		}
	}
	r.s.Containers = append(r.s.Containers, c)
	return nil
}

// missing charges to each node the memory that is neither free nor anybody's.
func (r *reader) missing() {
	for i := range r.s.Nodes {
		n := &r.s.Nodes[i]
		lost := float64(n.Capacity.MemoryBytes/mib) - float64(n.System.MemoryBytes/mib) - r.used[i] - r.free[i]
		n.System.MemoryBytes += uint64(max(0, lost)) * mib
	}
}
