package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// PoolLabel is the label of a node that says to which pool it belongs.
const PoolLabel = "pool"

// Rules say on which nodes a container may be. Placement, migration and rebalancing keep all of them but Spread and Prefer, which are preferences.
//
// A group is GROUP or GROUP@LABEL. It is named by the whole text, so web and web@rack are two groups. Its domains are the nodes, or with
// a label the failure domains that the label's values name; a node without that label is a domain of its own.
type Rules struct {
	// Pool: only nodes of this pool. Empty: only nodes without a pool. Pools are apart, as in Nomad.
	Pool string `json:"pool,omitempty"`
	// Constraints are KEY=VALUE or KEY!=VALUE over the labels of nodes, and all must hold. A node without the label is not equal to any value.
	Constraints []string `json:"constraints,omitempty"`
	// Affinity: all containers of a group are in one domain.
	Affinity []string `json:"affinity,omitempty"`
	// AntiAffinity: no two containers of a group are in one domain.
	AntiAffinity []string `json:"anti_affinity,omitempty"`
	// Spread: the containers of a group are as evenly over its domains as can be. Never a reason to refuse a node.
	Spread []string `json:"spread,omitempty"`
	// Prefer are conditions like Constraints, of which as many as possible are to hold. Since [Format6].
	Prefer []string `json:"prefer,omitempty"`
}

// IsZero tells whether there are no rules.
func (r Rules) IsZero() bool {
	return r.Pool == "" && len(r.Constraints)+len(r.Affinity)+len(r.AntiAffinity)+len(r.Spread)+len(r.Prefer) == 0
}

// Clone returns rules that share nothing with r.
func (r Rules) Clone() Rules {
	r.Constraints, r.Affinity = slices.Clone(r.Constraints), slices.Clone(r.Affinity)
	r.AntiAffinity, r.Spread, r.Prefer = slices.Clone(r.AntiAffinity), slices.Clone(r.Spread), slices.Clone(r.Prefer)
	return r
}

// Constraint is one condition on the labels of a node.
type Constraint struct {
	Key   string
	Value string
	Not   bool
}

// Holds tells whether a node with these labels fulfils it.
func (c Constraint) Holds(labels map[string]string) bool {
	v, ok := labels[c.Key]
	return (ok && v == c.Value) != c.Not
}

const (
	maxLabels = 32
	maxRules  = 16
	labelDo   = "use 1 to 63 of a-z, A-Z, 0-9, '.', '_', '/' and '-', with a letter or digit at both ends"
)

var labelRE = lazyRegexp(`^[a-zA-Z0-9]([a-zA-Z0-9._/-]{0,61}[a-zA-Z0-9])?$`)

// ParseConstraint reads KEY=VALUE or KEY!=VALUE.
func ParseConstraint(s string) (Constraint, error) {
	key, value, ok := strings.Cut(s, "=")
	c := Constraint{Key: strings.TrimSuffix(key, "!"), Value: value, Not: strings.HasSuffix(key, "!")}
	if !ok || !labelRE().MatchString(c.Key) || !labelRE().MatchString(c.Value) {
		return c, &InvalidError{"constraint", s, "not a condition on a node's label", "for example disk=ssd or rack!=r1"}
	}
	return c, nil
}

// SplitGroup takes a group apart: GROUP@LABEL. Without a label the domains are the nodes.
func SplitGroup(group string) (name, label string) {
	name, label, _ = strings.Cut(group, "@")
	return name, label
}

// ValidateLabel checks one label of a node.
func ValidateLabel(key, value string) error {
	if !labelRE().MatchString(key) {
		return &InvalidError{"label", key, "not the name of a label", labelDo}
	}
	if !labelRE().MatchString(value) {
		return &InvalidError{"label " + key, value, "not a value of a label", labelDo}
	}
	return nil
}

// ParseLabels reads changes of a node's labels: KEY=VALUE sets one, KEY- takes one away. No key may come twice.
func ParseLabels(args []string) (set map[string]string, del []string, err error) {
	set = map[string]string{}
	for _, a := range args {
		key, value, isSet := strings.Cut(a, "=")
		if !isSet {
			if key = strings.TrimSuffix(a, "-"); key == a {
				return nil, nil, &InvalidError{"label", a, "neither KEY=VALUE nor KEY-", "for example rack=r1, or rack- to remove it"}
			}
			value = "x"
		}
		if err := ValidateLabel(key, value); err != nil {
			return nil, nil, err
		}
		if _, twice := set[key]; twice || slices.Contains(del, key) {
			return nil, nil, &InvalidError{"label", key, "given twice", "give each label once"}
		}
		if isSet {
			set[key] = value
		} else {
			del = append(del, key)
		}
	}
	return set, del, nil
}

// Relabel returns labels after the changes, and an [InvalidError] if they are too many.
func Relabel(labels, set map[string]string, del []string) (map[string]string, error) {
	out := maps.Clone(labels)
	for _, k := range del {
		delete(out, k)
	}
	if out == nil {
		out = map[string]string{}
	}
	maps.Copy(out, set)
	if len(out) > maxLabels {
		return nil, &InvalidError{"labels", fmt.Sprint(len(out)), fmt.Sprintf("more than %d on one node", maxLabels), "remove some"}
	}
	if len(out) == 0 {
		return nil, nil
	}
	return out, nil
}

func (r Rules) validate() error {
	if r.Pool != "" && !labelRE().MatchString(r.Pool) {
		return &InvalidError{"pool", r.Pool, "not the name of a pool", labelDo}
	}
	for _, l := range []struct {
		what  string
		rules []string
		check func(string) error
	}{
		{"constraint", r.Constraints, func(s string) error { _, err := ParseConstraint(s); return err }},
		{"prefer", r.Prefer, validatePreference},
		{"affinity", r.Affinity, validateGroup("affinity")},
		{"anti-affinity", r.AntiAffinity, validateGroup("anti-affinity")},
		{"spread", r.Spread, validateGroup("spread")},
	} {
		if len(l.rules) > maxRules {
			return &InvalidError{l.what, fmt.Sprint(len(l.rules)), fmt.Sprintf("more than %d", maxRules), "give fewer"}
		}
		for i, s := range l.rules {
			if err := l.check(s); err != nil {
				return err
			}
			if slices.Contains(l.rules[:i], s) {
				return &InvalidError{l.what, s, "given twice", "give each once"}
			}
		}
	}
	for _, g := range r.Affinity {
		if slices.Contains(r.AntiAffinity, g) {
			return &InvalidError{"anti-affinity", g, "the same group also has an affinity rule", "use --affinity or --anti-affinity"}
		}
	}
	return nil
}

func validatePreference(s string) error {
	if _, err := ParseConstraint(s); err != nil {
		return &InvalidError{"prefer", s, "not a condition on a node's label", "for example disk=ssd or rack!=r1"}
	}
	return nil
}

func validateGroup(what string) func(string) error {
	return func(s string) error {
		name, label := SplitGroup(s)
		if !labelRE().MatchString(name) || (label == "" && strings.Contains(s, "@")) || (label != "" && !labelRE().MatchString(label)) {
			return &InvalidError{what, s, "not a group", "for example web, or web@rack for the failure domains that the nodes' label rack names"}
		}
		return nil
	}
}
