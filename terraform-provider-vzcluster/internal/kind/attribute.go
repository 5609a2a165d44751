package kind

import (
	"encoding/json"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/vzcluster/vzcluster/terraform-provider-vzcluster/internal/object"
)

// Type is the type of an attribute, as the reference names it.
type Type string

// The types. Lists and sets hold strings.
const (
	String     Type = "string"
	Bool       Type = "bool"
	Number     Type = "number"
	List       Type = "list"
	Set        Type = "set"
	ObjectList Type = "list of objects"
	ObjectMap  Type = "map of objects"
)

// Mode says where an attribute's value comes from.
type Mode int

// The modes.
const (
	Optional Mode = iota // left out, it has its default
	Required
	Chosen   // left out, the cluster chooses it at the creation, and later it stays as it is
	Computed // only the cluster sets it
)

// Attribute describes one attribute of a resource.
type Attribute struct {
	Name    string
	Type    Type
	Doc     string
	Mode    Mode
	Default any         // of an optional one; nil: the type's zero value
	Nested  []Attribute // of its objects; those that are left out stay null

	Fixed     bool // a change replaces the resource
	Sensitive bool
	WriteOnly bool // it is in neither plans nor the state

	// Unless names a switch with which a change of a fixed attribute is an update after all.
	Unless string

	// Same tells whether have's value fulfils want's although they are written differently. Both values are known. It may be nil.
	Same func(want, have object.Object) bool
}

// DefaultValue is what an optional attribute has when it is left out.
func (a Attribute) DefaultValue() any {
	if a.Default != nil {
		return a.Default
	}
	return map[Type]any{String: "", Bool: false, Number: int64(0), List: []any{}, Set: []any{}, ObjectList: []any{}, ObjectMap: object.Object{}}[a.Type]
}

func (a Attribute) same(want, have object.Object) bool {
	w, h := want[a.Name], have[a.Name]
	return w != nil && h != nil && object.Known(w) && (object.Equal(w, h) || a.Same != nil && a.Same(want, have))
}

// Description is Doc with all else that a user must know of the attribute.
func (a Attribute) Description() string {
	text := a.Doc
	if a.Default != nil {
		value, _ := json.Marshal(a.Default) // of plain values
		text += " Default: `" + string(value) + "`."
	}
	if a.Fixed && a.Unless != "" {
		text += " Without `" + a.Unless + "`, a change replaces the resource."
	} else if a.Fixed {
		text += " A change replaces the resource."
	}
	return text
}

// Schema describes the attributes to the framework.
func (k Kind) Schema() schema.Schema {
	return schema.Schema{MarkdownDescription: k.Doc, Attributes: schemaOf(k.Attributes, true)}
}

func schemaOf(attributes []Attribute, top bool) map[string]schema.Attribute {
	all := map[string]schema.Attribute{}
	for _, a := range attributes {
		doc, required := a.Description(), a.Mode == Required
		optional, computed := !required && a.Mode != Computed, !required && !a.WriteOnly && top
		nested := schema.NestedAttributeObject{Attributes: schemaOf(a.Nested, false)}
		switch a.Type {
		case String:
			all[a.Name] = schema.StringAttribute{MarkdownDescription: doc, Required: required, Optional: optional, Computed: computed, Sensitive: a.Sensitive, WriteOnly: a.WriteOnly}
		case Bool:
			all[a.Name] = schema.BoolAttribute{MarkdownDescription: doc, Required: required, Optional: optional, Computed: computed}
		case Number:
			all[a.Name] = schema.Int64Attribute{MarkdownDescription: doc, Required: required, Optional: optional, Computed: computed}
		case List:
			all[a.Name] = schema.ListAttribute{MarkdownDescription: doc, Required: required, Optional: optional, Computed: computed, ElementType: types.StringType, Sensitive: a.Sensitive, WriteOnly: a.WriteOnly}
		case Set:
			all[a.Name] = schema.SetAttribute{MarkdownDescription: doc, Required: required, Optional: optional, Computed: computed, ElementType: types.StringType}
		case ObjectList:
			all[a.Name] = schema.ListNestedAttribute{MarkdownDescription: doc, Required: required, Optional: optional, Computed: computed, NestedObject: nested}
		case ObjectMap:
			all[a.Name] = schema.MapNestedAttribute{MarkdownDescription: doc, Required: required, Optional: optional, Computed: computed, NestedObject: nested}
		}
	}
	return all
}
