package cluster

import "slices"

// RuleKind names placement rules that a maintenance job or a failover may relax.
type RuleKind string

// The kinds of rules.
const (
	RuleAntiAffinity RuleKind = "anti-affinity"
	RuleAffinity     RuleKind = "affinity"
	RuleConstraint   RuleKind = "constraint"
)

// RuleKinds returns all of them.
func RuleKinds() []RuleKind { return []RuleKind{RuleAntiAffinity, RuleAffinity, RuleConstraint} }

// Validate returns an [InvalidError] for an unknown kind.
func (k RuleKind) Validate() error {
	if !slices.Contains(RuleKinds(), k) {
		return &InvalidError{"relax", string(k), "not a rule that can be relaxed", "use anti-affinity, affinity or constraint"}
	}
	return nil
}

// Without returns the rules that are not of these kinds.
func (r Rules) Without(kinds []RuleKind) Rules {
	for _, k := range kinds {
		switch k {
		case RuleAntiAffinity:
			r.AntiAffinity = nil
		case RuleAffinity:
			r.Affinity = nil
		case RuleConstraint:
			r.Constraints = nil
		}
	}
	return r
}
