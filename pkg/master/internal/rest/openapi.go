package rest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/vzcluster/vzcluster/internal/declared"
	"github.com/vzcluster/vzcluster/pkg/auth"
	"github.com/vzcluster/vzcluster/pkg/cluster"
	"github.com/vzcluster/vzcluster/proto/vzpb"
)

const (
	mediaJSON    = "application/json"
	mediaEvents  = "text/event-stream"
	mediaProblem = "application/problem+json"
)

const introduction = "The operator API of a vzcluster cluster. Any master answers. `x-role` is the least role that an operation needs.\n\n" +
	"Every number has an `x-unit`: durations are nanoseconds, and sizes are bytes. Times are in RFC 3339. " +
	"A container is named by its CTID or its name.\n\n" +
	"An answer leaves out most optional members that are false, 0 or empty, and an empty list may be null. " +
	"Later releases may add members and enum values to answers. A request with an unknown member is refused."

// releasedIDs has the operation IDs that no longer follow from their summaries. Generated clients name their methods after them.
var releasedIDs = map[string]string{"POST /v1/plans": "make-rebalancing-plan-for-approval"}

// definition is the routes with their schemas. It never changes.
type definition struct {
	routes   []*route
	inputs   huma.Registry
	document func() ([]byte, error) // encodes it at the first call, which spares a master's start
	unused   []string               // keys of the reference that describe nothing
}

// Document returns the OpenAPI document.
func Document() ([]byte, error) {
	d, err := define()
	if err != nil {
		return nil, err
	}
	return d.document()
}

var define = sync.OnceValues(func() (*definition, error) {
	rules, err := auth.Table()
	if err != nil {
		return nil, err
	}
	s := newSchemas()
	d := &definition{routes: routes(), inputs: s.in}
	doc := &huma.OpenAPI{
		OpenAPI:    "3.1.0",
		Extensions: map[string]any{"x-operations": declaredOperations()},
		Info: &huma.Info{Title: "vzcluster", Version: cluster.Version,
			Description: introduction},
		Security: []map[string][]string{{"token": {}}, {"certificate": {}}},
		Components: &huma.Components{SecuritySchemes: map[string]*huma.SecurityScheme{
			"token":       {Type: "http", Scheme: "bearer", Description: "An API token, from `POST /v1/tokens` or `vzctl-cluster api-token create`."},
			"certificate": {Type: "mutualTLS", Description: "A user's client certificate, signed by the cluster's authority."}}},
	}
	for _, r := range d.routes {
		if err := r.resolve(rules); err != nil {
			return nil, fmt.Errorf("%s %s: %w", r.verb, r.path, err)
		}
		op := s.operation(r)
		doc.AddOperation(op)
		if tag := op.Tags[0]; !slices.ContainsFunc(doc.Tags, func(t *huma.Tag) bool { return t.Name == tag }) {
			doc.Tags = append(doc.Tags, &huma.Tag{Name: tag, Description: s.reference.text("tags." + tag)})
		}
	}
	if s.err != nil {
		return nil, s.err
	}
	doc.Components.Schemas = s.components()
	for key, e := range s.reference {
		if !e.used {
			d.unused = append(d.unused, key)
		}
	}
	d.document = sync.OnceValues(func() ([]byte, error) { return json.Marshal(doc) })
	return d, nil
})

// declaredOperations explains the methods that the audit log names.
func declaredOperations() object {
	all, methods := object{}, vzpb.File_cluster_proto.Services().ByName("Cluster").Methods()
	for i := range methods.Len() {
		if op := declared.Of(methods.Get(i)).Operation; op != nil {
			all[string(methods.Get(i).Name())] = object{"title": op.Title, "object": strings.ToLower(op.Object.String())}
		}
	}
	return all
}

// operation describes r, and gives it the schema of its body.
func (s *schemas) operation(r *route) *huma.Operation {
	pattern := r.verb + " " + r.path
	op := &huma.Operation{Method: r.verb, Path: r.path, Summary: r.summary, Description: s.reference.text("operations." + pattern),
		OperationID: cmp.Or(releasedIDs[pattern], operationID(r.summary)), Tags: strings.Split(r.path, "/")[2:3],
		Extensions: map[string]any{"x-role": r.rule.User, "x-grpc-method": r.name},
		Responses: map[string]*huma.Response{
			"200":     {Description: "OK"},
			"default": {Description: "Error", Content: content(mediaProblem, s.out.Schema(reflect.TypeFor[Problem](), true, ""))},
		}}
	param := func(in, name string, schema *huma.Schema) {
		op.Parameters = append(op.Parameters, parameter(in, name, schema))
	}
	for _, w := range r.wild {
		param("path", w.name, s.describe(s.in, &huma.Schema{Type: huma.TypeString}, wildcardKey(r.path, w.name), nil))
	}
	if r.keyed() {
		op.Parameters = append(op.Parameters, keyParam())
	}
	if r.paged {
		param("query", "page_size", s.describe(s.in, &huma.Schema{Type: huma.TypeInteger, Default: defaultPage}, "page.page_size", nil))
		param("query", "page_token", s.describe(s.in, &huma.Schema{Type: huma.TypeString}, "page.page_token", nil))
	}
	switch {
	case r.raw:
	case r.hasBody():
		r.body = s.request(r.open)
		op.RequestBody = &huma.RequestBody{Content: content(mediaJSON, r.body)}
	default:
		for _, f := range r.open {
			param("query", memberName(f), s.property(s.in, f))
		}
	}
	switch out := r.method.Output(); {
	case r.raw:
	case r.record:
		op.Responses["200"].Content = content(mediaJSON, s.field(s.out, out.Fields().ByName("json")))
	case r.streams():
		op.Responses["200"].Content = content(mediaEvents, s.answer(out))
	case r.single && !r.method.IsStreamingServer():
		op.Responses["200"].Content = content(mediaJSON, s.answer(listOf(out).Message()))
	default:
		op.Responses["200"].Content = content(mediaJSON, s.answer(out))
	}
	if r.describe != nil {
		r.describe(s, r, op)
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
		Description: "1 to 128 letters, digits and `._:-`. For 24 hours, the same request with the same key changes nothing again. " +
			"Absent: the master makes one, and names it in this header of the answer."}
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
