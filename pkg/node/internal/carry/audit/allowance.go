package audit

import (
	"path"
	"strings"
	"sync"
)

// allowance is a kind of difference that does not fail an audit.
type allowance struct {
	fields string                // patterns of [path.Match], separated by spaces
	only   func(difference) bool // nil: always, and the fields are not even read
	when   string                // only, in words
	reason string                // bold where a program can notice
}

// matching caches the allowances by field.
var matching sync.Map

func allowancesOf(field string) []allowance {
	if known, ok := matching.Load(field); ok {
		return known.([]allowance)
	}
	var found []allowance
	for _, a := range allowances {
		for pattern := range strings.FieldsSeq(a.fields) {
			if ok, _ := path.Match(pattern, field); ok {
				found = append(found, a)
				break
			}
		}
	}
	if !strings.Contains(field, ":") { // else it has a number of the guest's choice
		matching.Store(field, found)
	}
	return found
}

// ignored tells whether a field may always differ.
func ignored(field string) bool {
	for _, a := range allowancesOf(field) {
		if a.only == nil {
			return true
		}
	}
	return false
}

func allowed(d difference) bool {
	for _, a := range allowancesOf(d.field) {
		if a.only == nil || a.only(d) {
			return true
		}
	}
	return false
}
