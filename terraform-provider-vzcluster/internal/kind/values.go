package kind

import (
	"errors"
	"maps"
	"slices"

	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

func (k Kind) withDefaults(config object.Object) object.Object {
	want := maps.Clone(config)
	for _, a := range k.Attributes {
		if want[a.Name] == nil && a.Mode == Optional && !a.WriteOnly {
			want[a.Name] = a.DefaultValue()
		}
	}
	return want
}

// Check validates a configuration as far as it is known.
func (k Kind) Check(config object.Object) error {
	want := k.withDefaults(config)
	for _, name := range want.Keys() {
		value := want[name]
		if n, ok := value.(int64); ok && n < 0 {
			return In(name, errors.New("it is negative"))
		}
		elements := slices.AppendSeq(slices.Clone(object.As[[]any](value)), maps.Values(object.As[object.Object](value)))
		if slices.Contains(elements, nil) {
			return In(name, errors.New("one of its elements is null"))
		}
		if !object.Known(value) {
			want[name] = object.Unknown
		}
	}
	return k.Validate(want)
}

// Propose returns the plan for a configuration, and the attributes whose change replaces the resource. prior is nil for a creation.
func (k Kind) Propose(config, prior object.Object) (planned object.Object, replace []string) {
	want := k.withDefaults(config)
	planned = object.Object{}
	for _, a := range k.Attributes {
		switch {
		case a.WriteOnly:
		case want[a.Name] == nil && prior == nil:
			planned[a.Name] = object.Unknown
		case want[a.Name] == nil, a.same(want, prior):
			planned[a.Name] = prior[a.Name]
		default:
			added := prior[a.Name] == nil && a.Mode == Optional && config[a.Name] == nil // since an earlier provider wrote the state
			if planned[a.Name] = want[a.Name]; a.Fixed && prior != nil && !added && !prior.Bool(a.Unless) {
				replace = append(replace, a.Name)
			}
		}
	}
	return planned, replace
}

// Refresh returns what the cluster has, in the words of prior where those are still true.
func (k Kind) Refresh(prior, actual object.Object) object.Object {
	state := maps.Clone(actual)
	for _, a := range k.Attributes {
		if a.same(prior, actual) {
			state[a.Name] = prior[a.Name]
		}
	}
	return state
}

// completed fills in what a plan has left open. The rest must be stored as planned, even if a migration has come in between.
func completed(planned, actual object.Object) object.Object {
	state := maps.Clone(planned)
	for name, value := range planned {
		if !object.Known(value) {
			state[name] = actual[name]
		}
	}
	return state
}

// withWriteOnly returns o with the write-only attributes of config, which may be nil.
func (k Kind) withWriteOnly(o, config object.Object) object.Object {
	o = maps.Clone(o)
	for _, a := range k.Attributes {
		if a.WriteOnly {
			o[a.Name] = config[a.Name]
		}
	}
	return o
}
