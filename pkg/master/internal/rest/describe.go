package rest

import (
	"cmp"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	unitKey = "x-unit"
	// missingKey marks a schema that the reference lacks, with the key that it needs there. A test refuses it.
	missingKey = "x-undescribed"
	// formatPrefix is the format of an IP address with a prefix length.
	formatPrefix = "ip-prefix"
)

// units has the values of x-unit, each with the sentence that ends the description.
var units = map[string]string{
	"bytes":        "In bytes.",
	"bytes/s":      "In bytes per second.",
	"bits/s":       "In bits per second.",
	"operations/s": "In operations per second.",
	"nanoseconds":  "In nanoseconds.",
	"seconds":      "In seconds.",
	"millicpu":     "In thousandths of a CPU.",
	"percent":      "In per cent.",
	"ratio":        "A ratio.",
	"weight":       "A weight, relative to those of others.",
	"score":        "A score without a unit.",
	"inherited":    "In the unit of the property that has this counter.",
	"count":        "", // the description says of what
	"rank":         "", // only the order matters
	"identifier":   "",
	"generation":   "", // a number that only rises
}

var unitOfType = map[reflect.Type]string{reflect.TypeFor[time.Duration](): "nanoseconds", reflect.TypeFor[cluster.Epoch](): "generation"}

// describeTypes completes the schemas that reg has made of Go types.
func (s *schemas) describeTypes(reg huma.Registry) {
	for name, schema := range reg.Map() {
		t := reg.TypeFromRef(schemaPrefix + name)
		if t == nil { // that of a message
			continue
		}
		s.describe(reg, schema, sectionOf(t), nil)
		for _, f := range reflect.VisibleFields(t) {
			member, options, _ := strings.Cut(f.Tag.Get("json"), ",")
			property := schema.Properties[member]
			if property == nil {
				continue
			}
			if slices.Contains(strings.Split(options, ","), "string") {
				*property = huma.Schema{Type: huma.TypeString}
			}
			declaring := t
			if len(f.Index) > 1 {
				declaring = t.FieldByIndex(f.Index[:len(f.Index)-1]).Type
			}
			s.describe(reg, property, s.reference.property(sectionOf(declaring), member), elementType(f.Type))
		}
	}
}

func sectionOf(t reflect.Type) string {
	name, _, _ := strings.Cut(t.String(), "[")
	return strings.TrimPrefix(name, "cluster.")
}

func elementType(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	return t
}

// elementOf is the schema of the single values in lists and maps, or else schema itself.
func elementOf(schema *huma.Schema) *huma.Schema {
	if values, ok := schema.AdditionalProperties.(*huma.Schema); ok {
		return elementOf(values)
	}
	if schema.Items != nil {
		return elementOf(schema.Items)
	}
	return schema
}

// describe gives schema what the reference has under key, and what follows from t, the Go type of its values. t may be nil.
func (s *schemas) describe(reg huma.Registry, schema *huma.Schema, key string, t reflect.Type) *huma.Schema {
	element := elementOf(schema)
	if t == reflect.TypeFor[netip.Prefix]() {
		element.Format = formatPrefix
	}
	e := s.reference.find(key)
	if e == nil {
		schema.Extensions = map[string]any{missingKey: key}
		return schema
	}
	schema.Description, element.Examples = e.text, e.examples
	if unit := cmp.Or(e.unit, unitOfType[t]); unit != "" {
		schema.Description = strings.TrimSpace(e.text + " " + units[unit])
		schema.Extensions = map[string]any{unitKey: unit}
	}
	values, request := sets[e.set], reg == s.in
	if values == nil {
		values = valuesOf(t)
	}
	for _, v := range values {
		element.Enum = append(element.Enum, v)
	}
	switch {
	case values == nil:
	case request && e.ignoreIn:
		element.Examples, element.Enum = element.Enum, nil
	case request && !e.noEmptyIn && schema.Items == nil, !request && e.emptyAnswer:
		element.Enum = append(element.Enum, "")
	}
	element.PrecomputeMessages()
	return schema
}

// parameter takes its description from that of schema.
func parameter(in, name string, schema *huma.Schema) *huma.Param {
	p := &huma.Param{In: in, Name: name, Required: in == "path", Description: schema.Description, Schema: schema}
	schema.Description = ""
	return p
}

// wildcardKey names a wildcard in the reference by the part of the path before it.
func wildcardKey(path, name string) string {
	parts := strings.Split(path, "/")
	i := slices.Index(parts, "{"+name+"}")
	return "path." + parts[i-1] + "/" + parts[i]
}
