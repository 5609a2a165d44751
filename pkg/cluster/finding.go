package cluster

import (
	"cmp"
	"strings"
)

// Severity is how much a finding matters.
type Severity string

// The severities.
const (
	Problem Severity = "problem" // something does not work, or will stop to
	Note    Severity = "note"    // as intended, and good to know
)

// Finding is something that is wrong in the cluster.
type Finding struct {
	Code     string   `json:"code"` // of the kind of finding, for scripts: it never changes
	Severity Severity `json:"severity"`
	Object   string   `json:"object"` // what it is about: "node n1", "container 101", "master m2", "cluster"
	Text     string   `json:"text"`   // what is wrong
	Do       string   `json:"do"`     // what can safely be done about it
	// Passing: it can be a moment between two steps of something that works. It counts if it is still there when asked again.
	Passing bool `json:"passing,omitempty"`
}

// Compare puts problems first, and then orders by code and object.
func (f Finding) Compare(o Finding) int {
	return cmp.Or(-strings.Compare(string(f.Severity), string(o.Severity)), strings.Compare(f.Code, o.Code), strings.Compare(f.Object, o.Object))
}
