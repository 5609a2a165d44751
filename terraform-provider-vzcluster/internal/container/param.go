package container

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/vzcluster/vzcluster/pkg/cli"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/kind"
	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

type spec = cluster.Spec

// param is an attribute that stands for fields of a container's spec.
type param struct {
	kind.Attribute
	fields []string
	get    func(*spec) any
	set    func(*spec, any) error
}

// define makes a param. Two values are the same if they give the same spec.
func define(name string, t kind.Type, field, doc string, get func(*spec) any, set func(*spec, any) error) param {
	same := func(want, have object.Object) bool {
		var w, h spec
		return set(&w, want[name]) == nil && set(&h, have[name]) == nil && object.Equal(get(&w), get(&h))
	}
	return param{kind.Attribute{Name: name, Type: t, Doc: doc, Same: same}, []string{field}, get, set}
}

func (p param) is(m kind.Mode) param { p.Mode = m; return p }
func (p param) or(value any) param   { p.Default = value; return p }
func (p param) fixed() param         { p.Fixed = true; return p }
func (p param) sensitive() param     { p.Sensitive = true; return p }

func (p param) of(nested ...kind.Attribute) param { p.Nested = nested; return p }

func (p param) sameIf(same func(want, have object.Object) bool) param { p.Same = same; return p }

// parsed is a string that stands for a value of another form.
func parsed[T any](name, field, doc string, at func(*spec) *T, parse func(string) (T, error), format func(T) string) param {
	return define(name, kind.String, field, doc, func(s *spec) any { return format(*at(s)) }, func(s *spec, v any) (err error) {
		*at(s), err = parse(object.As[string](v))
		return err
	})
}

func text[T ~string](name, field, doc string, at func(*spec) *T) param {
	return parsed(name, field, doc, at, func(v string) (T, error) { return T(v), nil }, func(v T) string { return string(v) })
}

// named is a text whose empty value has a name.
func named(name, field, empty, doc string, at func(*spec) *string) param {
	return parsed(name, field, doc, at, func(v string) (string, error) { return without(v, empty), nil }, func(v string) string { return cmp.Or(v, empty) })
}

func without(v, empty string) string {
	if v == empty {
		return ""
	}
	return v
}

func flag(name, field, doc string, at func(*spec) *bool) param {
	return define(name, kind.Bool, field, doc, func(s *spec) any { return *at(s) }, func(s *spec, v any) error {
		*at(s) = v == true
		return nil
	})
}

func number[T int | uint64](name, field, doc string, at func(*spec) *T) param {
	return define(name, kind.Number, field, doc, func(s *spec) any { return int64(*at(s)) }, func(s *spec, v any) error {
		*at(s) = T(object.As[int64](v))
		return nil
	})
}

// texts is a list or a set. parse may be nil.
func texts(name string, t kind.Type, field, doc string, at func(*spec) *[]string, parse func(string) (string, error)) param {
	get := func(s *spec) any {
		if t == kind.Set {
			return object.Set(*at(s))
		}
		return object.List(*at(s))
	}
	return define(name, t, field, doc, get, func(s *spec, v any) (err error) {
		*at(s), err = parseAll(v, parse)
		return err
	})
}

func parseAll(list any, parse func(string) (string, error)) (all []string, err error) {
	all = object.Strings(list)
	for i := 0; i < len(all) && err == nil && parse != nil; i++ {
		all[i], err = parse(all[i])
	}
	return all, err
}

const unlimited = "unlimited"

// amount is a resource that placement counts. Lifting its limit leaves the reserved amount as it is.
func amount(p param, liftField string, lifted func(*spec) *bool) param {
	get := func(s *spec) any {
		if *lifted(s) {
			return unlimited
		}
		return p.get(s)
	}
	limit := define(p.Name, p.Type, p.fields[0], p.Doc, get, func(s *spec, v any) error {
		if *lifted(s) = v == unlimited; v == unlimited {
			return nil
		}
		err := p.set(s, v)
		if err == nil && p.get(s) == p.get(&spec{}) { // the cluster would take it for the default
			return errors.New(`it is zero; give more, or "unlimited"`)
		}
		return err
	})
	limit.fields = append(limit.fields, liftField)
	return limit
}

func size(name, field, doc string, at func(*spec) *uint64) param {
	return parsed(name, field, doc, at, parseSize, formatSize)
}

// parseSize demands a unit, since plain numbers mean different things on the command line.
func parseSize(v string) (uint64, error) {
	n, err := cluster.ParseSize(v, 0)
	if err == nil && n == 0 && strings.Trim(v, "0123456789.") == "" && v != "0" {
		return 0, errors.New(`it has no unit; write a size such as "512M" or "1.5G"`)
	}
	return n, err
}

func formatSize(n uint64) string {
	if n == 0 {
		return "0"
	}
	return cluster.FormatSize(n)
}

func cpus(name, field, doc string, at func(*spec) *uint64) param {
	return parsed(name, field, doc, at, cli.ParseThousandths, cli.FormatThousandths)
}

// blank lets the empty string stand for the zero value.
func blank[T comparable](name, field, doc string, at func(*spec) *T, parse func(string) (T, error), format func(T) string) param {
	var zero T
	return parsed(name, field, doc, at, func(v string) (T, error) {
		if v == "" {
			return zero, nil
		}
		return parse(v)
	}, func(v T) string {
		if v == zero {
			return ""
		}
		return format(v)
	})
}

func duration(name, field, doc string, at func(*spec) *time.Duration) param {
	return blank(name, field, doc, at, time.ParseDuration, time.Duration.String)
}

// apply sets those parameters of s that are known in planned and differ from prior, and names their fields. prior may be nil.
func apply(s *spec, prior, planned object.Object) (fields []string, err error) {
	for _, p := range params {
		if v := planned[p.Name]; v != nil && object.Known(v) && planned.Differs(prior, p.Name) {
			if err := p.set(s, v); err != nil {
				return nil, kind.In(p.Name, err)
			}
			fields = append(fields, p.fields...)
		}
	}
	return fields, nil
}
