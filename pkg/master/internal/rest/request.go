package rest

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/vzcluster/vzcluster/internal/diag"
	"github.com/vzcluster/vzcluster/pkg/cluster"
)

const (
	keyHeader   = "Idempotency-Key"
	defaultPage = 100
)

// readFields collects what the client has sent for the route's method, by the names in JSON.
func (c *call) readFields() (object, error) {
	r := c.route
	fields, err := c.query()
	if err != nil {
		return nil, err
	}
	if r.hasBody() {
		if err := c.readBody(&fields); err != nil {
			return nil, err
		}
	} else if c.req.ContentLength > 0 {
		return nil, invalid("a %s takes no body; put its parameters into the query", r.verb)
	}
	parts := map[protoreflect.FieldDescriptor][]string{}
	for _, w := range r.wild {
		parts[w.field] = append(parts[w.field], c.req.PathValue(w.name))
	}
	for f, values := range parts {
		value := strings.Join(values, "/")
		if fields[memberName(f)] = value; f.IsList() {
			fields[memberName(f)] = []any{value}
		}
	}
	maps.Copy(fields, r.fixed)
	if r.keyed() {
		fields["op_key"] = c.opKey()
	}
	if fields["spec"] == nil && r.needsSpec() {
		fields["spec"] = object{} // so that the refusal names what it lacks
	}
	if r.adjust != nil {
		r.adjust(fields)
	}
	return fields, nil
}

// needsSpec tells whether the route has a spec, and no other to fall back on.
func (r *route) needsSpec() bool {
	return r.body != nil && r.body.Properties["spec"] != nil && r.name != "RestoreFromRepository"
}

// opKey is the client's idempotency key, or a new one. The answer names it.
func (c *call) opKey() string {
	key := cmp.Or(strings.Trim(c.req.Header.Get(keyHeader), `"`), rand.Text())
	c.Header().Set(keyHeader, key)
	return key
}

// query refuses unknown parameters: a misspelt dry_run must not change anything.
func (c *call) query() (object, error) {
	r, fields := c.route, object{}
	query, err := url.ParseQuery(c.req.URL.RawQuery)
	if err != nil {
		return nil, invalid("query: %v", err)
	}
	if r.paged {
		size, err := boundsOfKind[protoreflect.Uint32Kind].read(cmp.Or(query.Get("page_size"), strconv.Itoa(defaultPage)))
		if err != nil {
			return nil, invalidField("page_size", "page_size %.40q: give a number from 1 to 1000", query.Get("page_size"))
		}
		fields["page"] = object{"size": size, "token": query.Get("page_token")}
		query.Del("page_size")
		query.Del("page_token")
	}
	for name, values := range query {
		i := slices.IndexFunc(r.open, func(f protoreflect.FieldDescriptor) bool { return memberName(f) == name })
		switch {
		case r.hasBody():
			return nil, invalidField(name, "query parameter %.40q: a %s takes its parameters in the body", name, r.verb)
		case i < 0:
			return nil, invalidField(name, "query parameter %.40q: unknown; see /openapi.json", name)
		case r.open[i].IsList():
			fields[name] = values
		case len(values) > 1:
			return nil, invalidField(name, "query parameter %s: given twice", name)
		case r.open[i].Kind() == protoreflect.BoolKind:
			if fields[name], err = strconv.ParseBool(cmp.Or(values[0], "true")); err != nil {
				return nil, invalidField(name, "query parameter %s: %.40q is neither true nor false", name, values[0])
			}
		default:
			fields[name] = values[0]
		}
	}
	return fields, nil
}

// readBody checks the body against the route's schema and decodes it into v.
func (c *call) readBody(v any) error {
	tooLarge := problem(http.StatusRequestEntityTooLarge, "TOO_LARGE", "the body is larger than %d bytes; send less", maxBody)
	if c.req.ContentLength > maxBody {
		return tooLarge
	}
	b, err := io.ReadAll(http.MaxBytesReader(c.ResponseWriter, c.req.Body, maxBody))
	if errors.As(err, new(*http.MaxBytesError)) {
		return tooLarge
	} else if err != nil {
		return invalid("body: %v", err)
	}
	_ = c.control.SetReadDeadline(time.Time{}) // or it would end a long call
	c.sent = b
	return decodeBody(b, c.server.def.inputs, c.route.body, v)
}

// decodeBody takes an empty body for an empty object.
func decodeBody(b []byte, reg huma.Registry, schema *huma.Schema, v any) error {
	if b = bytes.TrimSpace(bytes.TrimPrefix(b, []byte("\uFEFF"))); len(b) == 0 {
		b = []byte("{}")
	}
	if !utf8.Valid(b) {
		return invalid("the body is not UTF-8; convert it")
	}
	var parsed any
	if err := cmp.Or(json.Unmarshal(b, new(json.RawMessage)), decodeExactly(b, &parsed)); err != nil {
		return invalid("the body is not JSON: %v", err)
	}
	c := checker{reg: reg}
	if parsed = c.check(schema, parsed); len(c.faults) > 0 {
		return invalidField(c.first, "%s; see /openapi.json", strings.Join(c.faults, "; "))
	}
	b, err := json.Marshal(parsed)
	if err = cmp.Or(err, decodeExactly(b, v)); err != nil {
		if e, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			return invalidField(e.Field, "body.%s: not a value that it takes; see /openapi.json", e.Field)
		}
		return invalid("body: a value does not fit its schema; see /openapi.json")
	}
	return nil
}

// decodeExactly keeps numbers as they are written.
func decodeExactly(b []byte, v any) error {
	dec := json.NewDecoder(bytes.NewReader(b))
	dec.UseNumber()
	return dec.Decode(v)
}

// message makes a request of its members in JSON.
func message(m protoreflect.MessageDescriptor, fields object) (proto.Message, error) {
	wire, err := toWire(m, fields)
	if err != nil {
		return nil, err
	}
	b, err := json.Marshal(wire)
	if err != nil {
		return nil, err
	}
	out := dynamicpb.NewMessage(m)
	if err := protojson.Unmarshal(b, out); err != nil {
		return nil, invalid("a value does not fit its schema; see /openapi.json") // err names types that the client does not know
	}
	return out, nil
}

// toWire returns the members as protojson reads them: what a bytes field holds is encoded. Keys are sorted, so requests that mean the same
// are the same to an idempotency key.
func toWire(m protoreflect.MessageDescriptor, fields object) (out object, err error) {
	out = object{}
	all := fieldsOf(m)
	for name, v := range fields {
		i := slices.IndexFunc(all, func(f protoreflect.FieldDescriptor) bool { return memberName(f) == name })
		if i < 0 {
			return nil, invalid("%.40q: unknown; see /openapi.json", name)
		}
		if v == nil { // null is the same as absent
			continue
		}
		f := all[i]
		if given, ok := v.(string); ok && boundsOfKind[f.Kind()].high > 0 { // from the query or the path
			if v, err = boundsOfKind[f.Kind()].read(given); err != nil {
				return nil, diag.With(cluster.Diagnostic{Code: cluster.CodeInvalid}.At(name, fmt.Sprint(given)), invalid("%s %.40q: %v", name, given, err))
			}
		} else if inner, ok := v.(object); ok && f.Message() != nil && !f.IsMap() {
			v, err = toWire(f.Message(), inner)
		} else if embeddedType(f) != nil && embeddedType(f) != text { // a text is given as bytes
			v, err = json.Marshal(v)
		}
		if err != nil {
			return nil, err
		}
		out[string(f.Name())] = v
	}
	return out, nil
}
