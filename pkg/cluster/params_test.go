package cluster

import (
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// full is a spec in which every field has a value.
func full() (s Spec) {
	for _, p := range params {
		switch v := p.Value(&s); v.Kind() {
		case reflect.Bool:
			v.SetBool(true)
		case reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		case reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
		default:
			v.Set(reflect.ValueOf('a').Convert(v.Type()))
		}
	}
	return s
}

func TestTakeAll(t *testing.T) {
	got, err := Spec{}.Take(full(), FieldNames())
	if err != nil {
		t.Fatal(err)
	}
	want := full()
	want.Template, want.Storage, want.Privileged, want.Net.MAC, want.Application = "", "", false, "", false
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
}

// TestTakeOne: each name is the path of the field in the spec's JSON, and takes that field and nothing else.
func TestTakeOne(t *testing.T) {
	for _, f := range FieldNames() {
		got, err := Spec{}.Take(full(), []string{f})
		if err != nil {
			t.Fatal(err)
		}
		for _, other := range FieldNames() {
			have, empty := at(t, got, other), at(t, Spec{}, other)
			if changed := !reflect.DeepEqual(have, empty); changed != (other == f) {
				t.Errorf("Take(%s): %s changed is %v", f, other, changed)
			}
		}
	}
}

// at looks a path up in the spec's JSON.
func at(t *testing.T, s Spec, path string) any {
	t.Helper()
	b, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	var v any
	if err := json.Unmarshal(b, &v); err != nil {
		t.Fatal(err)
	}
	for _, p := range strings.Split(path, ".") {
		m, _ := v.(map[string]any) // left out when it is empty
		v = m[p]
	}
	return v
}

func TestTakeRefuses(t *testing.T) {
	for _, f := range [][]string{nil, {"template"}, {"privileged"}, {"net.mac"}, {"nonsense"}} {
		s, err := full().Take(Spec{}, f)
		var invalid *InvalidError
		if !errors.As(err, &invalid) {
			t.Errorf("Take(%v): %v", f, err)
		}
		if !reflect.DeepEqual(s, full()) {
			t.Errorf("Take(%v) changed the spec", f)
		}
	}
}

// A field without a row would be stored without validation or format gate.
func TestEveryFieldIsAParameter(t *testing.T) {
	var spec Spec
	var walk func(prefix string, v reflect.Value)
	walk = func(prefix string, v reflect.Value) {
		for i := range v.NumField() {
			name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
			switch field := v.Field(i); {
			case slices.ContainsFunc(params, func(p Param) bool {
				return p.Field == prefix+name && p.Value(&spec).Addr().Interface() == field.Addr().Interface()
			}):
			case field.Kind() == reflect.Struct:
				walk(prefix+name+".", field)
			default:
				t.Errorf("%s%s has no row in params", prefix, name)
			}
		}
	}
	walk("", reflect.ValueOf(&spec).Elem())
}

func TestRowsAreComplete(t *testing.T) {
	for _, p := range params {
		if p.Flag == "" || p.Format == 0 || !strings.HasSuffix(p.Doc, ".") {
			t.Errorf("%s needs a Flag, a Format and a sentence in Doc", p.Field)
		}
		if number := p.Kind == ParamNumber; number != (p.Unit != "") || number != (p.Max > p.Min) || number && p.Example == "" {
			t.Errorf("%s: numbers, and only they, need a Unit and a Max; they need an Example too", p.Field)
		}
	}
}
