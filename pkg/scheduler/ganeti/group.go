package ganeti

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// groupLabel is the node label that keeps instances in their groups.
const groupLabel = "group"

// group is a node group.
type group struct {
	name, uuid string
	label      string  // its number: a name may have any characters
	ratio      float64 // vcpus per core; 0: as the cluster's policy says
}

// readGroups reads the first section, and chooses the group of that name, or all.
func (r *reader) readGroups(lines []line, name string) error {
	for i, l := range lines {
		f := fields(strings.Split(l.text, "|"))
		r.groups = append(r.groups, &group{name: f[0], uuid: f.text(1), label: strconv.Itoa(i + 1)})
	}
	if r.chosen = r.groups; name == "" {
		return nil
	}
	g, err := r.namedGroup(name)
	r.chosen = []*group{g}
	return err
}

// findGroup returns a node's group. If there is only one, it need not be named.
func (r *reader) findGroup(uuid string) (*group, error) {
	if len(r.groups) == 1 {
		return r.groups[0], nil
	}
	return r.namedGroup(uuid)
}

func (r *reader) namedGroup(name string) (*group, error) {
	var names []string
	for _, g := range r.groups {
		if g.uuid == name || g.name == name {
			return g, nil
		}
		names = append(names, g.name)
	}
	return nil, fmt.Errorf("no node group %q; there are %s", name, strings.Join(names, ", "))
}

func (r *reader) policy(f fields) error {
	ratio, err := f.or(4, "vcpu ratio", defaultRatio)
	if f[0] == "" {
		r.ratio = ratio
	} else if g, unknown := r.namedGroup(f[0]); unknown == nil {
		g.ratio = ratio
	}
	return err
}

func (r *reader) lowestRatio() float64 {
	lowest := math.Inf(1)
	for _, g := range r.chosen {
		lowest = min(lowest, cmp.Or(g.ratio, r.ratio))
	}
	return lowest
}
