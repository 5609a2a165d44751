package diag

import (
	"cmp"
	"fmt"
	"reflect"

	"github.com/vzcluster/vzcluster/pkg/cluster"
)

// Message is a reason on its way into a record. The zero value says nothing.
type Message struct {
	Text       string
	Diagnostic cluster.Diagnostic
}

// Say formats a message. The first [cluster.Ref] among the arguments is its object, and a [cluster.Action] replaces the code's own.
func Say(code, format string, args ...any) Message {
	var object cluster.Ref
	var action cluster.Action
	for _, arg := range args {
		switch arg := arg.(type) {
		case cluster.Ref:
			object = cmp.Or(object, arg)
		case cluster.Action:
			action = arg
		}
	}
	d := cluster.Diagnose(code, cmp.Or(object, action.Object))
	d.Action = cmp.Or(action, d.Action)
	return Message{fmt.Sprintf(format, args...), d}
}

// Do is [cluster.Ref.Do] for a command without an object.
func Do(command string) cluster.Action { return cluster.Ref{}.Do(command) }

// About gives a text its code and object. An empty one stays the zero value.
func About(code string, object cluster.Ref, text string) Message {
	if text == "" || code == "" {
		return Message{Text: text}
	}
	return Message{text, cluster.Diagnose(code, object)}
}

// Read returns the message that a record holds. If that has no code, it gets the general one.
func Read(text string, d cluster.Diagnostic, general string) Message {
	m := About(general, cluster.Ref{}, text)
	if text != "" {
		m.Diagnostic = cmp.Or(d.OrLegacy(text), m.Diagnostic)
	}
	return m
}

// After returns m with words before its text.
func (m Message) After(words string) Message { return Message{words + m.Text, m.Diagnostic} }

// Parts returns the values of a record's two fields.
func (m Message) Parts() (string, cluster.Diagnostic) { return m.Text, m.Diagnostic }

// Gate removes all diagnostics from what record points to, unless the store format has them. The store calls it for each write; a
// controller does before it compares a record with the stored one.
func Gate(record any, format int) {
	if format < cluster.Format6 {
		strip(reflect.ValueOf(record))
	}
}

func strip(v reflect.Value) {
	switch {
	case !v.CanInterface() || v.IsZero():
	case v.Type() == reflect.TypeFor[cluster.Diagnostic](), v.Type() == reflect.TypeFor[[]cluster.Diagnostic]():
		v.SetZero()
	case v.Kind() == reflect.Pointer:
		strip(v.Elem())
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			strip(v.Field(i))
		}
	case v.Kind() == reflect.Slice:
		for i := range v.Len() {
			strip(v.Index(i))
		}
	}
}
