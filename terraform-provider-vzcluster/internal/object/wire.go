package object

import (
	"errors"
	"math/big"

	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// Decode reads a configuration, a plan or a state. The result is nil if there is none.
func Decode(v tftypes.Value) (Object, error) {
	o, err := decode(v)
	return As[Object](o), err
}

func decode(v tftypes.Value) (any, error) {
	switch {
	case !v.IsKnown():
		return Unknown, nil
	case v.IsNull():
		return nil, nil
	}
	switch t := v.Type(); {
	case t.Is(tftypes.String):
		return primitive[string](v)
	case t.Is(tftypes.Bool):
		return primitive[bool](v)
	case t.Is(tftypes.Number):
		var number big.Float
		err := v.As(&number)
		n, _ := number.Int64() // the framework has refused fractions
		return n, err
	case t.Is(tftypes.List{}):
		return decodeList(v)
	case t.Is(tftypes.Set{}):
		list, err := decodeList(v)
		return sorted(list), err
	}
	parts, err := primitive[map[string]tftypes.Value](v)
	o := Object{}
	for name, part := range parts {
		value, failed := decode(part)
		if err = errors.Join(err, failed); value != nil || v.Type().Is(tftypes.Map{}) {
			o[name] = value
		}
	}
	return o, err
}

func primitive[T any](v tftypes.Value) (t T, err error) {
	err = v.As(&t)
	return t, err
}

func decodeList(v tftypes.Value) ([]any, error) {
	parts, err := primitive[[]tftypes.Value](v)
	list := []any{}
	for _, part := range parts {
		value, failed := decode(part)
		list, err = append(list, value), errors.Join(err, failed)
	}
	return list, err
}

// Encode is the inverse of [Decode]. It panics if v is not of the type t.
func Encode(t tftypes.Type, v any) tftypes.Value {
	switch v := v.(type) {
	case unknown:
		return tftypes.NewValue(t, tftypes.UnknownValue)
	case []any:
		parts := []tftypes.Value{}
		for _, e := range v {
			parts = append(parts, Encode(elementType(t), e))
		}
		return tftypes.NewValue(t, parts)
	case Object:
		parts := map[string]tftypes.Value{}
		if o, ok := t.(tftypes.Object); ok {
			for name, part := range o.AttributeTypes {
				parts[name] = Encode(part, v[name])
			}
		} else {
			for key, e := range v {
				parts[key] = Encode(elementType(t), e)
			}
		}
		return tftypes.NewValue(t, parts)
	}
	return tftypes.NewValue(t, v)
}

func elementType(t tftypes.Type) tftypes.Type {
	switch t := t.(type) {
	case tftypes.List:
		return t.ElementType
	case tftypes.Set:
		return t.ElementType
	}
	return t.(tftypes.Map).ElementType
}
