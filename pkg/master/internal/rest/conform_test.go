package rest_test

import (
	"encoding/json"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/danielgtaylor/huma/v2"

	"github.com/vzcluster/vzcluster/pkg/master/internal/rest"
)

type body struct {
	Content map[string]struct{ Schema *huma.Schema }
}

type documented struct {
	request    string
	Parameters []struct {
		Name   string
		Schema *huma.Schema
	}
	RequestBody body
	Responses   map[string]body
}

// published is the document as a client reads it.
type published struct {
	operations []documented
	schemas    huma.Registry
	mux        *http.ServeMux
}

var document = sync.OnceValue(func() published {
	var doc struct {
		Paths      map[string]map[string]documented
		Components struct{ Schemas map[string]*huma.Schema }
	}
	if err := json.Unmarshal(must(rest.Document()), &doc); err != nil {
		panic(err)
	}
	p := published{schemas: huma.NewMapRegistry("#/components/schemas/", huma.DefaultSchemaNamer), mux: http.NewServeMux()}
	for name, schema := range doc.Components.Schemas {
		schema.AdditionalProperties = false // a later release may add members, but this one must declare them
		p.schemas.Map()[name] = schema
	}
	for _, path := range slices.Sorted(maps.Keys(doc.Paths)) {
		for _, verb := range slices.Sorted(maps.Keys(doc.Paths[path])) {
			op := doc.Paths[path][verb]
			op.request = strings.ToUpper(verb) + " " + path
			p.operations = append(p.operations, op)
			p.mux.Handle(op.request, http.NotFoundHandler())
		}
	}
	return p
})

// internalsRE finds the terms of Go and protobuf, which no error may have.
var internalsRE = regexp.MustCompile(`Go (struct|value)|unmarshal|\bu?int(32|64)\b|float64|cluster\.[A-Z]|netip|Parse[A-Z]|proto:|vz\.v1|strconv|parsing time`)

// conforms checks a JSON answer against its schema. The rig calls it for every answer.
func conforms(t *testing.T, resp *http.Response, answer object) {
	t.Helper()
	if detail, _ := answer["detail"].(string); internalsRE.MatchString(detail) {
		t.Errorf("%s %s: %q names internals", resp.Request.Method, resp.Request.URL, detail)
	}
	doc := document()
	_, pattern := doc.mux.Handler(resp.Request)
	i := slices.IndexFunc(doc.operations, func(op documented) bool { return op.request == pattern })
	if i < 0 {
		return
	}
	declared := doc.operations[i].Responses["default"]
	if resp.StatusCode == http.StatusOK {
		declared = doc.operations[i].Responses["200"]
	}
	var result huma.ValidateResult
	huma.Validate(doc.schemas, declared.Content[resp.Header.Get("Content-Type")].Schema, huma.NewPathBuffer(nil, 0), huma.ModeReadFromServer, answer, &result)
	for _, err := range result.Errors {
		t.Errorf("%s: the answer does not fit its schema: %.300v", pattern, err)
	}
}
