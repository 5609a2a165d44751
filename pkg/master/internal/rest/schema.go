package rest

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vzcluster/vzcluster/internal/batch"
)

const schemaPrefix = "#/components/schemas/"

// schemas derives JSON schemas from messages and from the Go types that they embed.
type schemas struct {
	// A type has a schema for each direction: an answer has all its fields and may gain more, a request has any of them and no others.
	in, out   huma.Registry
	reference reference
	owners    map[string]any // by a schema's name: the type or message that has it
	err       error
}

func newSchemas() *schemas {
	s := &schemas{owners: map[string]any{}}
	s.in, s.out = s.registry("Input"), s.registry("")
	s.reference, s.err = readReference()
	return s
}

func (s *schemas) registry(suffix string) huma.Registry {
	return huma.NewMapRegistry(schemaPrefix, func(t reflect.Type, hint string) string {
		name := huma.DefaultSchemaNamer(t, hint) + suffix
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		if t.Kind() != reflect.Struct {
			return name
		}
		return s.claim(name, t)
	})
}

// claim reserves a schema's name. A second owner is an error, and gets another name so that building can go on.
func (s *schemas) claim(name string, owner any) string {
	if first, taken := s.owners[name]; taken && first != owner {
		s.err = errors.Join(s.err, fmt.Errorf("%v and %v would both be the schema %s: rename the newer one", first, owner, name))
		return fmt.Sprint(name, owner)
	}
	s.owners[name] = owner
	return name
}

// components returns the named schemas of both directions.
func (s *schemas) components() huma.Registry {
	s.describeTypes(s.in)
	s.describeTypes(s.out)
	for _, schema := range s.out.Map() {
		schema.AdditionalProperties = nil
	}
	for _, schema := range s.in.Map() {
		schema.Required = nil
		schema.PrecomputeMessages()
	}
	maps.Copy(s.out.Map(), s.in.Map())
	return s.out
}

// embeddedType is the type of what a bytes field holds; nil for other fields.
func embeddedType(f protoreflect.FieldDescriptor) reflect.Type {
	return embedded[string(f.Parent().Name())+"."+string(f.Name())]
}

// inlined tells whether the members of the object in f stand for f itself.
func inlined(f protoreflect.FieldDescriptor) bool {
	t := embeddedType(f)
	return f.Name() == "json" && t != nil && t.Kind() == reflect.Struct
}

// memberName is the name of f in JSON.
func memberName(f protoreflect.FieldDescriptor) string {
	if inlined(f) {
		return "spec" // in a request
	}
	if f.Name() == "json" {
		return "items"
	}
	return strings.TrimSuffix(string(f.Name()), "_json")
}

func fieldsOf(m protoreflect.MessageDescriptor) (all []protoreflect.FieldDescriptor) {
	for i := range m.Fields().Len() {
		all = append(all, m.Fields().Get(i))
	}
	return all
}

// request is the schema of an object with these fields.
func (s *schemas) request(fields []protoreflect.FieldDescriptor) *huma.Schema {
	out := &huma.Schema{Type: huma.TypeObject, Properties: map[string]*huma.Schema{}, AdditionalProperties: false}
	for _, f := range fields {
		out.Properties[memberName(f)] = s.property(s.in, f)
	}
	out.PrecomputeMessages()
	return out
}

// answer is the schema of what [render] makes of a message.
func (s *schemas) answer(m protoreflect.MessageDescriptor) *huma.Schema {
	fields := fieldsOf(m)
	if len(fields) == 1 && inlined(fields[0]) {
		return s.field(s.out, fields[0])
	}
	out := &huma.Schema{Type: huma.TypeObject, Properties: map[string]*huma.Schema{}}
	add := func(name string, schema *huma.Schema, required bool) {
		if out.Properties[name] != nil {
			s.err = errors.Join(s.err, fmt.Errorf("%s has two members called %s", m.Name(), name))
		}
		if out.Properties[name] = schema; required {
			out.Required = append(out.Required, name)
		}
	}
	for _, f := range fields {
		if !inlined(f) {
			add(memberName(f), s.property(s.out, f), !optional(f))
			continue
		}
		inner := s.out.Schema(embeddedType(f), false, "")
		for name, schema := range inner.Properties {
			add(name, schema, slices.Contains(inner.Required, name))
		}
	}
	slices.Sort(out.Required)
	if !strings.HasSuffix(string(m.Name()), "Response") {
		return out // its name may be that of a Go type
	}
	name := s.claim(string(m.Name()), m.FullName())
	s.out.Map()[name] = s.describe(s.out, out, "proto."+name, nil)
	return &huma.Schema{Ref: schemaPrefix + name}
}

// optional tells whether an answer leaves f out when it is not set.
func optional(f protoreflect.FieldDescriptor) bool {
	return f.HasPresence() || f.Kind() == protoreflect.BytesKind && embeddedType(f) != text
}

// property is the schema of f with its description.
func (s *schemas) property(reg huma.Registry, f protoreflect.FieldDescriptor) *huma.Schema {
	return s.describe(reg, s.field(reg, f), s.reference.property("proto."+string(f.Parent().Name()), memberName(f)), nil)
}

func (s *schemas) field(reg huma.Registry, f protoreflect.FieldDescriptor) *huma.Schema {
	switch {
	case f.IsMap():
		values := s.value(reg, f.MapValue())
		values.PrecomputeMessages()
		return &huma.Schema{Type: huma.TypeObject, AdditionalProperties: values}
	case f.IsList():
		return &huma.Schema{Type: huma.TypeArray, Items: s.value(reg, f)}
	}
	return s.value(reg, f)
}

var scalars = map[protoreflect.Kind]reflect.Type{
	protoreflect.BoolKind: reflect.TypeFor[bool](), protoreflect.StringKind: text, protoreflect.DoubleKind: reflect.TypeFor[float64](),
	protoreflect.Int32Kind: reflect.TypeFor[int32](), protoreflect.Int64Kind: reflect.TypeFor[int64](),
	protoreflect.Uint32Kind: reflect.TypeFor[uint32](), protoreflect.Uint64Kind: reflect.TypeFor[uint64](),
}

// value is the schema of one value of f.
func (s *schemas) value(reg huma.Registry, f protoreflect.FieldDescriptor) *huma.Schema {
	t := scalars[f.Kind()]
	switch {
	case f.Message() != nil && reg == s.in:
		fields := fieldsOf(f.Message())
		if f.Message().Fields().ByName("op_key") != nil { // a request within a request
			fields = slices.DeleteFunc(fields, func(f protoreflect.FieldDescriptor) bool { return slices.Contains(batch.OwnFields, f.Name()) })
		}
		return s.request(fields)
	case f.Message() != nil:
		return s.answer(f.Message())
	case f.Kind() == protoreflect.BytesKind:
		t = embeddedType(f)
	}
	if t == nil {
		s.err = errors.Join(s.err, fmt.Errorf("%s has no JSON type: add it to `embedded` in routes.go", f.FullName()))
		return &huma.Schema{}
	}
	return reg.Schema(t, true, "")
}
