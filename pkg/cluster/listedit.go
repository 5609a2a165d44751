package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// ListEdit changes a list parameter relative to its current value, so that concurrent edits do not overwrite each other.
type ListEdit struct {
	Field  string
	Add    []string // values that are present already are skipped
	Remove []string // applied before Add; an address matches with any prefix length
	Clear  bool     // remove all
}

// ErrNotInList says that a value to be removed is not there.
var ErrNotInList = errors.New("not in the list")

// maxEdit bounds the values in one edit.
const maxEdit = 1024

// Edit returns s with e applied. The error is an [InvalidError], or wraps [ErrNotInList].
func (s Spec) Edit(e ListEdit) (Spec, error) {
	p, err := changeable(e.Field)
	if err != nil {
		return s, err
	}
	if len(e.Add)+len(e.Remove) > maxEdit {
		return s, &InvalidError{"parameter", e.Field, fmt.Sprintf("more than %d values in one edit", maxEdit), "give fewer"}
	}
	switch e.Field {
	case FieldInterfaces:
		s.Net.Interfaces, err = editInterfaces(s.Net.Interfaces, e)
		return s, err
	case FieldVolumes:
		s.Volumes, err = s.editVolumes(e)
		return s, err
	case FieldBinds:
		s.Binds, err = editBinds(s.Binds, e)
		return s, err
	case FieldEnv:
		s.Env, err = editEnv(s.Env, e)
		return s, err
	case FieldAddresses:
		e.Add, e.Remove = withPrefixLengths(e.Add), withPrefixLengths(e.Remove)
	case FieldDevices:
		e.Add, e.Remove = deviceNames(e.Add), deviceNames(e.Remove)
	}
	field, ok := p.Value(&s).Addr().Interface().(*[]string)
	if !ok || e.Field == FieldInit || e.Field == FieldEntrypoint || e.Field == FieldCommand {
		return s, &InvalidError{"parameter", e.Field, "not a set of values", "replace it as a whole"}
	}
	list := slices.Clone(*field)
	for _, gone := range e.Remove {
		n := len(list)
		list = slices.DeleteFunc(list, func(v string) bool { return v == gone || e.Field == FieldAddresses && strings.HasPrefix(v, gone+"/") })
		if len(list) == n {
			return s, fmt.Errorf("cannot remove %s from %s: %w", clip(gone), e.Field, ErrNotInList)
		}
	}
	if e.Clear {
		list = list[:0]
	}
	for _, v := range e.Add {
		has := func(old string) bool { return old == v || e.Field == FieldAddresses && strings.HasPrefix(old, v+"/") }
		if !slices.ContainsFunc(list, has) || e.Field == FieldAddresses && IsAuto(v) {
			list = append(list, v)
		}
	}
	*field = list
	return s, nil
}
