// Package object holds configurations, plans and states as plain Go values, so that tables can describe resources.
package object

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
)

// Object is an object or a map. Its values are string, bool, int64, []any, Object or [Unknown]. A null is absent, and a set is sorted.
type Object map[string]any

type unknown struct{}

// Unknown stands for a value that only the apply will tell.
var Unknown any = unknown{}

// Known tells whether no part of v is [Unknown].
func Known(v any) bool {
	switch v := v.(type) {
	case []any:
		return !slices.ContainsFunc(v, func(e any) bool { return !Known(e) })
	case Object:
		return Known(slices.Collect(maps.Values(v)))
	}
	return v != Unknown
}

// Equal compares two values as they are written.
func Equal(a, b any) bool { return reflect.DeepEqual(a, b) }

// Differs tells whether o and other differ in any of these attributes.
func (o Object) Differs(other Object, names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return !Equal(o[name], other[name]) })
}

// As returns v, or the zero value if it is null or unknown.
func As[T any](v any) T {
	t, _ := v.(T)
	return t
}

// Text returns a string attribute, as [As] does.
func (o Object) Text(name string) string { return As[string](o[name]) }

// Bool returns a bool attribute, as [As] does.
func (o Object) Bool(name string) bool { return As[bool](o[name]) }

// Int returns a number attribute, as [As] does.
func (o Object) Int(name string) int64 { return As[int64](o[name]) }

// Strings returns the elements of a list or set of strings.
func Strings(v any) (all []string) {
	for _, e := range As[[]any](v) {
		all = append(all, As[string](e))
	}
	return all
}

// Keys returns the keys in order.
func (o Object) Keys() []string { return slices.Sorted(maps.Keys(o)) }

// List makes a list of strings.
func List(elements []string) []any {
	list := []any{}
	for _, e := range elements {
		list = append(list, e)
	}
	return list
}

// Set makes a set of strings.
func Set(elements []string) []any { return sorted(List(elements)) }

func sorted(set []any) []any {
	slices.SortFunc(set, func(a, b any) int { return cmp.Compare(fmt.Sprint(a), fmt.Sprint(b)) })
	return set
}
