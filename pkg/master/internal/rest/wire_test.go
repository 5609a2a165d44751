package rest

import (
	"encoding/json"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/danielgtaylor/huma/v2"
)

// fill gives every field below v a value.
func fill(v reflect.Value) {
	for _, special := range []any{time.Unix(1, 0), netip.MustParseAddr("10.0.0.1"), netip.MustParsePrefix("10.0.0.0/8"), netip.MustParseAddrPort("10.0.0.1:1")} {
		if v.Type() == reflect.TypeOf(special) {
			v.Set(reflect.ValueOf(special))
			return
		}
	}
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if v.Field(i).CanSet() {
				fill(v.Field(i))
			}
		}
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		fill(v.Index(0))
	case reflect.Map:
		element := reflect.New(v.Type().Elem()).Elem()
		fill(element)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.Zero(v.Type().Key()), element)
	case reflect.String:
		v.SetString("x")
	case reflect.Bool:
		v.SetBool(true)
	default:
		v.Set(reflect.ValueOf(1).Convert(v.Type()))
	}
}

// TestRecordsFitTheirSchemas covers the records that masters without nodes never answer with.
func TestRecordsFitTheirSchemas(t *testing.T) {
	s, declared := newSchemas(), map[reflect.Type]*huma.Schema{}
	for _, typ := range embedded {
		declared[typ] = s.out.Schema(typ, true, "")
	}
	reg := s.components()
	for _, schema := range reg.Map() {
		schema.AdditionalProperties = false
		for _, property := range schema.Properties {
			elementOf(property).Enum = nil
		}
	}
	for typ, schema := range declared {
		record := reflect.New(typ)
		fill(record.Elem())
		var wire any
		b, err := json.Marshal(record.Interface())
		if err != nil || json.Unmarshal(b, &wire) != nil {
			t.Fatal(typ, err)
		}
		var result huma.ValidateResult
		huma.Validate(reg, schema, huma.NewPathBuffer(nil, 0), huma.ModeReadFromServer, wire, &result)
		for _, err := range result.Errors {
			t.Errorf("%v: %.300v", typ, err)
		}
	}
}
