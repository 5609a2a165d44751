package rest

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	mediaJSON    = "application/json"
	mediaEvents  = "text/event-stream"
	mediaProblem = "application/problem+json"
)

// definition is the routes with their schemas. It never changes.
type definition struct {
	routes   []*route
	inputs   huma.Registry
	document []byte
}

// Document returns the OpenAPI document.
func Document() ([]byte, error) {
	d, err := define()
	if err != nil {
		return nil, err
	}
	return d.document, nil
}

var define = sync.OnceValues(func() (*definition, error) {
	rules, err := auth.Table()
	if err != nil {
		return nil, err
	}
	s := newSchemas()
	d := &definition{routes: routes(), inputs: s.in}
	doc := &huma.OpenAPI{
		OpenAPI: "3.1.0",
		Info: &huma.Info{Title: "vzcluster", Version: cluster.Version,
			Description: "Durations are nanoseconds and sizes are bytes. A container is named by its CTID or its name."},
		Security: []map[string][]string{{"token": {}}, {"certificate": {}}},
		Components: &huma.Components{SecuritySchemes: map[string]*huma.SecurityScheme{
			"token": {Type: "http", Scheme: "bearer"}, "certificate": {Type: "mutualTLS"}}},
	}
	for _, r := range d.routes {
		if err := r.resolve(rules); err != nil {
			return nil, fmt.Errorf("%s %s: %w", r.verb, r.path, err)
		}
		doc.AddOperation(s.operation(r))
	}
	if s.err != nil {
		return nil, s.err
	}
	doc.Components.Schemas = s.components()
	d.document, err = json.Marshal(doc)
	return d, err
})

// operation describes r, and gives it the schema of its body.
func (s *schemas) operation(r *route) *huma.Operation {
	op := &huma.Operation{Method: r.verb, Path: r.path, Summary: r.summary, OperationID: operationID(r.summary), Tags: strings.Split(r.path, "/")[2:3],
		Extensions: map[string]any{"x-role": r.rule.User, "x-grpc-method": r.name},
		Responses: map[string]*huma.Response{
			"200":     {Description: "OK"},
			"default": {Description: "Error", Content: content(mediaProblem, s.out.Schema(reflect.TypeFor[Problem](), true, ""))},
		}}
	param := func(in, name string, schema *huma.Schema) {
		op.Parameters = append(op.Parameters, &huma.Param{In: in, Name: name, Required: in == "path", Schema: schema})
	}
	for _, w := range r.wild {
		param("path", w.name, &huma.Schema{Type: huma.TypeString})
	}
	if r.keyed() {
		op.Parameters = append(op.Parameters, keyParam())
	}
	if r.paged {
		param("query", "page_size", &huma.Schema{Type: huma.TypeInteger, Default: defaultPage, Description: "at most 1000"})
		param("query", "page_token", &huma.Schema{Type: huma.TypeString, Description: "next_page_token of the page before"})
	}
	switch {
	case r.raw():
	case r.hasBody():
		r.body = s.request(r.open)
		op.RequestBody = &huma.RequestBody{Content: content(mediaJSON, r.body)}
	default:
		for _, f := range r.open {
			param("query", memberName(f), s.field(s.in, f))
		}
	}
	switch out := r.method.Output(); {
	case r.raw():
	case r.record:
		op.Responses["200"].Content = content(mediaJSON, s.field(s.out, out.Fields().ByName("json")))
	case r.streams():
		op.Responses["200"].Content = content(mediaEvents, s.answer(out))
	case r.single && !r.method.IsStreamingServer():
		op.Responses["200"].Content = content(mediaJSON, s.answer(listOf(out).Message()))
	default:
		op.Responses["200"].Content = content(mediaJSON, s.answer(out))
	}
	if r.custom != nil && r.custom.describe != nil {
		r.custom.describe(s, r, op)
	}
	return op
}

func (r *route) streams() bool { return r.method.IsStreamingServer() && !r.single }

// listOf is the field of a list's answer that has the elements.
func listOf(m protoreflect.MessageDescriptor) protoreflect.FieldDescriptor {
	return m.Fields().ByNumber(1)
}

func keyParam() *huma.Param {
	return &huma.Param{In: "header", Name: keyHeader, Schema: &huma.Schema{Type: huma.TypeString},
		Description: "For 24 hours, the same request with the same key changes nothing again."}
}

func content(media string, schema *huma.Schema) map[string]*huma.MediaType {
	return map[string]*huma.MediaType{media: {Schema: schema}}
}

// operationID turns "Start a container" into "start-container".
func operationID(summary string) string {
	var words []string
	for w := range strings.FieldsSeq(strings.NewReplacer("'", "", ",", "").Replace(strings.ToLower(summary))) {
		if w != "a" && w != "an" && w != "the" {
			words = append(words, w)
		}
	}
	return strings.Join(words, "-")
}
