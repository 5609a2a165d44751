package cluster

import "strings"

// Diagnostic says as data what an error, a warning, a finding or a stored reason says in words. Programs decide by it, never by the words.
// Records have one since [Format6].
type Diagnostic struct {
	Code   string `json:"code"` // one of [Codes]
	Object Ref    `json:"object,omitzero"`
	Field  string `json:"field,omitempty"` // the input that is at fault, by its flag's name if it has one
	Value  string `json:"value,omitempty"` // of the field, or as the code's description says
	Action Action `json:"action,omitzero"`
}

// Ref names an object of the cluster.
type Ref struct {
	Kind string `json:"kind"`           // such as container, node or network
	Name string `json:"name,omitempty"` // of a container its CTID, if it has one
}

func (r Ref) String() string { return r.Name }

// ContainerRef names a container.
func ContainerRef(ctid string) Ref { return Ref{"container", ctid} }

// NodeRef names a node.
func NodeRef(name string) Ref { return Ref{"node", name} }

// NetworkRef names a network.
func NetworkRef(name string) Ref { return Ref{"network", name} }

// Action is a suggested next step. It never runs by itself.
type Action struct {
	Operation string `json:"operation"` // by the name of its command, such as "node recover"
	Object    Ref    `json:"object,omitzero"`
	Field     string `json:"field,omitempty"` // by its flag's name
	Value     string `json:"value,omitempty"` // in capitals if the operator chooses it
}

// Do returns the action "OPERATION" or "OPERATION --FIELD VALUE" for the object.
func (r Ref) Do(command string) Action {
	operation, option, _ := strings.Cut(command, " --")
	field, value, _ := strings.Cut(option, " ")
	return Action{operation, r, field, value}
}

// String is [Action.Command] as messages quote it.
func (a Action) String() string { return "'" + a.Command() + "'" }

// Command returns the arguments of vzctl-cluster that take the action.
func (a Action) Command() string {
	if a.Field != "" {
		a.Field = "--" + a.Field
	}
	return strings.Join(strings.Fields(a.Operation+" "+a.Object.Name+" "+a.Field+" "+a.Value), " ")
}

// Diagnose returns the diagnostic of a code, with the action that [Codes] suggests for such an object.
func Diagnose(code string, object Ref) Diagnostic {
	object.Name = clip(object.Name)
	d := Diagnostic{Code: code, Object: object}
	switch a := suggestions()[code]; a.Object.Kind {
	case "":
		d.Action = a
	case object.Kind:
		d.Action, d.Action.Object = a, object
	}
	return d
}

// At returns d with the input that is at fault.
func (d Diagnostic) At(field, value string) Diagnostic {
	d.Field, d.Value = clip(field), clip(value)
	return d
}

// Diagnose returns the error as data.
func (e *InvalidError) Diagnose() Diagnostic {
	return Diagnostic{Code: CodeInvalid}.At(e.What, e.Got)
}
