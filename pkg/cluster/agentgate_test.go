package cluster

import (
	"slices"
	"testing"
)

func TestEachParameterNeedsAnAgentOfItsOwnFormat(t *testing.T) {
	defer func(was []Param) { params = was }(params)
	params = slices.Clone(params)
	params[slices.IndexFunc(params, func(p Param) bool { return p.Field == FieldIOLimit })].Format = Format5
	spec := Spec{IOPrio: new(0), IOLimit: 1 << 20, NoRebalance: true}
	for format, want := range map[int]string{0: "its agent is too old for --ioprio", Format4: "its agent is too old for --iolimit", Format5: ""} {
		if got := spec.UnsupportedBy(Features{Format: format}); got != want {
			t.Errorf("agent of format %d: %q, want %q", format, got, want)
		}
	}
	if got := (Spec{NoRebalance: true}).UnsupportedBy(Features{}); got != "" {
		t.Errorf("a parameter that only the masters read: %q", got)
	}
}
